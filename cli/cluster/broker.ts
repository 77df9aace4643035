/** The `millrace broker` command with its subcommands. `list` and `describe` are implemented here. */
import { Argument, Command } from 'commander'
import type { Client, LogDirDescription } from '../../src/index.ts'
import { parseBrokerId } from '../arguments.ts'
import { decommissionCommand } from './broker-decommission.ts'
import { BROKER_COLUMNS, getBroker, viewCluster, type BrokerRow } from './cluster-view.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { addOutputOption, outputFormat, printFields, printRows, type Column } from '../terminal/output.ts'
import { brokerConfigCommand } from './runtime-config.ts'

export function brokerCommand(context: Context): Command {
  return new Command('broker')
    .description('List, describe, configure and decommission brokers')
    .addCommand(listCommand(context))
    .addCommand(describeCommand(context))
    .addCommand(brokerConfigCommand(context))
    .addCommand(decommissionCommand(context))
}

interface ListedBroker extends BrokerRow {
  readonly build: LogDirDescription['build']
}

const LISTED_COLUMNS: readonly Column<ListedBroker>[] = [
  ...(BROKER_COLUMNS as readonly Column<ListedBroker>[]),
  { name: 'version', title: 'VERSION', value: ({ build }) => build?.version ?? null },
  { name: 'commit', title: 'COMMIT', value: ({ build }) => build?.commit ?? null },
]

/** The timeout for querying a broker's version, so that a stalled broker does not delay the list. */
const BUILD_TIMEOUT_MS = 3000

function listCommand(context: Context): Command {
  const command = new Command('list')
    .summary('list brokers')
    .description(
      'List all registered brokers, including stopped ones, with their replica counts and versions.',
    )
  addOutputOption(command)
  return addConnectOptions(command).action((options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const { brokers } = await viewCluster(client)
      const rows = await Promise.all(brokers.map((broker) => withBuild(client, broker)))
      await printRows(context.out, outputFormat(options.output, context.out), LISTED_COLUMNS, rows)
    }),
  )
}

/**
 * Adds the broker's build (its version) to its row. The build stays unknown if the broker is down, does not respond or denies the
 * request.
 */
async function withBuild(client: Client, broker: BrokerRow): Promise<ListedBroker> {
  if (broker.isFenced) return { ...broker, build: undefined }
  const [directory] = await client
    .admin()
    .describeLogDirs([broker.id], { signal: AbortSignal.timeout(BUILD_TIMEOUT_MS) })
    .catch((): LogDirDescription[] => [])
  return { ...broker, build: directory?.build }
}

interface DescribedBroker extends BrokerRow {
  /** Null if the broker does not report it. */
  readonly directory: string | null
  readonly sizeBytes: number | null
  readonly usableBytes: number | null
}

const DESCRIBED_COLUMNS: readonly Column<DescribedBroker>[] = [
  ...(BROKER_COLUMNS as readonly Column<DescribedBroker>[]),
  { name: 'directory', title: 'DATA', value: ({ directory }) => directory },
  { name: 'sizeBytes', title: 'SIZE', value: ({ sizeBytes }) => sizeBytes, unit: 'bytes' },
  { name: 'usableBytes', title: 'FREE', value: ({ usableBytes }) => usableBytes, unit: 'bytes' },
]

function describeCommand(context: Context): Command {
  const command = new Command('describe')
    .summary('show the replicas and disk usage of brokers')
    .description('Show the leader and replica counts, data directory and free disk space of brokers.')
    .addArgument(new Argument('<ids...>', 'the brokers').argParser(parseBrokerIdList))
  addOutputOption(command)
  return addConnectOptions(command).action((ids: readonly number[], options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const { brokers } = await viewCluster(client)
      const rows: DescribedBroker[] = []
      for (const id of new Set(ids)) rows.push(await describe(client, getBroker(brokers, id)))
      const format = outputFormat(options.output, context.out)
      if (format !== 'table') {
        await printRows(context.out, format, DESCRIBED_COLUMNS, rows)
        return
      }
      for (const [index, row] of rows.entries()) {
        if (index > 0) await context.out.line()
        await printFields(context.out, format, DESCRIBED_COLUMNS, row)
      }
    }),
  )
}

function parseBrokerIdList(text: string, previous: readonly number[] = []): readonly number[] {
  return [...previous, parseBrokerId(text)]
}

async function describe(client: Client, broker: BrokerRow): Promise<DescribedBroker> {
  // A fenced broker is not queried. The cluster's metadata about it is still shown.
  const dirs = broker.isFenced
    ? []
    : await client
        .admin()
        .describeLogDirs([broker.id])
        .catch((): LogDirDescription[] => [])
  const [first] = dirs
  const partitions = dirs.flatMap((dir) => dir.partitions)
  return {
    ...broker,
    directory: first?.path ?? null,
    sizeBytes: first === undefined ? null : partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    usableBytes: first?.usableBytes ?? null,
  }
}
