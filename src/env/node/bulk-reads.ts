/**
 * A shared allowance of bytes of large messages that a node's connections may read in one event loop turn, in addition to each
 * connection's own limit (`socket-connection.ts`). Requests that are read in one turn share their file writes, their sync and
 * their replica fetch.
 *
 * Data plane.
 */
import { Turns } from '../../base/turns.ts'
import type { Clock } from '../clock.ts'

/**
 * The bytes of large messages that all connections together may read in one event loop turn, beyond their own limits. This covers
 * the requests that a few producers have in flight, and lengthens a turn as much as 32 more busy connections would.
 */
const TURN_BYTES_MAX = 8 * 2 ** 20

const byClock = new WeakMap<Clock, BulkReads>()

export class BulkReads {
  readonly #clock: Clock
  #bytes = 0

  private constructor(clock: Clock) {
    this.#clock = clock
  }

  static of(clock: Clock): BulkReads {
    let reads = byClock.get(clock)
    if (reads === undefined) byClock.set(clock, (reads = new BulkReads(clock)))
    return reads
  }

  /** Takes bytes from this turn's allowance. @returns False if they exceed it, or if small writes are competing for the event loop. */
  take(bytes: number): boolean {
    if (Turns.of(this.#clock).isContended) return false
    if (this.#bytes === 0) this.#clock.endOfTurn(() => (this.#bytes = 0))
    this.#bytes += bytes
    return this.#bytes <= TURN_BYTES_MAX
  }
}
