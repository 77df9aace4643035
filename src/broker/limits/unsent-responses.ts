/**
 * The memory of responses that restricted users (those limited by ACLs or a token's scope) have not read yet. Data plane.
 *
 * A socket does not report its progress in sending. So a response is charged when it is handed to the socket, and the sockets are
 * queried only when a user's count exceeds its share.
 */
import type { Clock } from '../../env/index.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import type { SharedBudget } from './shared-budget.ts'

/** How long a request waits before it checks `isFull` again. */
export const UNSENT_RETRY_MS = 10
const RECOUNT_INTERVAL_MS_MIN = 2
/** The longest time between two recounts. A recount also releases the charges of closed connections. */
const RECOUNT_INTERVAL_MS_MAX = 1000

type Channel = Pick<ServerChannel, 'isClosed' | 'connection'>

export class UnsentResponses {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #budget: SharedBudget
  readonly #charges = new Map<Channel, { readonly user: string; bytes: number }>()
  #countedAtMs = -Infinity

  constructor(clock: Pick<Clock, 'monotonicMs'>, budget: SharedBudget) {
    this.#clock = clock
    this.#budget = budget
  }

  /** Whether the user must read some responses before it gets another large one. */
  isFull(user: string): boolean {
    const ageMs = this.#clock.monotonicMs() - this.#countedAtMs
    if (ageMs >= (this.#isOver(user) ? RECOUNT_INTERVAL_MS_MIN : RECOUNT_INTERVAL_MS_MAX)) this.recount()
    return this.#isOver(user)
  }

  sent(user: string, channel: Channel, response: readonly Uint8Array[]): void {
    let charge = this.#charges.get(channel)
    if (charge === undefined) this.#charges.set(channel, (charge = { user, bytes: 0 }))
    let bytes = 0
    for (const piece of response) bytes += piece.length
    charge.bytes += bytes
    this.#budget.add(charge.user, bytes)
  }

  /** Charges an HTTP response to the user until it has been sent. Returns false, and charges nothing, if `isFull`. */
  hold(user: string, bytes: number, whenSent: Promise<void>): boolean {
    if (this.isFull(user)) return false
    this.#budget.add(user, bytes)
    void whenSent.then(() => this.#budget.add(user, -bytes))
    return true
  }

  /** Counts a response of at most `bytes` while it is read from disk. */
  async whileReading<T>(user: string, bytes: number, reading: Promise<T>): Promise<T> {
    const wholeBytes = Math.ceil(bytes)
    this.#budget.add(user, wholeBytes)
    try {
      return await reading
    } finally {
      this.#budget.add(user, -wholeBytes)
    }
  }

  recount(): void {
    this.#countedAtMs = this.#clock.monotonicMs()
    for (const [channel, charge] of this.#charges) {
      const bytes = channel.isClosed ? 0 : channel.connection.bufferedBytes
      this.#budget.add(charge.user, bytes - charge.bytes)
      charge.bytes = bytes
      if (bytes === 0) this.#charges.delete(channel)
    }
  }

  #isOver(user: string): boolean {
    return this.#budget.usedBy(user) > this.#budget.shareOf(user)
  }
}
