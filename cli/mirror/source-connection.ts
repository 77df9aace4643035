/** The connection settings of a mirror's source, which has options of its own. */
import { stat } from 'node:fs/promises'
import { resolveConnection } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'

export type Connection = Awaited<ReturnType<typeof resolveConnection>>

export interface SourceFlags {
  readonly source?: string
  readonly sourceProfile?: string
  readonly sourceCommandConfig?: string
  readonly connectTimeout?: number
}

/** Replacements that turn the shared error messages, which name the target's options, into messages about the source's options. */
const WORDING = [
  ['the connection settings', 'the source’s connection settings'],
  [
    'MILLRACE_PASSWORD or --password-file',
    'MILLRACE_SOURCE_PASSWORD, or sasl.password in --source-command-config',
  ],
  ['requires --token-file', 'requires --source-profile, with a profile that has a token file'],
  ['--username is missing', 'the user name is missing; set sasl.username in --source-command-config'],
  ['--tls-cert and --tls-key', 'the certificate and the key of --source-profile'],
  ['pass --bootstrap', 'pass --source'],
] as const

export async function readSource(
  context: Context,
  flags: SourceFlags,
  mayPrompt: boolean,
): Promise<Connection> {
  const {
    source: bootstrap,
    sourceProfile: profile,
    sourceCommandConfig: commandConfig,
    connectTimeout,
  } = flags
  if ((bootstrap ?? profile ?? commandConfig) === undefined)
    throw new CommandError(
      EXIT.usage,
      'Cannot find the source: it is not named',
      'Add --source, --source-profile or --source-command-config',
    )
  // The target's address and password in the environment must not reach the source.
  const environment = {
    ...context.environment,
    MILLRACE_BOOTSTRAP: undefined,
    MILLRACE_PASSWORD: context.environment['MILLRACE_SOURCE_PASSWORD'],
  }
  const options = {
    bootstrap,
    profile,
    commandConfig,
    ...(connectTimeout !== undefined && { connectTimeout }),
  }
  return resolveConnection({ ...context, environment }, options, mayPrompt).catch((error: unknown) => {
    if (!(error instanceof CommandError)) throw error
    const message = WORDING.reduce((text, [shared, own]) => text.replace(shared, own), error.message)
    throw new CommandError(error.exitCode, message, error.advice, { cause: error })
  })
}

/** Rereads the source's credentials and certificates. @returns The new connection settings if they have changed, otherwise null. */
export async function findRotated(
  context: Context,
  flags: SourceFlags,
  current: Connection,
): Promise<Connection | null> {
  try {
    // Do not reread the config if it is a pipe, which can be read only once.
    if (flags.sourceCommandConfig !== undefined && !(await stat(flags.sourceCommandConfig)).isFile())
      return null
    const { sasl, tls } = await readSource(context, flags, false)
    // Ignore a change that turns TLS or SASL on or off, because the file may be half written.
    if (Boolean(tls) !== Boolean(current.tls) || Boolean(sasl) !== Boolean(current.sasl)) return null
    return JSON.stringify([sasl, tls]) === JSON.stringify([current.sasl, current.tls])
      ? null
      : { ...current, sasl, tls }
  } catch {
    // Keep the current settings. The mirror continues to report their failure, and rereads the files later.
    return null
  }
}
