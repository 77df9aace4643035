/** The client's `tls` and `sasl` options and their validation. Errors never quote a value, since it may be a secret. */
import type { TlsOptions } from '../env/index.ts'
import { SASL_MECHANISMS } from '../security/sasl/mechanism.ts'
import { checkOptions, oneOf } from './check-options.ts'
import { ClientError } from './client-error.ts'

/** SASL authentication with a user name and a password. */
export interface SaslPasswordOptions {
  /** PLAIN sends the password itself, so use it only with TLS. */
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  readonly username: string
  readonly password: string
}

/** SASL authentication with an OAuth access token, or a token from `createToken`. */
export interface SaslTokenOptions {
  readonly mechanism: 'OAUTHBEARER'
  /**
   * A token, or a function that returns a current one within `connectTimeoutMs`. The function is called for new
   * connections and before a session expires. If it throws, the client retries, unless the error has `retriable: false`.
   */
  readonly token: string | (() => string | Promise<string>)
  /** SASL extensions (KIP-342), which some hosted Kafka services require. */
  readonly extensions?: Readonly<Record<string, string>> | undefined
}

/** How a client authenticates. */
export type SaslOptions = SaslPasswordOptions | SaslTokenOptions | LowerCaseSaslOptions

/** `SaslOptions` with the mechanism as it is sent. */
export type CheckedSasl = SaslPasswordOptions | SaslTokenOptions

/** Authentication with the mechanism in lower case, as kafkajs spells it. */
export type LowerCaseSaslOptions =
  | (Omit<SaslPasswordOptions, 'mechanism'> & {
      readonly mechanism: Lowercase<SaslPasswordOptions['mechanism']>
    })
  | (Omit<SaslTokenOptions, 'mechanism'> & { readonly mechanism: 'oauthbearer' })

/** What `getCertificate` returns: `cert` and `key` as PEM, or a PKCS#12 keystore in `pfx`. */
export type ClientCertificate = Pick<TlsOptions, 'cert' | 'key' | 'pfx' | 'passphrase'>

/** The `getSasl` option. Its mechanism is not known until it has been called. */
export interface SaslFunction {
  readonly mechanism: null
  readonly get: () => SaslPasswordOptions | Promise<SaslPasswordOptions>
}

const TLS_OPTIONS = {
  ca: true,
  cert: true,
  key: true,
  pfx: true,
  passphrase: true,
  servername: true,
  verifyHostname: true,
  checkServerIdentity: true,
  rejectUnauthorized: true,
  versions: true,
  ciphers: true,
} as const satisfies Record<keyof TlsOptions, true>

export function checkTls(tls: boolean | TlsOptions = false): TlsOptions | null {
  if (typeof tls === 'boolean') return tls ? {} : null
  if (!isObject(tls)) throw invalid('tls', 'true, false or an object')
  checkOptions('tls', tls, TLS_OPTIONS)
  for (const name of ['verifyHostname', 'rejectUnauthorized'] as const)
    if (tls[name] !== undefined && typeof tls[name] !== 'boolean')
      throw invalid(`tls.${name}`, 'true or false')
  if (tls.checkServerIdentity !== undefined && typeof tls.checkServerIdentity !== 'function')
    throw invalid('tls.checkServerIdentity', 'a function')
  if ((tls.cert === undefined) !== (tls.key === undefined))
    throw invalid('tls', 'both cert and key, or neither')
  return { ...tls }
}

export function checkSasl(given: SaslOptions | undefined): CheckedSasl | null {
  if (given === undefined) return null
  if (!isObject(given)) throw invalid('sasl', 'an object')
  const mechanism = SASL_MECHANISMS.find((name) => name.toLowerCase() === given.mechanism) ?? given.mechanism
  const sasl = { ...given, mechanism } as CheckedSasl
  oneOf('sasl.mechanism', sasl.mechanism, SASL_MECHANISMS)
  if (sasl.mechanism !== 'OAUTHBEARER') {
    checkOptions('sasl', sasl, { mechanism: true, username: true, password: true })
    checkCredential('sasl.username', sasl.username)
    checkCredential('sasl.password', sasl.password)
    return sasl
  }
  checkOptions('sasl', sasl, { mechanism: true, token: true, extensions: true })
  if (typeof sasl.token !== 'function') checkToken(sasl.token)
  for (const [key, value] of Object.entries(sasl.extensions ?? {}))
    if (key === 'auth' || !/^[a-z]+$/i.test(key) || typeof value !== 'string' || !/^[ -~]+$/.test(value))
      throw invalid('sasl.extensions', "keys of ASCII letters other than 'auth', and printable ASCII values")
  return sasl
}

/** Checks the `getSasl` option, which replaces `sasl`. */
export function checkSaslFunction(get: SaslFunction['get'], sasl: unknown): SaslFunction {
  if (typeof get !== 'function') throw invalid('getSasl', 'a function')
  if (sasl !== undefined) throw invalid('getSasl', 'either it or sasl, not both')
  return { mechanism: null, get }
}

/** Checks a result of `getSasl`. Its error is not a `ClientError`, so that the function is called again. */
export function checkPassword(result: SaslPasswordOptions): SaslPasswordOptions {
  const { mechanism: given, username, password } = Object(result) as Partial<SaslPasswordOptions>
  const mechanism = SASL_MECHANISMS.find((name) => name === given || name.toLowerCase() === given)
  if (mechanism === undefined || mechanism === 'OAUTHBEARER')
    throw new Error('expected an object whose mechanism is PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512')
  if (!isCredential(username) || !isCredential(password))
    throw new Error('expected a username and a password that are non-empty strings without NUL characters')
  return { mechanism, username, password }
}

/** Checks the `getCertificate` option, and returns the TLS options to which its results are added. */
export function checkCertificateFunction(get: unknown, given: boolean | TlsOptions = true): TlsOptions {
  if (typeof get !== 'function') throw invalid('getCertificate', 'a function')
  const tls = checkTls(given)
  if (tls === null || tls.cert !== undefined || tls.pfx !== undefined)
    throw invalid('getCertificate', 'a tls option that is not false and has no certificate of its own')
  return tls
}

/** Checks a result of `getCertificate`. Its error is not a `ClientError`, so that the function is called again. */
export function checkCertificate(result: ClientCertificate): ClientCertificate {
  const { cert, key, pfx, passphrase } = Object(result) as ClientCertificate
  if (pfx === undefined && (cert === undefined || key === undefined))
    throw new Error('expected an object with cert and key, or with pfx')
  return { cert, key, pfx, ...(passphrase !== undefined && { passphrase }) }
}

function isCredential(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && !value.includes('\0')
}

export function checkCredential(name: string, value: unknown): void {
  if (!isCredential(value)) throw invalid(name, 'a non-empty string without NUL characters')
}

/** Returns the token without surrounding whitespace. */
export function checkToken(token: unknown): string {
  if (typeof token === 'string' && /^[\w.~+/-]+=*$/.test(token.trim())) return token.trim()
  throw invalid('sasl.token', 'a bearer token such as a JWT, or a function that returns one')
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null
}

function invalid(name: string, expected: string): ClientError {
  return new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${name}: expected ${expected}`)
}
