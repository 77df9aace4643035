/**
 * Writes what is queued for event streams: once for each socket and pass, and for a few milliseconds in each turn. Data plane.
 *
 * Invariant: a pass never waits for a socket, so a slow page delays no other.
 */
import { Deque } from '../../base/deque.ts'
import type { Clock } from '../../env/index.ts'
import { nextTurn } from './waits.ts'

const TURN_MS = 4
/** Reading the clock for each socket would cost a hundredth of a write. */
const WRITES_PER_CHECK = 16
/** Over all sockets that do not take more. */
const BLOCKED_BYTES_MAX = 256 * 1024 * 1024
/** Beyond that limit a socket keeps its bytes for this long. Otherwise pages could evict each other before any has read a large record. */
const EVICTION_AGE_MS = 2000

interface Flushable {
  flush(): void
}

interface BlockedStream {
  abort(): void
}

/** A buffer that sockets share, or the size of one socket's copy. */
interface UnsentBuffer {
  readonly length: number
}

export class Outbox {
  blockedBytes = 0
  readonly #clock: Clock
  readonly #onDefect: (error: Error) => void
  readonly #queue = new Deque<Flushable>()
  /** Oldest first. */
  readonly #blocked = new Map<BlockedStream, { readonly sinceMs: number; readonly unsent: UnsentBuffer[] }>()
  readonly #holderCounts = new Map<UnsentBuffer, number>()
  #isRunning = false

  constructor(clock: Clock, onDefect: (error: Error) => void) {
    this.#clock = clock
    this.#onDefect = onDefect
  }

  add(stream: Flushable): void {
    this.#queue.push(stream)
    if (!this.#isRunning) this.#run().catch(this.#onDefect)
  }

  /** Resolves, in a later turn, when all that is queued now has been written. */
  flushed(): Promise<void> {
    return new Promise((flush) => this.add({ flush }))
  }

  block(stream: BlockedStream, unsent: UnsentBuffer): void {
    const entry = this.#blocked.get(stream) ?? { sinceMs: this.#clock.monotonicMs(), unsent: [] }
    this.#blocked.set(stream, entry)
    entry.unsent.push(unsent)
    const holderCount = this.#holderCounts.get(unsent) ?? 0
    this.#holderCounts.set(unsent, holderCount + 1)
    if (holderCount === 0) this.blockedBytes += unsent.length
    if (this.blockedBytes > BLOCKED_BYTES_MAX) this.abortBlocked(EVICTION_AGE_MS)
    if (this.blockedBytes > BLOCKED_BYTES_MAX) stream.abort()
  }

  unblock(stream: BlockedStream): void {
    for (const unsent of this.#blocked.get(stream)?.unsent ?? []) {
      const holderCount = this.#holderCounts.get(unsent)! - 1
      if (holderCount > 0) this.#holderCounts.set(unsent, holderCount)
      else {
        this.#holderCounts.delete(unsent)
        this.blockedBytes -= unsent.length
      }
    }
    this.#blocked.delete(stream)
  }

  abortBlocked(ageMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [stream, { sinceMs }] of this.#blocked) {
      if (nowMs - sinceMs < ageMs) return
      stream.abort()
    }
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#queue.count > 0) {
      await nextTurn(this.#clock)
      this.#writeSome(this.#clock.monotonicMs() + TURN_MS)
    }
    this.#isRunning = false
  }

  #writeSome(untilMs: number): void {
    do for (let left = WRITES_PER_CHECK; left > 0; left--) this.#queue.shift()?.flush()
    while (this.#queue.count > 0 && this.#clock.monotonicMs() < untilMs)
  }
}
