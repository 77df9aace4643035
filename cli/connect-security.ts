/** Turns the TLS and SASL flags, a profile and the environment into client options. */
import { X509Certificate } from 'node:crypto'
import { resolve } from 'node:path'
import { findPemBlocks, findPemFault } from '../src/base/pem.ts'
import type { ClientOptions, SaslOptions } from '../src/index.ts'
import type { Context } from './context.ts'
import { CommandError } from './errors.ts'
import { EXIT } from './exit-codes.ts'
import type { ProfileSecurity } from './profile/profile-store.ts'
import { promptPassword, readSecretFile, readTextFile, refuseFault } from './security/secret-input.ts'
import { canAsk } from './terminal/confirm.ts'

export interface SecurityFlags extends Omit<ProfileSecurity, 'password'> {
  readonly passwordFile?: string | undefined
}

/** Applies flags to a profile. A new user or token replaces the profile's credentials. */
export async function applySecurityFlags(
  profile: ProfileSecurity,
  flags: SecurityFlags,
): Promise<ProfileSecurity> {
  const absolute = (path: string | undefined): string | undefined =>
    path === undefined ? undefined : resolve(path)
  const isNewIdentity =
    flags.tokenFile !== undefined || (flags.username ?? profile.username) !== profile.username
  const identity: ProfileSecurity = isNewIdentity ? {} : profile
  const fitsMechanism = (flags.tokenFile !== undefined) === (profile.saslMechanism === 'OAUTHBEARER')
  return {
    tls: flags.tls ?? profile.tls,
    tlsCa: absolute(flags.tlsCa) ?? profile.tlsCa,
    tlsCert: absolute(flags.tlsCert) ?? profile.tlsCert,
    tlsKey: absolute(flags.tlsKey) ?? profile.tlsKey,
    saslMechanism: flags.saslMechanism ?? (fitsMechanism ? profile : identity).saslMechanism,
    username: flags.username ?? identity.username,
    password:
      flags.passwordFile === undefined
        ? identity.password
        : await readSecretFile('password', flags.passwordFile),
    tokenFile: absolute(flags.tokenFile) ?? identity.tokenFile,
  }
}

/** @param mayPrompt - Whether a missing password may be requested on the terminal. */
export async function securityOptions(
  context: Context,
  security: ProfileSecurity,
  mayPrompt: boolean,
): Promise<Pick<ClientOptions, 'tls' | 'sasl'>> {
  checkSecurity(security)
  return { tls: await tlsOptions(security), sasl: await saslOptions(context, security, mayPrompt) }
}

/** @throws {CommandError} If the settings are incomplete or contradict each other. */
export function checkSecurity({
  tlsCert,
  tlsKey,
  saslMechanism,
  username,
  password,
  tokenFile,
}: ProfileSecurity): void {
  const usesToken = tokenFile !== undefined || saslMechanism === 'OAUTHBEARER'
  const usesPassword =
    (username ?? password) !== undefined || (saslMechanism !== undefined && saslMechanism !== 'OAUTHBEARER')
  if ((tlsCert === undefined) !== (tlsKey === undefined))
    throw invalid('--tls-cert and --tls-key require each other')
  if (usesToken && usesPassword)
    throw invalid('a token cannot be combined with a user name, a password or a password mechanism')
  if (usesToken && tokenFile === undefined) throw invalid('OAUTHBEARER requires --token-file')
  if (usesPassword && !username) throw invalid('--username is missing')
}

async function tlsOptions({ tls, tlsCa, tlsCert, tlsKey }: ProfileSecurity): Promise<ClientOptions['tls']> {
  if (tlsCa === undefined && tlsCert === undefined) return tls
  return {
    ca: tlsCa && (await readPemFile('CA', tlsCa)),
    cert: tlsCert && (await readPemFile('certificate', tlsCert)),
    key: tlsKey && (await readPemFile('key', tlsKey)),
  }
}

/** Reads and validates a PEM file. Node would silently ignore an invalid CA file, and then report the broker's certificate as the problem. */
async function readPemFile(what: 'CA' | 'certificate' | 'key', path: string): Promise<string> {
  const text = await readTextFile(what, path)
  refuseFault(`the ${what} file ${path}`, findPemFault(text))
  const blocks = findPemBlocks(text)
  if (blocks.some(what === 'key' ? (block) => block.includes('PRIVATE KEY-----') : isCertificate))
    return blocks.join('')
  const wanted = what === 'key' ? 'private key' : 'certificate'
  throw new CommandError(
    EXIT.usage,
    `Cannot use the ${what} file ${path}: it has no complete ${wanted} in PEM format`,
    'Copy it again with its BEGIN and END lines, or convert it to PEM',
  )
}

function isCertificate(block: string): boolean {
  try {
    return new X509Certificate(block).raw.length > 0
  } catch {
    return false // Ignore the error here: the caller reports a file that has no certificate.
  }
}

async function saslOptions(
  context: Context,
  security: ProfileSecurity,
  mayPrompt: boolean,
): Promise<SaslOptions | undefined> {
  const { saslMechanism: mechanism = 'SCRAM-SHA-256', username, tokenFile } = security
  if (tokenFile !== undefined) return { mechanism: 'OAUTHBEARER', token: await tokenReader(tokenFile) }
  if (username === undefined || mechanism === 'OAUTHBEARER') return undefined
  const password = security.password ?? context.environment['MILLRACE_PASSWORD']
  if (password) return { mechanism, username, password }
  if (!mayPrompt || !canAsk(context))
    throw invalid('the password is missing; set MILLRACE_PASSWORD or --password-file')
  return { mechanism, username, password: await promptPassword(context, `Password for ${username}`) }
}

/**
 * Returns a function that rereads the token file for each login. If the file is being replaced, or was a pipe, the function
 * returns the last token that it read.
 */
async function tokenReader(path: string): Promise<() => Promise<string>> {
  let token = await readSecretFile('token', path)
  return async () => (token = await readSecretFile('token', path).catch(() => token))
}

function invalid(cause: string): CommandError {
  return new CommandError(EXIT.usage, `Cannot use the connection settings: ${cause}`)
}
