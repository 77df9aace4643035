/**
 * The transport between the nodes of the quorum.
 *
 * Messages may be lost, delayed, duplicated or reordered. The transport must authenticate `fromId`, so that a client
 * can never pose as a voter (docs/development/faults.md X4, X12).
 */

export interface RaftTransport {
  /** Sends or drops a message, given in chunks. Never throws, and never calls `onMessage` synchronously. */
  send(toId: number, message: readonly Uint8Array[], skipsBackoff?: boolean): void
  /** The handler for received messages. The quorum sets it, and takes ownership of each message's bytes. */
  onMessage: (fromId: number, message: Uint8Array) => void
}
