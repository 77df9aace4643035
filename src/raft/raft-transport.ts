/**
 * The transport between the nodes of the quorum.
 *
 * Messages may be lost, delayed, duplicated or reordered. The transport must authenticate `fromId`, so that a client
 * can never pose as a voter (docs/development/faults.md X4, X12).
 */
import type { Clock } from '../env/index.ts'

export interface RaftTransport {
  /** Sends or drops a message, given in chunks. Never throws, and never calls `onMessage` synchronously. */
  send(toId: number, message: readonly Uint8Array[]): void
  /** Set by the quorum, which owns each received message. */
  onMessage: (fromId: number, message: Uint8Array) => void
}

/** Connects the transports of nodes in one process. */
export class InProcessRaftHub {
  readonly #clock: Pick<Clock, 'after'>
  readonly #members = new Map<number, RaftTransport>()

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  /** Creates a node's transport, replacing any earlier one with the same ID. */
  join(nodeId: number): RaftTransport {
    const transport: RaftTransport = {
      send: (toId, message) => {
        // Copied, so that one node cannot change another's log.
        const copy = joinCopy(message)
        this.#clock.after(0, () => {
          if (this.#members.get(nodeId) === transport) this.#members.get(toId)?.onMessage(nodeId, copy)
        })
      },
      onMessage: () => undefined,
    }
    this.#members.set(nodeId, transport)
    return transport
  }

  /** Drops the messages in flight from or to the node. */
  leave(nodeId: number): void {
    this.#members.delete(nodeId)
  }
}

function joinCopy(pieces: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(pieces.reduce((size, piece) => size + piece.length, 0))
  let position = 0
  for (const piece of pieces) {
    bytes.set(piece, position)
    position += piece.length
  }
  return bytes
}
