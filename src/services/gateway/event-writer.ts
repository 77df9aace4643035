/**
 * Writes the queued events of all event streams (the clients' HTTP responses) to their sockets. Everything
 * that one stream has queued goes out in one write. Writing takes at most a few milliseconds in each turn of
 * the event loop. Hot path.
 *
 * Invariant: the writer never waits for a socket, so a slow client does not delay other clients.
 */
import { Deque } from '../../base/deque.ts'
import type { Clock } from '../../env/index.ts'
import { nextTurn } from './waits.ts'

const TURN_MS = 4
/**
 * The number of socket writes between two readings of the clock. Reading the clock for every write would make
 * each write 1 % more expensive.
 */
const WRITES_PER_CHECK = 16
/**
 * The limit on the unsent bytes of all blocked sockets together. A socket is blocked while its send buffer is
 * full.
 */
const BLOCKED_BYTES_MAX = 256 * 1024 * 1024
/**
 * How long a stream must have been blocked before it can be aborted to make room for another stream. When a newly
 * blocked stream pushes the total over `BLOCKED_BYTES_MAX`:
 * 1. All streams that have been blocked for at least this long are aborted.
 * 2. If the total is still too high, the newly blocked stream is aborted.
 *
 * The minimum age gives clients time to read. Without it, each newly blocked stream could evict an older one, and no
 * client would ever finish reading a large record.
 */
const EVICTION_AGE_MS = 2000

interface Flushable {
  flush(): void
}

interface BlockedStream {
  abort(): void
}

/**
 * Bytes that a blocked socket has not sent yet. They count towards `BLOCKED_BYTES_MAX` once for each distinct object.
 * If several sockets hold the same buffer, their streams all pass that buffer to `block`, so it counts once. If a
 * socket holds its own copy, its stream passes a new `{ length }` object, so the copy counts separately.
 */
interface UnsentBuffer {
  readonly length: number
}

export class EventWriter {
  blockedBytes = 0
  readonly #clock: Clock
  readonly #onDefect: (error: Error) => void
  readonly #queue = new Deque<Flushable>()
  /** The streams whose socket is blocked, in the order in which they became blocked. */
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

  /**
   * Resolves in a later turn of the event loop, when everything that is queued now has been written to the
   * sockets.
   */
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
