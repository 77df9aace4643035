/**
 * A hard limit on open file descriptors. When it is reached, requests wait in order while the least recently used
 * descriptors are closed. Closing one waits only for disk operations that have started, so there is no deadlock.
 */
import { Deque } from '../../base/deque.ts'

/** The fraction of descriptors that may be closing at once, so that the others stay open long enough to be used. */
const EVICTING_SHARE = 1 / 4

export interface Evictable {
  /** The value of `DescriptorBudget.tick` when the descriptor was last used. */
  readonly lastUse: number
  /** Closes the descriptor and releases it to the budget. Never rejects. */
  evict(): Promise<void>
}

export class DescriptorBudget {
  /**
   * The file handles whose descriptors may be closed to make room. A handle adds itself once its descriptor is open, and removes
   * itself when it starts to close the descriptor.
   */
  readonly evictable = new Set<Evictable>()
  readonly #countMax: () => number
  readonly #waiting = new Deque<() => void>()
  /**
   * The open file handles in eviction order, least recently used last. The order is cached: a handle that was used or added after
   * the sort is newer than every entry here.
   */
  #sorted: { readonly holder: Evictable; readonly lastUse: number }[] = []
  #count = 0
  #evictingCount = 0
  #ticks = 0

  /** @param countMax - Returns the current limit. While more descriptors than that are open, no further ones are opened. */
  constructor(countMax: () => number) {
    this.#countMax = countMax
  }

  tick(): number {
    return ++this.#ticks
  }

  async acquire(): Promise<void> {
    if (this.#count < this.#countMax()) {
      this.#count++
      return
    }
    await new Promise<void>((resolve) => {
      this.#waiting.push(resolve)
      this.evictForWaiters()
    })
  }

  release(): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#count--
    else next()
  }

  evictForWaiters(): void {
    while (this.#evictingCount < Math.min(this.#waiting.count, this.#countMax() * EVICTING_SHARE)) {
      const oldest = this.#takeOldest()
      if (oldest === null) return
      this.#evictingCount++
      void oldest.evict().then(() => {
        this.#evictingCount--
        this.evictForWaiters()
      })
    }
  }

  #takeOldest(): Evictable | null {
    while (this.evictable.size > 0) {
      if (this.#sorted.length === 0) {
        this.#sorted = Array.from(this.evictable, (holder) => ({ holder, lastUse: holder.lastUse }))
        this.#sorted.sort((a, b) => b.lastUse - a.lastUse)
      }
      const { holder, lastUse } = this.#sorted.pop()!
      if (holder.lastUse === lastUse && this.evictable.has(holder)) return holder
    }
    return null
  }
}
