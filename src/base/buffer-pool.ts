/**
 * Reuses the buffers of a broker's data path: received messages, the tail cache and file reads. That saves an allocation, its page
 * faults and, because such buffers outlive the young generation, a full garbage collection for every 64 MB.
 *
 * The pool owns each buffer, and counts its holders. A view of the buffer is enough to hold or release it, and both do nothing for
 * bytes that are not from a pool.
 *
 *   take ─► held once ─► hold, release, … ─► the last release ─► free ─► take
 *                └─ keep ─► never reused: for bytes that go to code that does not release them
 *
 * Invariants:
 * - A holder releases a buffer only when it is certain that its own use has ended. When in doubt, as after a failed write or a
 *   closed connection, it does not: a buffer that is never released is simply garbage collected.
 * - A buffer has arbitrary content when it is taken. Its holder exposes only the part that it has written.
 * - The length of a buffer depends only on the requested size, so a simulation does not depend on what is free.
 *
 * Data plane.
 */
import { broken } from './assert.ts'

/**
 * The most bytes of free buffers to keep; further ones are left to the garbage collector. It covers the requests and fetches in
 * flight on a busy broker.
 */
const FREE_BYTES_MAX = 32 * 2 ** 20
/**
 * The unit of buffer lengths, which are 1, 2, 3, 4, 6, 8, 12, … units. The 4 bytes above 256 leave space for a header next to a
 * payload whose size is a power of two.
 */
const UNIT_BYTES = 260
/** The largest pooled buffer. A larger one is rare, and is allocated with its exact length. */
const POOLED_BYTES_MAX = 2 ** 15 * UNIT_BYTES
/** The smallest file read that uses a pooled buffer. For a smaller one, an allocation is cheap. */
const LEASED_BYTES_MIN = 2 ** 16
const OVERWRITTEN_BYTE = 0xdb

/**
 * The key of the property that links a buffer to its `Holders`. A `WeakMap` is not used, because a map whose values refer to its
 * keys keeps them until a full garbage collection.
 */
const HOLDERS = Symbol('holders')

/** The reference count of one pooled buffer. @internal */
export class Holders {
  readonly #pool: BufferPool
  readonly bytes: Uint8Array
  count = 0
  isKept = false

  constructor(pool: BufferPool, bytes: Uint8Array) {
    this.#pool = pool
    this.bytes = bytes
    Object.assign(bytes.buffer, { [HOLDERS]: this })
  }

  hold(): this {
    if (this.count++ === 0) broken('A buffer must not be used after its release')
    return this
  }

  release(): void {
    if (this.isKept) return
    if (this.count === 0) broken('A buffer must not be released more often than it was held')
    if (--this.count === 0) this.#pool.put(this.bytes)
  }
}

/** Returns the reference count of the view's buffer, or undefined if that is not from a pool. @internal */
export function holdersOf(view: Uint8Array): Holders | undefined {
  return (view.buffer as { [HOLDERS]?: Holders })[HOLDERS]
}

/** Exempts the buffer of `view` from reuse. Call it while the buffer is held. @internal */
export function keepBuffer(view: Uint8Array): void {
  const holders = holdersOf(view)
  if (holders !== undefined) holders.hold().isKept = true
}

/** The buffers that one request or response holds. */
export class BufferLease {
  readonly #pool: BufferPool
  #held: Holders[] | null = null

  constructor(pool: BufferPool) {
    this.#pool = pool
  }

  get isEmpty(): boolean {
    return this.#held === null
  }

  /** A buffer of at least `bytes` with arbitrary content, or undefined if the caller should allocate its own. */
  take(bytes: number): Uint8Array | undefined {
    if (bytes < LEASED_BYTES_MIN) return undefined
    const buffer = this.#pool.take(bytes)
    this.adopt(buffer)
    return buffer
  }

  /** Takes over the caller's hold on the buffer of `view`. @internal */
  adopt(view: Uint8Array): void {
    this.#add(holdersOf(view))
  }

  /** @internal */
  hold(holders: Holders): void {
    if (this.#held?.at(-1) !== holders) this.#add(holders.hold())
  }

  /** Releases every buffer held so far. The lease can take more afterwards. */
  release(): void {
    const held = this.#held
    this.#held = null
    if (held !== null) for (const holders of held) holders.release()
  }

  #add(holders: Holders | undefined): void {
    if (holders === undefined) return
    if (this.#held === null) this.#held = [holders]
    else this.#held.push(holders)
  }
}

interface FreeList {
  readonly buffers: Uint8Array[]
  /** The pool's `#takeCount` when a buffer of this length was last taken. */
  lastTake: number
}

const byClock = new WeakMap<object, BufferPool>()

export class BufferPool {
  /** Overwrites each buffer when it becomes free, so that a late use fails. Set in tests and simulations. @internal */
  overwrites = false
  /** The free lists, by buffer length. */
  readonly #free = new Map<number, FreeList>()
  readonly #freeBytesMax: number
  #freeBytes = 0
  #takeCount = 0

  constructor(freeBytesMax = FREE_BYTES_MAX) {
    this.#freeBytesMax = freeBytesMax
  }

  /** The pool of the node that has this clock. @internal */
  static of(clock: object): BufferPool {
    let pool = byClock.get(clock)
    if (pool === undefined) byClock.set(clock, (pool = new BufferPool()))
    return pool
  }

  /** Returns a buffer of between `bytes` and 1.5 times `bytes`, with arbitrary content. The caller holds it, and should release it. */
  take(bytes: number): Uint8Array {
    if (bytes > POOLED_BYTES_MAX) return new Uint8Array(bytes)
    const length = lengthFor(bytes)
    const list = this.#listOf(length)
    list.lastTake = ++this.#takeCount
    const free = list.buffers.pop()
    if (free !== undefined) this.#freeBytes -= length
    const holders = free === undefined ? new Holders(this, new Uint8Array(length)) : holdersOf(free)!
    holders.count = 1
    return holders.bytes
  }

  /** Called by the last release of a buffer. */
  put(buffer: Uint8Array): void {
    if (this.overwrites) buffer.fill(OVERWRITTEN_BYTE)
    this.#listOf(buffer.length).buffers.push(buffer)
    this.#freeBytes += buffer.length
    while (this.#freeBytes > this.#freeBytesMax) this.#dropLeastNeeded()
  }

  #listOf(length: number): FreeList {
    let list = this.#free.get(length)
    if (list === undefined) this.#free.set(length, (list = { buffers: [], lastTake: 0 }))
    return list
  }

  #dropLeastNeeded(): void {
    let oldest: FreeList | undefined
    for (const list of this.#free.values())
      if (list.buffers.length > 0 && list.lastTake < (oldest?.lastTake ?? Infinity)) oldest = list
    this.#freeBytes -= oldest!.buffers.pop()!.length
  }
}

function lengthFor(bytes: number): number {
  const units = Math.ceil(bytes / UNIT_BYTES)
  if (units <= 2) return Math.max(1, units) * UNIT_BYTES
  const step = 1 << (30 - Math.clz32(units - 1))
  return Math.ceil(units / step) * step * UNIT_BYTES
}
