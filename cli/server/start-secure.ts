/**
 * `millrace start --secure`: turns every listener into SASL_SSL, and writes the settings that clients need. Secrets reach
 * the brokers through the environment and clients through files; they are never printed or put on a command line.
 */
import { writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { BrokerConfig, LocalSecurity } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { ProfileStore } from '../profile/profile-store.ts'
import { printable } from '../terminal/terminal.ts'
import { PEER_LISTENER } from './listener-flags.ts'

const DIRECTORY = 'security'
const PROFILE = 'local-secure'
const MECHANISM = 'SCRAM-SHA-256'
/** The settings that `--secure` sets itself. The generated client files would not work with other values. */
const RESERVED_KEY = /^(ssl\.(key|trust)store\..*|sasl\.bootstrap\.users|authorizer\.class\.name)$/

export interface SecureStart {
  readonly security: LocalSecurity
  /** The settings to add to `--set`. */
  readonly set: ReadonlyMap<string, string>
  /** The variables to add to the environment. */
  readonly variables: Readonly<Record<string, string>>
}

/** Printed as `security` in the JSON summary. */
export interface ClientAccess {
  readonly username: string
  readonly caFile: string
  readonly kcatFile: string
  readonly javaFile: string
  /** Null if the profile could not be saved. */
  readonly profile: string | null
}

export async function prepareSecureStart({
  given,
  listeners,
  advertisedListeners,
  dataDirectory,
}: BrokerConfig): Promise<SecureStart> {
  const reserved = [...given.keys()].find((key) => RESERVED_KEY.test(key))
  if (reserved !== undefined)
    throw new CommandError(
      EXIT.usage,
      `Cannot start: --secure conflicts with ${reserved}`,
      'Remove the setting, or configure security without --secure',
    )
  const { prepareLocalSecurity } = await import('../../src/index.ts')
  const hosts = [...listeners, ...advertisedListeners].map(({ host }) => host)
  const security = await prepareLocalSecurity(join(dataDirectory, DIRECTORY), hosts)
  const protocols = [...listeners, PEER_LISTENER].map(({ name }) => `${name}:SASL_SSL`)
  const superUsers = [`User:${security.username}`, given.get('super.users') ?? ''].filter(
    (user) => user !== '',
  )
  const defaults = Object.entries(security.settings).filter(([key]) => !given.has(key))
  const tokenSecrets = given.get('sasl.token.secrets') ?? security.settings['sasl.token.secrets']!
  return {
    security: { ...security, settings: { ...security.settings, 'sasl.token.secrets': tokenSecrets } },
    set: new Map([
      ['listener.security.protocol.map', protocols.join(',')],
      ['super.users', superUsers.join(';')],
    ]),
    variables: Object.fromEntries(
      defaults.map(([key, value]) => [`MILLRACE_${key.toUpperCase().replaceAll('.', '_')}`, value]),
    ),
  }
}

/** Writes the settings files for kcat and Java, and the CLI profile. */
export async function writeClientAccess(
  context: Context,
  security: LocalSecurity,
  bootstrap: string,
): Promise<ClientAccess> {
  const { caFile, username, password } = security
  const write = async (name: string, own: readonly string[]): Promise<string> => {
    const path = join(dirname(caFile), name)
    const lines = [
      `bootstrap.servers=${bootstrap}`,
      'security.protocol=SASL_SSL',
      `sasl.mechanism=${MECHANISM}`,
      ...own,
    ]
    await writeFile(path, `${lines.join('\n')}\n`, { mode: 0o600 })
    return path
  }
  const kcatFile = await write('kcat.conf', [
    `sasl.username=${username}`,
    `sasl.password=${password}`,
    `ssl.ca.location=${caFile}`,
  ])
  const javaFile = await write('client.properties', [
    `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${username}" password="${password}";`,
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${escapeProperty(caFile)}`,
  ])
  const profile = await saveProfile(context, security, bootstrap).catch(async (error: unknown) => {
    await context.err.line(`warning: Cannot save profile ${PROFILE}: ${printable((error as Error).message)}`)
    return null
  })
  return { username, caFile, kcatFile, javaFile, profile }
}

/** Does not change the current profile, or replace one that the user created. */
async function saveProfile(
  context: Context,
  { caFile, username, password, settings }: LocalSecurity,
  bootstrap: string,
): Promise<string> {
  const store = await ProfileStore.load(context)
  const previousCa = store.profiles.get(PROFILE)?.['tlsCa']
  const isGenerated = typeof previousCa === 'string' && basename(dirname(previousCa)) === DIRECTORY
  if (store.profiles.has(PROFILE) && !isGenerated) throw new Error('another profile has that name')
  store.profiles.set(PROFILE, {
    bootstrap,
    tls: true,
    tlsCa: caFile,
    saslMechanism: MECHANISM,
    tokenSecret: settings['sasl.token.secrets']?.split(',')[0]?.trim(),
    username,
    password,
  })
  await store.save()
  return PROFILE
}

/** Escapes backslashes and non-ASCII characters, because Java reads properties files as ISO 8859-1. */
function escapeProperty(text: string): string {
  return text.replace(
    /\\|[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
