/** The failure of an attempt to connect to another node. */
import type { RejectionCode } from './peer-messages.ts'

export type PeerErrorCode =
  | RejectionCode
  /** No address of the node is known yet. */
  | 'PEER_ADDRESS_UNKNOWN'
  /** The connection could not be established; `cause` is the `NetworkError`. */
  | 'PEER_UNREACHABLE'
  /** The connection closed during the handshake. */
  | 'PEER_LOST'

export class PeerError extends Error {
  override readonly name = 'PeerError'
  readonly code: PeerErrorCode
  /** The message without its "Cannot connect" prefix. It starts in lower case unless it quotes another error. */
  readonly reason: string

  constructor(
    code: PeerErrorCode,
    reason: string,
    options: ErrorOptions & { readonly attempt?: string } = {},
  ) {
    const { attempt, ...rest } = options
    super(attempt === undefined ? reason : `${attempt}: ${reason}`, rest)
    this.code = code
    this.reason = reason
  }
}
