/** The flags and clients that the subcommands of `millrace mirror` share. The usual connection flags name the target. */
import { Argument, Command, InvalidArgumentError, Option } from 'commander'
import type { Side, Sides } from '../../src/mirror/side.ts'
import type { TopicFilter } from '../../src/mirror/topic-filter.ts'
import { interruptible } from '../backup/transfer.ts'
import { addConnectOptions, resolveConnection, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { Notices } from '../terminal/notices.ts'
import { reportFailure } from './report.ts'
import { readSource, type Connection, type SourceFlags } from './source-connection.ts'

/** The minimum connection timeout, which allows for a cluster in another region. */
const CONNECT_MS_MIN = 5000

export interface MirrorFlags extends OutputOptions, SourceFlags {
  readonly topic?: readonly string[]
  readonly exclude?: readonly string[]
}

export function nameArgument(usage = '<name>'): Argument {
  return new Argument(usage, 'the name of the mirror').argParser((text) => {
    if (/^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$/.test(text)) return text
    throw new InvalidArgumentError('Expected up to 64 letters, digits, dots, underscores and dashes.')
  })
}

/** A subcommand that acts on some topics of a mirror. */
export function topicsCommand(name: string, description: string): Command {
  const collect = (text: string, previous: readonly string[] = []): string[] => {
    const patterns = text.split(',')
    if (patterns.every((pattern) => /^[a-zA-Z0-9._*-]+$/.test(pattern))) return [...previous, ...patterns]
    throw new InvalidArgumentError('Expected topic names, in which * stands for any characters.')
  }
  return addConnectOptions(
    new Command(name)
      .description(description)
      .addArgument(nameArgument())
      .option(
        '--topic <pattern>',
        'only these topics and the other topics of their queues; * stands for any characters; repeatable (default: all)',
        collect,
      )
      .option('--exclude <pattern>', 'not these topics; repeatable', collect),
  )
}

export function addSourceOptions(command: Command): Command {
  return command
    .option('--source <address>', 'the cluster that is copied: HOST:PORT[,…], or a ws:// or wss:// URL')
    .option('--source-profile <name>', 'its saved connection profile')
    .addOption(
      new Option('--source-command-config <file>', 'its Kafka client properties, for TLS and SASL').conflicts(
        'sourceProfile',
      ),
    )
}

export function filterOf({ topic = [], exclude = [] }: MirrorFlags): TopicFilter {
  return { topics: topic, excluded: exclude }
}

/** Runs `work` until it ends or Ctrl-C aborts its signal. */
export async function withTarget<T>(
  context: Context,
  mirror: string,
  flags: MirrorFlags,
  work: (sides: Omit<Sides, 'source'>) => Promise<T>,
): Promise<T> {
  const connection = await resolveConnection(context, flags, true)
  context.address = String(connection.bootstrap)
  return withSide(context, flags, connection, (target) =>
    interruptible(context, (signal) =>
      // List the target's mirrored topics first: if the target is not a Millrace cluster, this fails with a
      // helpful error.
      target
        .listLinks(signal)
        .then(() => work({ mirror, target, signal }))
        .catch((error: unknown) => reportFailure(context, error)),
    ),
  )
}

export async function withSides<T>(
  context: Context,
  mirror: string,
  flags: MirrorFlags,
  work: (sides: Sides) => Promise<T>,
): Promise<T> {
  return withSide(context, flags, await readSource(context, flags, true), (source) =>
    withTarget(context, mirror, flags, (sides) => work({ ...sides, source })),
  )
}

export async function withSide<T>(
  context: Context,
  options: ConnectOptions,
  { connectTimeoutMs, ...connection }: Connection,
  work: (side: Side) => Promise<T>,
): Promise<T> {
  const [{ Client }, { Side }] = await Promise.all([
    import('../../src/index.ts'),
    import('../../src/mirror/side.ts'),
  ])
  const timeoutMs = Math.max(connectTimeoutMs, CONNECT_MS_MIN)
  const createClient: Context['createClient'] = context.createClient ?? ((given) => new Client(given))
  const client = createClient({
    ...connection,
    logger: new Notices(context.err),
    clientId: 'millrace-mirror',
    bootstrapTimeoutMs: options.connectTimeout ?? timeoutMs,
    connectTimeoutMs: timeoutMs,
  })
  try {
    return await work(new Side(client))
  } finally {
    await client.close()
  }
}
