/** Connects the transports of nodes in one process. */
import type { Clock } from '../../../src/env/index.ts'
import type { RaftTransport } from '../../../src/raft/raft-transport.ts'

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
        const copy = Uint8Array.from(Buffer.concat(message))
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
