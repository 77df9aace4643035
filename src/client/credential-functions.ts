/** Calls the application's functions that supply a token, a password or a client certificate. Errors never quote what they returned. */
import { NetworkError, type Cancel, type Clock, type Connection, type ConnectOptions } from '../env/index.ts'
import { CERTIFICATE_UNUSABLE } from '../env/tls.ts'
import { abortable } from './abortable-waits.ts'
import { ClientError, toError } from './client-error.ts'
import type { ClientPorts } from './client-options.ts'
import { checkCertificate, type ClientCertificate } from './security-options.ts'

export interface CredentialCall {
  readonly clock: Clock
  readonly timeoutMs: number
  /** Aborted when the connection closes. */
  readonly signal: AbortSignal | undefined
  /** The beginning of an error's message. */
  readonly failure: string
  /** The error code to report if the application's function throws an error with `retriable: false`. */
  readonly finalCode: 'SASL_AUTHENTICATION_FAILED' | 'CLIENT_CANNOT_CONNECT'
}

/**
 * Returns the checked result of `get`.
 *
 * @throws {ClientError} A retriable `CLIENT_CANNOT_CONNECT` if it throws, times out or returns something invalid.
 */
export async function callForCredential<T, Checked>(
  get: () => T | Promise<T>,
  check: (result: T) => Checked,
  { clock, timeoutMs, signal, failure, finalCode }: CredentialCall,
): Promise<Checked> {
  let cancel: Cancel = () => undefined
  const pending = new Promise<T>((resolve, reject) => {
    cancel = clock.after(timeoutMs, () => reject(new Error(`no result in ${timeoutMs} ms`)))
    Promise.resolve(get()).then(resolve, reject)
  })
  try {
    return check(await abortable(pending, 'the connection closed', signal))
  } catch (thrown) {
    const cause = toError(thrown)
    const message = `${failure}: ${cause.message}`
    if (signal?.aborted !== true && 'retriable' in cause && cause.retriable === false)
      throw new ClientError(finalCode, message, { cause })
    throw new ClientError('CLIENT_CANNOT_CONNECT', message, { retriable: true, cause })
  } finally {
    cancel()
  }
}

/** Opens a connection, with the current client certificate if a function supplies it. */
export function connectWithCertificate(
  ports: ClientPorts,
  getCertificate: CertificateFunction | undefined,
  address: Target,
  options: ConnectOptions,
): Promise<Connection> {
  return getCertificate === undefined
    ? ports.network.connect(address.url, options)
    : connectWithCurrent(ports, getCertificate, address, options)
}

type CertificateFunction = () => ClientCertificate | Promise<ClientCertificate>

interface Target {
  readonly url: string
  readonly label: string
}

async function connectWithCurrent(
  { clock, network }: ClientPorts,
  getCertificate: CertificateFunction,
  { url, label }: Target,
  options: ConnectOptions,
): Promise<Connection> {
  const certificate = await callForCredential(getCertificate, checkCertificate, {
    clock,
    timeoutMs: options.timeoutMs,
    signal: options.signal,
    failure: `Cannot connect to ${label}: getCertificate failed`,
    finalCode: 'CLIENT_CANNOT_CONNECT',
  })
  try {
    return await network.connect(url, { ...options, tls: { ...options.tls, ...certificate } })
  } catch (error) {
    // Make this error retriable: during a rotation, `getCertificate` can read the new certificate with the old key, and its next
    // result may be valid. The `NetworkError` is not used as the cause, because `isDenial` would then prevent retries.
    if (!(error instanceof NetworkError && error.message.includes(CERTIFICATE_UNUSABLE))) throw error
    throw new ClientError('CLIENT_CANNOT_CONNECT', error.message, { retriable: true, cause: error.cause })
  }
}
