/** What the SASL mechanisms share on the client and on the broker: names, the error class and text encodings. */

export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const
export type SaslMechanism = (typeof SASL_MECHANISMS)[number]

/** The error for an invalid message or invalid credentials from the other side. Its text is sent to that side, and never quotes the input. */
export class SaslError extends Error {
  override readonly name = 'SaslError'
  /** The user name that the client claimed, for the audit log. */
  readonly user: string | null

  constructor(message: string, user: string | null = null) {
    super(message)
    this.user = user
  }
}

/** The broker cannot check credentials at the moment. The client should retry. */
export class SaslUnavailableError extends Error {
  override readonly name = 'SaslUnavailableError'
}

/** The error for both an unknown user and a wrong password, so that a client cannot tell them apart. */
export function invalidCredentials(user: string): SaslError {
  return new SaslError('invalid user name or password', user)
}

/**
 * Rejects an authorization ID that differs from the user name, because a client may not act as another user
 * (docs/development/faults.md X6).
 */
export function checkAuthorizationId(authorizationId: string, user: string): void {
  if (authorizationId !== '' && authorizationId !== user)
    throw new SaslError('the authorization ID differs from the user name', user)
}

export function toBytes(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

/** @throws {SaslError} */
export function toText(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    throw new SaslError('the message is not valid UTF-8')
  }
}

/** @throws {SaslError} */
export function fromBase64(text: string): Uint8Array {
  try {
    return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
  } catch {
    throw new SaslError('the message contains invalid base64')
  }
}
