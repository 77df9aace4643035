/** Signs and verifies JSON Web Tokens with `jose`. Import this module dynamically, so that `jose` loads only if needed. */
import {
  CompactSign,
  createLocalJWKSet,
  decodeProtectedHeader,
  errors,
  jwtVerify,
  type JSONWebKeySet,
  type JWTPayload,
  type JWTVerifyOptions,
  type JWTVerifyResult,
} from 'jose'
import type { Principal, PrincipalScope } from './principal.ts'
import { SaslError } from './sasl/mechanism.ts'
import {
  findScopeProblem,
  SCOPE_CLAIM,
  TOKEN_ALGORITHM,
  TOKEN_AUDIENCE,
  TOKEN_LIFETIME_MS_MAX,
} from './token-format.ts'

/** Added to the maximum token lifetime, so that a token of that lifetime is accepted even if the issuer's clock is ahead. */
const LIFETIME_TOLERANCE_MS = 300_000

export interface VerifiedToken {
  readonly principal: Principal
  /** When the token expires, on the wall clock. */
  readonly expiresAtMs: number
  /** When the token was issued. Without an `iat` claim, it is assumed to be 24 hours before the token expires. */
  readonly issuedAtMs: number
}

/** A set of public keys. It never verifies `none` or a symmetric algorithm. */
export type KeySet = ReturnType<typeof createLocalJWKSet>

export interface OAuthRules {
  readonly oauthIssuer: string
  readonly oauthAudiences: string[]
  readonly oauthSubjectClaim: string
  readonly oauthClockSkewSeconds: number
}

export function parseKeySet(text: string): KeySet {
  let keys: KeySet
  try {
    keys = createLocalJWKSet(JSON.parse(text) as JSONWebKeySet)
  } catch {
    throw new Error('the document is not a JSON Web Key Set')
  }
  // Reject a set without a public signing key, which a provider may serve while it starts or is misconfigured.
  if (
    !keys
      .jwks()
      .keys.some(({ kty, n, x, use = 'sig' }) => kty !== undefined && Boolean(n ?? x) && use === 'sig')
  )
    throw new Error('the key set has no signing key')
  return keys
}

export function signScopedToken(
  secret: string,
  user: string,
  scope: PrincipalScope,
  issuedAtMs: number,
  expiresAtMs: number,
): Promise<string> {
  const claims = {
    [SCOPE_CLAIM]: scope,
    sub: user,
    aud: TOKEN_AUDIENCE,
    iat: issuedAtMs / 1000,
    exp: Math.ceil(expiresAtMs / 1000),
  }
  return new CompactSign(toBytes(JSON.stringify(claims)))
    .setProtectedHeader({ alg: TOKEN_ALGORITHM, typ: 'JWT' })
    .sign(toBytes(secret))
}

/** @throws {SaslError} If the token is not a JWT. */
export function isScopedToken(token: string): boolean {
  try {
    return decodeProtectedHeader(token).alg === TOKEN_ALGORITHM
  } catch (error) {
    throw rejection(error)
  }
}

/** Returns null if none of the secrets signed the token. @throws {SaslError} */
export async function verifyScopedToken(
  token: string,
  secrets: readonly string[],
  nowMs: number,
): Promise<VerifiedToken | null> {
  const options = {
    algorithms: [TOKEN_ALGORITHM],
    audience: TOKEN_AUDIENCE,
    requiredClaims: ['exp'],
    currentDate: new Date(nowMs),
  }
  for (const secret of secrets) {
    const verified = await jwtVerify(token, toBytes(secret), options).catch(nullForWrongKey)
    if (verified === null) continue
    const { payload } = verified
    const name = userOf(payload, 'sub')
    const problem = findScopeProblem(payload[SCOPE_CLAIM])
    if (problem !== null) throw new SaslError(`the token's ${SCOPE_CLAIM} claim is invalid: ${problem}`, name)
    const expiresAtMs = payload.exp! * 1000
    if (expiresAtMs - nowMs > TOKEN_LIFETIME_MS_MAX + LIFETIME_TOLERANCE_MS)
      throw new SaslError('the token is valid for more than 24 hours', name)
    const scope = payload[SCOPE_CLAIM] as Omit<PrincipalScope, 'groups'>
    return {
      principal: { name, scope: { groups: [], ...scope } },
      expiresAtMs,
      issuedAtMs: issueTimeOf(payload),
    }
  }
  return null
}

/** Returns null if none of the keys signed the token. @throws {SaslError} */
export async function verifyOAuthToken(
  token: string,
  keys: KeySet,
  rules: OAuthRules,
  nowMs: number,
): Promise<VerifiedToken | null> {
  const verified = await verifyWithAnyKey(token, keys, {
    issuer: rules.oauthIssuer,
    audience: rules.oauthAudiences,
    clockTolerance: rules.oauthClockSkewSeconds,
    requiredClaims: ['exp'],
    currentDate: new Date(nowMs),
  })
  if (verified === null) return null
  const { payload } = verified
  // A token that has expired, but is still within the allowed clock skew, gets a session that ends when that allowance does.
  const toleranceSeconds = payload.exp! * 1000 > nowMs ? 0 : rules.oauthClockSkewSeconds
  return {
    principal: { name: userOf(payload, rules.oauthSubjectClaim) },
    expiresAtMs: (payload.exp! + toleranceSeconds) * 1000,
    issuedAtMs: issueTimeOf(payload),
  }
}

/**
 * Tries each key that matches the token. A token without `kid` matches every key of its algorithm, and there are several during a
 * rotation.
 */
async function verifyWithAnyKey(
  token: string,
  keys: KeySet,
  options: JWTVerifyOptions,
): Promise<JWTVerifyResult | null> {
  try {
    return await jwtVerify(token, keys, options)
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) return nullForWrongKey(error)
    for await (const key of error) {
      const verified = await jwtVerify(token, key, options).catch(nullForWrongKey)
      if (verified !== null) return verified
    }
    return null
  }
}

/**
 * Encodes text as UTF-8 and copies it, because `jose` requires the global `Uint8Array`. Under jsdom, `TextEncoder` returns a
 * different one.
 */
function toBytes(text: string): Uint8Array {
  return new Uint8Array(new TextEncoder().encode(text))
}

function issueTimeOf({ iat, exp }: JWTPayload): number {
  return iat === undefined ? exp! * 1000 - TOKEN_LIFETIME_MS_MAX : Math.round(iat * 1000)
}

function userOf(payload: JWTPayload, claim: string): string {
  const name = payload[claim]
  if (typeof name === 'string' && name !== '') return name
  throw new SaslError(`the token's ${claim} claim is missing or invalid`)
}

function nullForWrongKey(error: unknown): null {
  if (error instanceof errors.JWSSignatureVerificationFailed || error instanceof errors.JWKSNoMatchingKey)
    return null
  throw rejection(error)
}

function rejection(error: unknown): SaslError {
  if (error instanceof errors.JWTExpired) return new SaslError('the token has expired')
  if (error instanceof errors.JWTClaimValidationFailed)
    return new SaslError(`the token's ${error.claim} claim is missing or invalid`)
  return new SaslError('the token is not a JWT with a supported signature')
}
