/** `millrace queue delete`. */
import { Command } from 'commander'
import type { Client, QueueDescription } from '../../src/index.ts'
import { namesOf, queueTopics } from '../../src/base/queue-topics.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { counted } from '../terminal/format.ts'
import { printable } from '../terminal/terminal.ts'
import { getQueue, requireConfirmation } from './queue-view.ts'

interface DeleteOptions extends ConnectOptions {
  readonly yes?: boolean
}

export function deleteCommand(context: Context): Command {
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
