/**
 * A `WeakMap` whose entries can be listed, in the order of their insertion. This is the only place where code can observe the garbage
 * collector. To keep simulations deterministic, no behaviour may depend on whether an unreferenced key is still listed.
 */
export class IterableWeakMap<K extends object, V> {
  readonly #entries = new WeakMap<K, { readonly reference: WeakRef<K>; readonly value: V }>()
  readonly #references = new Set<WeakRef<K>>()
  /** The size of `#references` at which the references to collected keys are next removed. */
  #sweepAtCount = SWEEP_COUNT_MIN

  /** @internal */
  get(key: K): V | undefined {
    return this.#entries.get(key)?.value
  }

  set(key: K, value: V): void {
    const reference = this.#entries.get(key)?.reference ?? new WeakRef(key)
    this.#entries.set(key, { reference, value })
    this.#references.add(reference)
    if (this.#references.size < this.#sweepAtCount) return
    for (const each of this.#references) if (each.deref() === undefined) this.#references.delete(each)
    this.#sweepAtCount = Math.max(SWEEP_COUNT_MIN, 2 * this.#references.size)
  }

  delete(key: K): void {
    const entry = this.#entries.get(key)
    if (entry !== undefined) this.#references.delete(entry.reference)
    this.#entries.delete(key)
  }

  *[Symbol.iterator](): IterableIterator<[K, V]> {
    for (const reference of this.#references) {
      const key = reference.deref()
      if (key !== undefined) yield [key, this.#entries.get(key)!.value]
    }
  }
}

/** The fewest weak references at which those to garbage-collected keys are removed. For fewer, the scan is not worthwhile. */
const SWEEP_COUNT_MIN = 64
