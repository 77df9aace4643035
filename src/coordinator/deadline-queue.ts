/**
 * Tracks the deadlines of many group members with one timer. A heartbeat only stores the new deadline. The heap is reordered when
 * the old deadline expires, and the timer is reset only when a new deadline is earlier than all others.
 *
 * Costs: O(1) to postpone a deadline; O(log n) to add, advance or drop one.
 *
 * Invariants:
 * - A key has at most one node, so the queue is never larger than the set of keys, whatever clients do.
 * - `heapMs <= atMs` for every node, and the heap is ordered by `heapMs`, so no deadline fires late.
 * - A node is at `heap[node.index]`.
 */
import type { Cancel, Clock } from '../env/index.ts'

interface Node {
  readonly key: string
  /** The deadline, monotonic ms. */
  atMs: number
  /** The deadline by which the heap is ordered. It is earlier than `atMs` after the deadline was postponed. */
  heapMs: number
  index: number
}

export class DeadlineQueue {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly #onDue: (key: string) => void
  readonly #nodes = new Map<string, Node>()
  readonly #heap: Node[] = []
  #timer: { readonly atMs: number; readonly cancel: Cancel } | null = null

  /** @param onDue - Called with each key whose deadline has passed, after the key has left the queue. It may set and drop keys. */
  constructor(clock: Pick<Clock, 'monotonicMs' | 'after'>, onDue: (key: string) => void) {
    this.#clock = clock
    this.#onDue = onDue
  }

  get size(): number {
    return this.#heap.length
  }

  /** Sets the deadline of `key` to `delayMs` from now, in place of the one it had. */
  set(key: string, delayMs: number): void {
    const atMs = this.#clock.monotonicMs() + delayMs
    let node = this.#nodes.get(key)
    if (node === undefined) {
      node = { key, atMs, heapMs: atMs, index: this.#heap.length }
      this.#nodes.set(key, node)
      this.#heap.push(node)
    } else {
      node.atMs = atMs
      if (atMs >= node.heapMs) return
      node.heapMs = atMs
    }
    this.#rise(node)
    this.#arm()
  }

  /** Drops the deadline of `key`, if it has one. */
  drop(key: string): void {
    const node = this.#nodes.get(key)
    if (node === undefined) return
    this.#nodes.delete(key)
    const last = this.#heap.pop()!
    if (last === node) return
    this.#place(last, node.index)
    this.#rise(last)
    this.#sink(last)
  }

  /** Drops all deadlines and the timer. */
  clear(): void {
    this.#nodes.clear()
    this.#heap.length = 0
    this.#timer?.cancel()
    this.#timer = null
  }

  /** Ensures that the timer fires no later than the first deadline. If it fires earlier, it is simply set again. */
  #arm(): void {
    const first = this.#heap[0]
    if (first === undefined) return
    if (this.#timer !== null) {
      if (this.#timer.atMs <= first.heapMs) return
      this.#timer.cancel()
    }
    const delayMs = Math.max(0, first.heapMs - this.#clock.monotonicMs())
    this.#timer = { atMs: first.heapMs, cancel: this.#clock.after(delayMs, () => this.#fire()) }
  }

  #fire(): void {
    this.#timer = null
    const nowMs = this.#clock.monotonicMs()
    for (let first = this.#heap[0]; first !== undefined && first.heapMs <= nowMs; first = this.#heap[0]) {
      if (first.atMs > first.heapMs) {
        first.heapMs = first.atMs
        this.#sink(first)
        continue
      }
      this.drop(first.key)
      this.#onDue(first.key)
    }
    this.#arm()
  }

  #rise(node: Node): void {
    while (node.index > 0) {
      const parent = this.#heap[(node.index - 1) >> 1]!
      if (parent.heapMs <= node.heapMs) return
      this.#swap(parent, node)
    }
  }

  #sink(node: Node): void {
    for (;;) {
      const left = this.#heap[2 * node.index + 1]
      const right = this.#heap[2 * node.index + 2]
      if (left === undefined) return
      const child = right !== undefined && right.heapMs < left.heapMs ? right : left
      if (child.heapMs >= node.heapMs) return
      this.#swap(node, child)
    }
  }

  #swap(upper: Node, lower: Node): void {
    const { index } = upper
    this.#place(upper, lower.index)
    this.#place(lower, index)
  }

  #place(node: Node, index: number): void {
    node.index = index
    this.#heap[index] = node
  }
}
