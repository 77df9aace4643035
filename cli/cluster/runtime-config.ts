/** `millrace broker config ID` and `millrace cluster config`: show and change the settings of running brokers. */
import { Argument, Command } from 'commander'
import { MIN_ISR_ORIGIN } from '../../src/base/safe-replication.ts'
import type { Client, ConfigEntry } from '../../src/index.ts'
import { parseBrokerId, parseSetting } from '../arguments.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { yesOption, type ConfirmationOptions } from '../terminal/confirm.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { nearestName } from '../nearest.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'
import { confirmBrokerRetention } from '../confirm-retention.ts'
import { getBroker } from './cluster-view.ts'

interface ConfigOptions extends OutputOptions, ConfirmationOptions {
  readonly config?: ReadonlyMap<string, string>
  readonly reset?: readonly string[]
  readonly all?: boolean
  readonly dryRun?: boolean
}

const UNCLEAN_ELECTIONS = 'unclean.leader.election.enable'

const COLUMNS: readonly Column<ConfigEntry>[] = [
  { name: 'name', title: 'SETTING', value: ({ name }) => name },
  { name: 'value', title: 'VALUE', value: ({ value }) => value },
  { name: 'source', title: 'FROM', value: ({ source }) => source },
  { name: 'isReadOnly', title: 'READ-ONLY', value: ({ isReadOnly }) => isReadOnly },
]

export function brokerConfigCommand(context: Context): Command {
  const command = new Command('config')
    .summary('show or change the settings of one running broker')
    .description(
      'Show the settings of a broker that differ from the defaults, or change them without a restart.',
    )
    .addArgument(new Argument('<id>', 'the broker').argParser(parseBrokerId))
  return addConfigOptions(command).action((id: number, options: ConfigOptions) =>
    withClient(context, options, (client) => configure(context, client, id, options)),
  )
}

export function clusterConfigCommand(context: Context): Command {
  const command = new Command('config')
    .summary('show or change the settings of all brokers')
    .description(
      'Show or change the cluster-wide settings. They override each broker’s file, without a restart.',
    )
  return addConfigOptions(command).action((options: ConfigOptions) =>
    withClient(context, options, (client) => configure(context, client, null, options)),
  )
}

function addConfigOptions(command: Command): Command {
  command
    .option('-c, --config <key=value>', 'change a setting; may be repeated', parseSetting)
    .option(
      '--reset <key>',
      'remove a change; may be repeated',
      (key, previous: readonly string[] | undefined) => [...(previous ?? []), key],
    )
    .option('--all', 'also show defaults')
    .option('--dry-run', 'validate the changes without applying them')
    .addOption(yesOption())
  return addConnectOptions(addOutputOption(command))
}

async function configure(
  context: Context,
  client: Client,
  id: number | null,
  options: ConfigOptions,
): Promise<void> {
  const { config = new Map<string, string>(), reset = [], all = false, dryRun = false } = options
  const admin = client.admin()
  const { brokers } = await admin.describeCluster()
  const broker = id === null ? brokers.find(({ isFenced }) => !isFenced) : getBroker(brokers, id)
  if (broker === undefined || broker.isFenced)
    throw new CommandError(
      EXIT.failed,
      `Cannot reach ${id === null ? 'any broker: all are' : `broker ${id}: it is`} down`,
      'Start it first',
    )
  const describe = async (name: string): Promise<readonly ConfigEntry[]> =>
    (await admin.describeConfigs([{ type: 'broker', name }]))[0]!.configs
  const name = id === null ? '' : String(id)
  const known = await describe(String(broker.id))
  const keys = [...config.keys(), ...reset]
  for (const key of keys) checkKey(key, known, config.has(key) && reset.includes(key))
  if (keys.length > 0) {
    const set = { ...Object.fromEntries(config), ...Object.fromEntries(reset.map((key) => [key, null])) }
    await admin.alterConfigs([{ type: 'broker', name, set }], { validateOnly: true })
    if (!dryRun) {
      const target = { describedId: broker.id, scope: id === null ? 'cluster-default' : 'broker' } as const
      await confirmBrokerRetention(context, client, target, set, options)
      await admin.alterConfigs([{ type: 'broker', name, set }])
    }
    if (id !== null && brokers.length > 1 && config.has(UNCLEAN_ELECTIONS))
      await context.err.note(
        `One broker's ${UNCLEAN_ELECTIONS} does not decide for the cluster: only the active controller reads it, and ignores true unless a second node has it too. ` +
          'Set it with `millrace cluster config`, or on the topic',
      )
    if (dryRun) return context.err.line('The changes are valid; nothing was changed')
  }
  const own = await describe(name)
  // The cluster-wide config resource lists only the settings that have been set for all brokers, so read the remaining dynamic
  // settings from one broker.
  const inherited =
    id === null
      ? (await describe(String(broker.id))).filter(
          (entry) =>
            !entry.isReadOnly && entry.source !== 'broker' && !own.some(({ name }) => name === entry.name),
        )
      : []
  const shown =
    keys.length > 0
      ? [...own, ...inherited].filter((entry) => keys.includes(entry.name))
      : all
        ? [...own, ...inherited]
        : own.filter(({ source }) => source !== 'default')
  await printRows(
    context.out,
    outputFormat(options.output, context.out),
    COLUMNS,
    shown.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    'Nothing is set',
  )
}

function checkKey(key: string, known: readonly ConfigEntry[], isRepeated: boolean): void {
  if (isRepeated)
    throw new CommandError(EXIT.usage, `Cannot change ${JSON.stringify(key)}: it is both set and reset`)
  if (key === MIN_ISR_ORIGIN || known.some(({ name }) => name === key)) return
  const nearest = nearestName(
    key,
    known.map(({ name }) => name),
  )
  const advice = nearest === null ? 'List the settings with --all' : `Did you mean ${nearest}?`
  throw new CommandError(
    EXIT.notFound,
    `Cannot change ${JSON.stringify(key)}: there is no such setting`,
    advice,
  )
}
