/** The interface between a connection's authentication state and the broker's side of a SASL mechanism. */
import type { Principal } from '../../security/principal.ts'

/** Handles one message of a client. Each step is called at most once. @throws {SaslError | SaslUnavailableError} */
export type SaslStep = (message: Uint8Array) => Promise<SaslChallenge | SaslSuccess>

export interface SaslChallenge {
  readonly reply: Uint8Array
  readonly next: SaslStep
}

export interface SaslSuccess {
  readonly reply: Uint8Array
  readonly principal: Principal
  /** When the credential expires, on the wall clock. */
  readonly expiresAtMs?: number
  /** When the token was issued, on the wall clock. */
  readonly issuedAtMs?: number
}

export const EMPTY_REPLY = new Uint8Array(0)
