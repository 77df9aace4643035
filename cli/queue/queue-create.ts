/** `millrace queue create`: a queue with its topics and safe settings. */
import { Command } from 'commander'
import { millraceCommand } from '../../src/base/shell-command.ts'
import type { Client } from '../../src/index.ts'
import { parseCount, parseDuration } from '../arguments.ts'
import { addConnectOptions, TELL_TIMEOUT_MS, withClient } from '../connect.ts'
import type { Context } from '../context.ts'
import { printable } from '../terminal/terminal.ts'
import { addSettingOptions, settingsChangeOf, type ConfigureOptions } from './queue-configure.ts'

interface CreateOptions extends ConfigureOptions {
  readonly topic?: string
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly deduplicationWindow?: number
}

export function createCommand(context: Context): Command {
  const command = new Command('create')
    .summary('create a queue with its topic and dead-letter topic')
    .description(
      'Create a queue, its topic and the topic NAME-dead-letters. The queue starts at the beginning, honours delays, and tries a job ' +
        '10 times over 8 minutes. Its topic deduplicates by ID and keeps unfinished jobs beyond retention.ms. It is safe to repeat: ' +
        'given settings are applied, no priority is removed, and no job is changed.',
    )
    .argument('<group>', 'queue name')
    .option('-t, --topic <topic>', "the topic of its jobs (default: the queue's name)")
    .option('-p, --partitions <count>', "partitions of a new topic (default: the cluster's)", parseCount)
    .option('-r, --replication-factor <count>', "replicas of new topics (default: the cluster's)", parseCount)
    .option('--deduplication-window <time>', 'how long an ID is remembered (default: 15m)', parseDuration)
  addSettingOptions(command)
  return addConnectOptions(command).action((groupId: string, options: CreateOptions) =>
    withClient(context, options, async (client) => {
      const { topic, deadLetterTopic, isNew } = await client.admin().createQueue(groupId, {
        ...settingsChangeOf(options),
        topic: options.topic,
        partitions: options.partitions,
        replicationFactor: options.replicationFactor,
        deduplicationWindowMs: options.deduplicationWindow,
      })
      const failed = deadLetterTopic === '' ? 'are dropped' : `go to ${deadLetterTopic}`
      await context.out.line(
        printable(
          `${isNew ? 'Created' : 'Updated'} queue ${groupId}: send jobs to topic ${topic}; failed jobs ${failed}`,
        ),
      )
      if (deadLetterTopic !== '') await warnOfRetention(context, client, deadLetterTopic)
    }),
  )
}

/** Warns if the dead-letter topic has limited retention, which happens if it existed before with limits of its own. */
async function warnOfRetention({ err }: Context, client: Client, topic: string): Promise<void> {
  const [described] = await client
    .admin()
    .describeConfigs([{ type: 'topic', name: topic }], {
      keys: ['retention.ms', 'retention.bytes'],
      signal: AbortSignal.timeout(TELL_TIMEOUT_MS),
    })
    .catch(() => []) // Skip the warning if the user may not read the configs.
  const limits = described?.configs.filter(({ value }) => Number(value ?? -1) >= 0) ?? []
  if (limits.length === 0) return
  const flags = limits.map(({ name }) => `--config ${name}=-1`).join(' ')
  await err.note(
    `Topic ${topic} has limited retention, so dead letters expire. To keep them, run \`${millraceCommand('topic alter', topic, flags)}\``,
  )
}
