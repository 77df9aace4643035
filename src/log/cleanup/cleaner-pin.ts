/**
 * A lease that keeps a compacted log readable as it was at one offset. While it lasts, no record at or above the offset
 * supersedes an older one, and no tombstone is removed: the reader may already have copied the value that it deletes.
 *
 * Invariant: a pin that has lapsed never becomes valid again.
 */
import type { Clock } from '../../env/index.ts'

export const PIN_LEASE_MS = 60_000
/** A pin cannot be renewed for more than a day, so that a reader cannot stop compaction permanently. */
const PIN_LIFETIME_MS_MAX = 86_400_000

export class CleanerPin {
  readonly offset: number
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #lastMs: number
  #expiryMs: number

  constructor(clock: Pick<Clock, 'monotonicMs'>, offset: number) {
    this.offset = offset
    this.#clock = clock
    this.#expiryMs = clock.monotonicMs() + PIN_LEASE_MS
    this.#lastMs = clock.monotonicMs() + PIN_LIFETIME_MS_MAX
  }

  get isValid(): boolean {
    return this.#clock.monotonicMs() < this.#expiryMs
  }

  renew(): void {
    if (this.isValid) this.#expiryMs = Math.min(this.#clock.monotonicMs() + PIN_LEASE_MS, this.#lastMs)
  }

  release(): void {
    this.#expiryMs = -Infinity
  }
}
