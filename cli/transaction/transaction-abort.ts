/**
 * `millrace transaction abort`: aborts a transaction through its coordinator, or a hanging one in its partition.
 *
 * Invariant: a marker is written directly only if no coordinator tracks the transaction, which could otherwise still commit in its
 * other partitions.
 */
import { Command } from 'commander'
import type { Client } from '../../src/index.ts'
import { parsePartition, parseWhole } from '../arguments.ts'
import { addConnectOptions, withClient, withTopic, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { printable } from '../terminal/terminal.ts'
import { findStuckTransactions } from '../../src/health/stuck-transactions.ts'

interface Location {
  readonly topic: string
  readonly partition: number
  readonly startOffset: number
}

interface AbortOptions extends ConnectOptions, Partial<Location> {
  readonly yes?: boolean
}

export function abortCommand(context: Context): Command {
  const command = new Command('abort')
    .summary('abort an open or hanging transaction')
    .description(
      'Abort the open transaction of a transactional ID and fence its producer. With --topic, --partition and ' +
        '--start-offset instead, abort a hanging transaction that `transaction list --stuck` shows.',
    )
    .argument('[transactional-id]', "the producer's transactional ID")
    .option('--topic <name>', 'topic of a hanging transaction')
    .option('--partition <number>', 'its partition', parsePartition)
    .option('--start-offset <offset>', 'its first offset', (text) =>
      parseWhole(text, 0, Number.MAX_SAFE_INTEGER),
    )
    .addOption(yesOption())
  return addConnectOptions(command).action((id: string | undefined, options: AbortOptions) => {
    const target = targetOf(id, options)
    return withClient(context, options, async (client) => {
      // The prompt comes first, so that the checks are current when the abort is sent.
      const name = typeof target === 'string' ? `of ${target}` : `in ${options.topic!}-${options.partition!}`
      await requireConfirmation(context, options, {
        action: 'abort the transaction',
        effect: `This aborts the transaction ${name}, and discards its records`,
      })
      await context.out.line(
        await (typeof target === 'string' ? fence(client, target) : abortHanging(client, target)),
      )
    })
  })
}

function targetOf(
  id: string | undefined,
  { topic, partition, startOffset }: AbortOptions,
): string | Location {
  if (id !== undefined && (topic ?? partition ?? startOffset) === undefined) return id
  if (id === undefined && topic !== undefined && partition !== undefined && startOffset !== undefined)
    return { topic, partition, startOffset }
  throw new CommandError(
    EXIT.usage,
    'Cannot abort a transaction: expected either a transactional ID, or all of --topic, --partition and --start-offset',
  )
}

async function fence(client: Client, id: string): Promise<string> {
  const [described] = await client.admin().describeTransactions([id])
  if (described!.state !== 'Ongoing')
    throw new CommandError(
      EXIT.failed,
      `Cannot abort transaction ${printable(id)}: its state is ${described!.state}, expected Ongoing`,
    )
  await client.admin().fenceProducers([id])
  return `Fenced the producer of ${printable(id)}; its uncommitted records are aborted`
}

async function abortHanging(client: Client, { topic, partition, startOffset }: Location): Promise<string> {
  const admin = client.admin()
  const topics = await withTopic(client, topic, () => admin.describeTopics([topic]))
  const stuck = await findStuckTransactions(admin, topics, Date.now())
  const found = stuck.find((one) => one.partition === partition && one.transactionStartOffset === startOffset)
  const name = `the transaction at offset ${startOffset} of ${topic}-${partition}`
  if (found?.reason !== 'hanging') {
    throw new CommandError(
      EXIT.failed,
      `Cannot abort ${name}: no hanging transaction starts there`,
      'See `millrace transaction list --stuck`. Abort any other transaction by its transactional ID',
    )
  }
  await admin.abortTransaction(found)
  return `Aborted ${name}`
}
