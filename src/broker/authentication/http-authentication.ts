/** Authenticates HTTP requests on a SASL listener: Basic with a user's password, or Bearer with a token. */
import { sleep } from '../../base/wait.ts'
import type { VerifiedToken } from '../../security/jwt.ts'
import { fromBase64, SaslError, SaslUnavailableError, toText } from '../../security/sasl/mechanism.ts'
import type { Authenticator, Login } from './authenticator.ts'

/**
 * @param authorization - The Authorization header.
 * @param enforcesKeys - As for `Authenticator.verifyToken`.
 * @returns Null if the credentials are missing or invalid.
 */
export async function authenticateHttp(
  authenticator: Authenticator,
  authorization: string | undefined,
  host: string,
  enforcesKeys = false,
): Promise<Login | null | 'unavailable'> {
  if (authorization === undefined) return null
  const { clock } = authenticator.ports
  const startedAtMs = clock.monotonicMs()
  try {
    return { ...(await verify(authenticator, authorization, host, enforcesKeys)), startedAtMs }
  } catch (error) {
    if (error instanceof SaslUnavailableError) return 'unavailable'
    if (!(error instanceof SaslError)) throw error
    authenticator.auditFailure(error.user, host, 'HTTP', error.message)
    await sleep(clock, authenticator.failureDelayMs(startedAtMs))
    return null
  }
}

async function verify(
  authenticator: Authenticator,
  authorization: string,
  host: string,
  enforcesKeys: boolean,
): Promise<VerifiedToken> {
  const [, scheme, value] = /^(basic|bearer) +(\S+)$/i.exec(authorization) ?? []
  if (scheme === undefined || value === undefined) throw new SaslError('expected Basic or Bearer credentials')
  if (scheme.toLowerCase() === 'bearer') return authenticator.verifyToken(value, enforcesKeys)
  const [, user, password] = /^([^:]+):([^\0]+)$/.exec(toText(fromBase64(value))) ?? []
  if (user === undefined || password === undefined) throw new SaslError('malformed Basic credentials')
  const principal = await authenticator.verifyPassword(user, password, { host, isAbandoned: () => false })
  return { principal, expiresAtMs: Infinity, issuedAtMs: Infinity }
}
