/** `millrace queue …`: the command tree, and listing and deletion. */
import { Command } from 'commander'
import type { Client, QueueDescription } from '../../src/index.ts'
import { namesOf, queueTopics } from '../../src/base/queue-topics.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { configureCommand, pauseCommand, resumeCommand } from './queue-configure.ts'
import { deadLettersCommand, discardCommand, redriveCommand } from './queue-dead-letters.ts'
import { describeCommand } from './queue-describe.ts'
import { jobCommand } from './queue-job.ts'
import { seekCommand } from './queue-seek.ts'
import { getQueue, QUEUE_COLUMNS, requireConfirmation, warnOfDeadLetterErrors } from './queue-view.ts'
import { createCommand } from './queue-create.ts'
import { cancelCommand, jobsCommand, rescheduleCommand, runNowCommand } from './queue-jobs.ts'

interface DeleteOptions extends ConnectOptions {
  readonly yes?: boolean
}

export function queueCommand(context: Context): Command {
  return new Command('queue')
    .description('Create, inspect and configure work queues (share groups), and redrive their dead letters')
    .addCommand(createCommand(context))
    .addCommand(listCommand(context))
    .addCommand(describeCommand(context))
    .addCommand(configureCommand(context))
    .addCommand(pauseCommand(context))
    .addCommand(resumeCommand(context))
    .addCommand(jobsCommand(context))
    .addCommand(jobCommand(context))
    .addCommand(cancelCommand(context))
    .addCommand(runNowCommand(context))
    .addCommand(rescheduleCommand(context))
    .addCommand(deadLettersCommand(context))
    .addCommand(redriveCommand(context))
    .addCommand(discardCommand(context))
    .addCommand(seekCommand(context))
    .addCommand(deleteCommand(context))
}

function listCommand(context: Context): Command {
  const command = new Command('list')
    .summary('list queues with their depth, in-flight records and dead letters')
    .description(
      'List the queues of the cluster. DEPTH counts unfinished records, including those IN FLIGHT (locked by a worker) and ' +
        'DELAYED. DEAD LETTERS counts those that were neither redriven nor discarded. A dash marks an unknown value.',
    )
  addOutputOption(command)
  return addConnectOptions(command).action((options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const queues = await client.admin().describeQueues(null)
      const whenEmpty = 'There are no queues; create one with `millrace queue create`'
      await printRows(
        context.out,
        outputFormat(options.output, context.out),
        QUEUE_COLUMNS,
        queues,
        whenEmpty,
      )
      await warnOfDeadLetterErrors(context, queues)
    }),
  )
}

function deleteCommand(context: Context): Command {
  const command = new Command('delete')
    .summary('delete queues')
    .description(
      'Permanently delete queues that have no workers, with the state of their records. Topics and dead letters remain. ' +
        'On a terminal, prompts for confirmation.',
    )
    .argument('<groups...>', 'queue names')
    .option('-y, --yes', 'skip the confirmation prompt')
  return addConnectOptions(command).action((groupIds: string[], options: DeleteOptions) =>
    withClient(context, options, (client) => deleteQueues(context, client, groupIds, options)),
  )
}

async function deleteQueues(
  context: Context,
  client: Client,
  groupIds: readonly string[],
  options: DeleteOptions,
): Promise<void> {
  const queues: QueueDescription[] = []
  for (const groupId of new Set(groupIds)) queues.push(await getQueue(client, groupId))
  const depth = queues.reduce((sum, queue) => sum + (queue.depth ?? 0), 0)
  const question = `Delete ${counted(queues.length, 'queue')} with ${counted(depth, 'unfinished record')}?`
  await requireConfirmation(context, options, 'Cannot delete queues', question)
  for (const { groupId, settings } of queues) {
    await client.admin().deleteGroups([groupId])
    await context.out.line(`Deleted queue ${printable(groupId)}`)
    const topics = namesOf(queueTopics(groupId, settings), 'priority', 'outcomes')
    if (topics.length > 0)
      await context.err.note(
        `Its topics remain, including ${topics.join(', ')}; delete them with \`millrace topic delete\``,
      )
  }
}
