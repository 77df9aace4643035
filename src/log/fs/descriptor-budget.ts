/**
 * A hard limit on open file descriptors. When it is reached, requests wait in order while the least recently used
 * descriptors are closed. Closing one waits only for disk operations that have started, so there is no deadlock.
 */
import { Deque } from '../../base/deque.ts'

/** The share of descriptors that may be closing at once. The rest stay open long enough to be used. */
const EVICTING_SHARE = 1 / 4

export interface Evictable {
  /** The value of `tick` at its last use. */
  readonly lastUse: number
  /** Closes the descriptor and releases it to the budget. Never rejects. */
  evict(): Promise<void>
}

export class DescriptorBudget {
  /** Holders add themselves once their descriptor is open, and remove themselves when they start to close it. */
  readonly evictable = new Set<Evictable>()
  readonly #countMax: number
  readonly #waiting = new Deque<() => void>()
  #count = 0
  #evictingCount = 0
  #ticks = 0

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  tick(): number {
    return ++this.#ticks
  }

  async acquire(): Promise<void> {
    if (this.#count < this.#countMax) {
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
    while (this.#evictingCount < Math.min(this.#waiting.count, this.#countMax * EVICTING_SHARE)) {
      let oldest: Evictable | null = null
      for (const holder of this.evictable)
        if (oldest === null || holder.lastUse < oldest.lastUse) oldest = holder
      if (oldest === null) return
      this.#evictingCount++
      void oldest.evict().then(() => {
        this.#evictingCount--
        this.evictForWaiters()
      })
    }
  }
}
