/** `millrace queue …`: the command tree, and the listing. */
import { Command } from 'commander'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { noteGap } from '../listings.ts'
import { addOutputOption, outputFormat, printRows } from '../terminal/output.ts'
import { configureCommand, pauseCommand, resumeCommand } from './queue-configure.ts'
import { deadLettersCommand, discardCommand, redriveCommand } from './queue-dead-letters.ts'
import { deleteCommand } from './queue-delete.ts'
import { describeCommand } from './queue-describe.ts'
import { jobCommand } from './queue-job.ts'
import { seekCommand } from './queue-seek.ts'
import { QUEUE_COLUMNS, warnOfDeadLetterErrors } from './queue-view.ts'
import { createCommand } from './queue-create.ts'
import { cancelCommand, jobsCommand, rescheduleCommand, runNowCommand } from './queue-jobs.ts'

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
      const queues = await client.admin().describeQueues(null, { onIncomplete: noteGap(context) })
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
