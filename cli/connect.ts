/**
 * Shared code of the client commands: the `-b` option, the connection timeout, a client that is always
 * closed, and errors for missing topics that suggest the closest name.
 */
import { Option, type Command } from 'commander'
import type { Client, ClientOptions } from '../src/index.ts'
import { addAddressOptions, passOptionsDown } from './connect-options.ts'
import { applySecurityFlags, securityOptions, type SecurityFlags } from './connect-security.ts'
import type { Context } from './context.ts'
import { CommandError, codeOf } from './errors.ts'
import { EXIT } from './exit-codes.ts'
import { nearestName } from './nearest.ts'
import { ProfileStore, type Profile } from './profile/profile-store.ts'
import { Notices } from './terminal/notices.ts'
import type { OutputFormat } from './terminal/output.ts'

export const BOOTSTRAP_VARIABLE = 'MILLRACE_BOOTSTRAP'
const BOOTSTRAP_DEFAULT = 'localhost:9092'

/**
 * The default connection timeout, in ms. It is long enough for a broker that is starting, and short enough to
 * report a mistyped address quickly.
 */
const CONNECT_TIMEOUT_MS = 1000

/**
 * The timeout for a query to one particular broker, in ms. A broker that hangs must not delay the results of
 * the others.
 */
export const TELL_TIMEOUT_MS = 2000

type Connection = ClientOptions & { readonly connectTimeoutMs: number }

export interface ConnectOptions extends SecurityFlags {
  readonly bootstrap?: string | undefined
  /** In ms. */
  readonly connectTimeout?: number
  readonly profile?: string | undefined
  readonly commandConfig?: string | undefined
}

/** Adds the options of `ConnectOptions`. */
export function addConnectOptions(command: Command): Command {
  return addAddressOptions(command)
    .option('--profile <name>', 'use a saved connection profile')
    .addOption(
      new Option('--command-config <file>', 'read the connection from Kafka client properties').conflicts(
        'profile',
      ),
    )
    .hook('preSubcommand', passOptionsDown)
    .addHelpText(
      'after',
      `\nThe default address is $${BOOTSTRAP_VARIABLE}, else the default profile, else ${BOOTSTRAP_DEFAULT}.`,
    )
}

/**
 * Precedence: flags, `--profile`, MILLRACE_BOOTSTRAP, MILLRACE_PROFILE, the default profile. A profile's settings are combined
 * with a different address only if `--profile` is given explicitly.
 */
export async function resolveConnection(
  context: Context,
  options: ConnectOptions,
  mayPrompt = false,
): Promise<Connection> {
  if (options.commandConfig !== undefined) {
    const { readCommandConfig } = await import('./command-config.ts')
    const file = await readCommandConfig(options.commandConfig, options.bootstrap !== undefined)
    const { tls, sasl } = await securityOptions(context, await applySecurityFlags(file, options), mayPrompt)
    return {
      bootstrap:
        options.bootstrap ?? file.bootstrap ?? context.environment[BOOTSTRAP_VARIABLE] ?? BOOTSTRAP_DEFAULT,
      connectTimeoutMs: options.connectTimeout ?? CONNECT_TIMEOUT_MS,
      tls:
        file.tlsOptions === undefined
          ? tls
          : { ...file.tlsOptions, ...(typeof tls === 'object' ? withoutUndefined(tls) : {}) },
      sasl,
    }
  }
  const profile = await selectProfile(context, options)
  return {
    bootstrap: options.bootstrap ?? profile.bootstrap,
    connectTimeoutMs: options.connectTimeout ?? profile.connectTimeoutMs ?? CONNECT_TIMEOUT_MS,
    ...(await securityOptions(context, await applySecurityFlags(profile, options), mayPrompt)),
  }
}

/** Whether a command without connection flags would go to some other address than the default one, as after `profile use`. */
export function hasOtherDefault(context: Context): Promise<boolean> {
  return selectProfile(context, {}).then(
    ({ bootstrap }) => bootstrap !== BOOTSTRAP_DEFAULT,
    () => true,
  )
}

function withoutUndefined<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Partial<T>
}

async function selectProfile(context: Context, options: ConnectOptions): Promise<Profile> {
  const bootstrap = options.bootstrap ?? context.environment[BOOTSTRAP_VARIABLE]
  if (bootstrap !== undefined && options.profile === undefined) return { bootstrap }
  const store = await ProfileStore.load(context)
  const name = options.profile ?? context.environment['MILLRACE_PROFILE'] ?? store.current
  return name === null ? { bootstrap: BOOTSTRAP_DEFAULT } : store.get(name)
}

/**
 * Runs `work` with a client that is closed afterwards.
 *
 * @param says - Whether to print lost connections and similar events as they happen. False for commands that
 *   report those themselves.
 */
export async function withClient<T>(
  context: Context,
  options: ConnectOptions,
  work: (client: Client, notices: Notices, username: string | null) => Promise<T>,
  says: 'notices' | 'nothing' = 'notices',
): Promise<T> {
  const { Client, silentLogger } = await import('../src/index.ts')
  const { connectTimeoutMs, ...connection } = await resolveConnection(context, options, true)
  context.address = String(connection.bootstrap)
  const notices = new Notices(context.err)
  const createClient: NonNullable<Context['createClient']> =
    context.createClient ?? ((given) => new Client(given))
  const client = createClient({
    logger: says === 'notices' ? notices : silentLogger,
    ...connection,
    clientId: 'millrace-cli',
    bootstrapTimeoutMs: connectTimeoutMs,
    connectTimeoutMs: Math.max(connectTimeoutMs, CONNECT_ATTEMPT_MS_MIN),
  })
  try {
    const { sasl } = connection
    return await work(client, notices, sasl !== undefined && 'username' in sasl ? sasl.username : null)
  } finally {
    await client.close()
  }
}

/** The minimum timeout of one connection attempt, in ms. It allows for a distant broker behind a proxy. */
const CONNECT_ATTEMPT_MS_MIN = 5000

/** Turns the protocol's error for a missing topic into a message that suggests the closest existing name. */
export async function withTopic<T>(client: Client, topic: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (codeOf(error) !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
    throw (await findTopicMissing(client, topic)) ?? error
  }
}

/** Returns a "topic not found" error with a suggestion. Null if the topic exists, which means that something else is missing. */
export async function findTopicMissing(client: Client, topic: string): Promise<CommandError | null> {
  const names = await client
    .admin()
    .listTopics()
    .then((topics) => topics.map(({ name }) => name))
    .catch((): string[] => []) // The suggestion is optional; the missing topic is still reported.
  if (names.includes(topic)) return null
  const nearest = nearestName(topic, names)
  const advice =
    nearest === null
      ? 'List the topics with `millrace topic list`, or create it with `millrace topic create`'
      : `Did you mean ${nearest}?`
  return new CommandError(
    EXIT.notFound,
    `Cannot find topic ${JSON.stringify(topic)}: it does not exist`,
    advice,
  )
}

export interface OutputOptions extends ConnectOptions {
  readonly output?: OutputFormat
}
