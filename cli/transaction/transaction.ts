/** `millrace transaction …`: the command tree, and `list` and `describe`. */
import { Command, Option } from 'commander'
import type { TransactionDescription, TransactionListing } from '../../src/index.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { noteGap } from '../listings.ts'
import { placeOf } from '../group/group-view.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printFields, printRows, type Column } from '../terminal/output.ts'
import { findStuckTransactions, type StuckTransaction } from '../../src/health/stuck-transactions.ts'
import { abortCommand } from './transaction-abort.ts'

interface ListOptions extends OutputOptions {
  readonly state?: string
  readonly stuck?: boolean
}

const STATES = ['Empty', 'Ongoing', 'PrepareCommit', 'PrepareAbort', 'CompleteCommit', 'CompleteAbort']

const LISTED_COLUMNS: readonly Column<TransactionListing>[] = [
  {
    name: 'transactionalId',
    title: 'TRANSACTIONAL ID',
    value: (row) => row.transactionalId,
    style: () => 'bold',
  },
  { name: 'state', title: 'STATE', value: (row) => row.state },
  { name: 'producerId', title: 'PRODUCER', value: (row) => row.producerId, unit: 'id' },
]

const DESCRIBED_COLUMNS: readonly Column<TransactionDescription>[] = [
  ...LISTED_COLUMNS,
  { name: 'producerEpoch', title: 'EPOCH', value: (row) => row.producerEpoch, unit: 'id' },
  { name: 'coordinator', title: 'COORDINATOR', value: (row) => row.coordinator, unit: 'id' },
  { name: 'startTimestamp', title: 'STARTED', value: (row) => row.startTimestamp, unit: 'time' },
  { name: 'timeoutMs', title: 'TIMEOUT', value: (row) => row.timeoutMs, unit: 'ms' },
  { name: 'partitions', title: 'PARTITIONS', value: (row) => row.partitions.map(placeOf) },
]

const STUCK_COLUMNS: readonly Column<StuckTransaction>[] = [
  { name: 'topic', title: 'TOPIC', value: (row) => row.topic, style: () => 'bold' },
  { name: 'partition', title: 'PARTITION', value: (row) => row.partition, unit: 'id' },
  { name: 'startOffset', title: 'START OFFSET', value: (row) => row.transactionStartOffset, unit: 'id' },
  { name: 'reason', title: 'REASON', value: (row) => row.reason },
  { name: 'producerId', title: 'PRODUCER', value: (row) => row.producerId, unit: 'id' },
  { name: 'transactionalId', title: 'TRANSACTIONAL ID', value: (row) => row.transactionalId },
]

export function transactionCommand(context: Context): Command {
  return new Command('transaction')
    .description('List, describe and abort transactions')
    .addCommand(listCommand(context))
    .addCommand(describeCommand(context))
    .addCommand(abortCommand(context))
}

function listCommand(context: Context): Command {
  const command = new Command('list')
    .summary('list transactional IDs or stuck transactions')
    .description('List the transactional IDs with the state of their latest transaction.')
    .addOption(new Option('--state <state>', 'only transactions in this state').choices(STATES))
    .addOption(new Option('--stuck', 'list hanging and overdue transactions by partition').conflicts('state'))
  addOutputOption(command)
  return addConnectOptions(command).action((options: ListOptions) =>
    withClient(context, options, async (client) => {
      const { out } = context
      const admin = client.admin()
      const format = outputFormat(options.output, out)
      if (options.stuck === true) {
        const topics = await admin.describeTopics(null)
        const offline = topics.flatMap(({ partitions }) => partitions).filter(({ leader }) => leader === null)
        if (offline.length > 0)
          noteGap(context)({
            message: `it leaves out ${counted(offline.length, 'partition')} without a leader`,
          })
        const stuck = await findStuckTransactions(admin, topics, Date.now())
        await printRows(out, format, STUCK_COLUMNS, stuck, 'No transaction is stuck')
        return
      }
      const listed = await admin.listTransactions({
        onIncomplete: noteGap(context),
        states: options.state === undefined ? [] : [options.state],
      })
      await printRows(out, format, LISTED_COLUMNS, listed, 'No transactions found')
    }),
  )
}

function describeCommand(context: Context): Command {
  const command = new Command('describe')
    .summary('show a transaction and its partitions')
    .description('Show the producer, state, timeout and unfinished partitions of a transactional ID.')
    .argument('<transactional-id>', "the producer's transactional ID")
  addOutputOption(command)
  return addConnectOptions(command).action((id: string, options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const [described] = await client.admin().describeTransactions([id])
      await printFields(context.out, outputFormat(options.output, context.out), DESCRIBED_COLUMNS, described!)
    }),
  )
}
