/** `millrace queue configure`, `pause` and `resume`: they change the settings of a queue. */
import { Command, Option } from 'commander'
import { millraceCommand } from '../../src/base/shell-command.ts'
import type { Client, QueueSettings, QueueSettingsChange } from '../../src/index.ts'
import { namesOf, queueTopics } from '../../src/queue-model/queue-topics.ts'
import { parseCount, parseDuration, parseWhole } from '../arguments.ts'
import { addConnectOptions, findTopicMissing, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { getQueue } from './queue-view.ts'

export interface ConfigureOptions extends ConnectOptions {
  readonly from?: 'beginning' | 'end'
  readonly isolation?: QueueSettings['isolation']
  readonly lockDuration?: number
  readonly deliveryLimit?: number
  readonly inFlightMax?: number
  readonly retryBackoff?: number
  readonly retryBackoffMax?: number
  readonly retryJitter?: number
  readonly priorities?: readonly string[]
  readonly outcomes?: boolean
  readonly delays?: boolean
  readonly orderByKey?: boolean
  /** False for `--no-key-concurrency`. */
  readonly keyConcurrency?: number | false
  readonly adaptivePrefetch?: boolean
  /** False for `--no-rate-limit`. */
  readonly rateLimit?: number | false
  readonly rateLimitInterval?: number
  /** False for `--no-dead-letter-topic`. */
  readonly deadLetterTopic?: string | false
}

export const SETTING_COLUMNS: readonly Column<Partial<QueueSettings>>[] = (
  [
    ['from', 'Start of new partitions'],
    ['isolation', 'Isolation'],
    ['lockDurationMs', 'Lock duration'],
    ['deliveryLimit', 'Delivery limit'],
    ['inFlightMax', 'In flight per partition'],
    ['retryBackoffMs', 'Retry backoff'],
    ['retryBackoffMaxMs', 'Longest retry backoff'],
    ['retryJitterPercent', 'Retry jitter in %'],
    ['delays', 'Delays'],
    ['deadLetterTopic', 'Dead-letter topic'],
    ['orderByKey', 'Order by key'],
    ['keyConcurrency', 'Key concurrency'],
    ['adaptivePrefetch', 'Adaptive prefetch'],
    ['paused', 'Paused'],
    ['rateLimit', 'Rate limit'],
    ['rateLimitIntervalMs', 'Rate limit interval'],
    ['priorities', 'Priorities'],
    ['outcomes', 'Outcomes'],
  ] as const
).map(([name, title]) => ({
  name,
  title,
  value: (settings) =>
    settings[name] === '' || ((name === 'rateLimit' || name === 'keyConcurrency') && settings[name] === 0)
      ? null
      : (settings[name] ?? null),
  ...(name.endsWith('Ms') ? { unit: 'ms' } : {}),
}))

export function configureCommand(context: Context): Command {
  const command = new Command('configure')
    .summary('set retries, delays, the rate limit and the dead-letter topic of a queue')
    .description(
      'Change settings of a queue, which need not exist yet. They apply to all of its workers, whichever client they use. ' +
        'Other settings are unchanged.',
    )
    .argument('<group>', 'queue name')
  addSettingOptions(command)
  return addConnectOptions(command).action((groupId: string, options: ConfigureOptions) => {
    const { deadLetterTopic } = options
    const change = settingsChangeOf(options)
    if (Object.values(change).every((value) => value === undefined)) {
      const advice =
        'See `millrace queue configure --help`; `millrace queue describe` shows the current settings'
      throw new CommandError(EXIT.usage, 'Cannot configure the queue: no setting was given', advice)
    }
    return withClient(context, options, async (client) => {
      await client.admin().configureQueue(groupId, change)
      await context.out.line(`Configured queue ${printable(groupId)}`)
      if (
        typeof deadLetterTopic === 'string' &&
        deadLetterTopic !== '' &&
        (await findTopicMissing(client, deadLetterTopic)) !== null
      )
        await context.err.note(
          `Topic ${deadLetterTopic} does not exist; failed records stay in the queue until you create it with retention.ms=-1`,
        )
      for (const topic of namesOf(queueTopics(groupId, change), 'priority', 'outcomes'))
        if ((await findTopicMissing(client, topic)) !== null)
          await context.err.note(
            `Topic ${topic} does not exist; create it with \`${millraceCommand('queue create', groupId)}\`, and add --topic if the queue's topic has another name`,
          )
    })
  })
}

/**
 * Awaits a change, and explains a missing queue. The queue is described only after that failure, because describing needs more
 * permissions than changing.
 */
async function withQueue(client: Client, groupId: string, change: Promise<void>): Promise<void> {
  try {
    await change
  } catch (error) {
    if (codeOf(error) === 'GROUP_ID_NOT_FOUND') await getQueue(client, groupId)
    throw error
  }
}

export function pauseCommand(context: Context): Command {
  const command = new Command('pause')
    .summary('stop delivering the jobs of a queue')
    .description(
      'Stop deliveries to all workers, whichever client they use. They finish the jobs that they hold, and sending continues.',
    )
    .argument('<group>', 'queue name')
  return addConnectOptions(command).action((groupId: string, options: ConnectOptions) =>
    withClient(context, options, async (client) => {
      await withQueue(client, groupId, client.admin().pauseQueue(groupId))
      await context.out.line(`Paused queue ${printable(groupId)}`)
    }),
  )
}

export function resumeCommand(context: Context): Command {
  const command = new Command('resume')
    .summary('deliver the jobs of a paused queue again')
    .description('End the pause of a queue. Its rate limit still applies.')
    .argument('<group>', 'queue name')
  return addConnectOptions(command).action((groupId: string, options: ConnectOptions) =>
    withClient(context, options, async (client) => {
      await withQueue(client, groupId, client.admin().resumeQueue(groupId))
      await context.out.line(`Resumed queue ${printable(groupId)}`)
    }),
  )
}

export function addSettingOptions(command: Command): void {
  command
    .addOption(
      new Option('--from <position>', 'where to start in partitions that it has not read').choices([
        'beginning',
        'end',
      ]),
    )
    .addOption(
      new Option('--isolation <level>', 'whether to deliver uncommitted records').choices([
        'read_uncommitted',
        'read_committed',
      ]),
    )
    .option('--lock-duration <time>', 'how long a lock lasts without renewal, such as 30s', parseDuration)
    .option('--delivery-limit <count>', 'deliveries of a record before it is dead-lettered', parseCount)
    .option('--in-flight-max <count>', 'locked records per partition', parseCount)
    .option('--retry-backoff <time>', 'delay before the first retry; it doubles each time', parseDuration)
    .option('--retry-backoff-max <time>', 'longest delay before a retry', parseDuration)
    .option('--retry-jitter <percent>', 'shorten each delay at random by up to this much', (text) =>
      parseWhole(text, 0, 100),
    )
    .option('--priorities <list>', 'most urgent first, such as urgent,normal', (text) =>
      text.split(',').map((name) => name.trim()),
    )
    .option('--outcomes', 'store the progress and results of jobs in the topic NAME-outcomes')
    .option('--no-outcomes', 'do not store them')
    .option('--delays', 'honour the header millrace-not-before')
    .option('--no-delays', 'ignore that header')
    .option('--order-by-key', 'run the jobs of a key one at a time, in order')
    .option('--no-order-by-key', 'run jobs in any order')
    .option(
      '--key-concurrency <count>',
      'run at most this many jobs of a key at once, in any order',
      (text) => parseWhole(text, 0, 2 ** 31 - 1),
    )
    .option('--no-key-concurrency', 'run any number of jobs of a key at once')
    .option('--adaptive-prefetch', 'let workers fetch ahead while jobs are very short')
    .option('--no-adaptive-prefetch', 'fetch ahead only with the prefetch option')
    .option('--rate-limit <count>', 'deliveries in each interval, over all workers', (text) =>
      parseWhole(text, 0, 2 ** 31 - 1),
    )
    .option('--no-rate-limit', 'deliver as fast as the workers can')
    .option('--rate-limit-interval <time>', 'that interval (default: 1s)', parseDuration)
    .option('--dead-letter-topic <topic>', 'the topic for records that fail')
    .option('--no-dead-letter-topic', 'drop records that fail')
}

export function settingsChangeOf(options: ConfigureOptions): QueueSettingsChange {
  const { deadLetterTopic } = options
  return {
    from: options.from,
    isolation: options.isolation,
    lockDurationMs: options.lockDuration,
    deliveryLimit: options.deliveryLimit,
    inFlightMax: options.inFlightMax,
    retryBackoffMs: options.retryBackoff,
    retryBackoffMaxMs: options.retryBackoffMax,
    retryJitterPercent: options.retryJitter,
    priorities: options.priorities,
    outcomes: options.outcomes,
    delays: options.delays,
    orderByKey: options.orderByKey,
    keyConcurrency: options.keyConcurrency === false ? null : options.keyConcurrency,
    adaptivePrefetch: options.adaptivePrefetch,
    rateLimit: options.rateLimit === false ? null : options.rateLimit,
    rateLimitIntervalMs: options.rateLimitInterval,
    deadLetterTopic: deadLetterTopic === false ? null : deadLetterTopic,
  }
}
