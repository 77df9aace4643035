/**
 * A set in insertion order that usually has no element or one. V8 reallocates a `Set` whenever it becomes empty, which costs about
 * 1,000 instructions; here the first element has a field of its own. Data plane.
 *
 * The `Set` for further elements is replaced from time to time. When V8 reallocates a `Set`, the old hash table keeps its
 * elements and links to the new table. Once one table of that chain is in the garbage collector's old generation, the chain keeps
 * every later element, and the request that it refers to, until a full collection. Replacing the `Set` ends the chain.
 */
export class SmallSet<T extends object> {
  /** The oldest element of the set, or null if the set is empty or that element has been deleted. It is never also in `#rest`. */
  #first: T | null = null
  #rest: Set<T> | null = null
  /** The number of deletions since `#rest` was created. */
  #deletions = 0

  get size(): number {
    return (this.#first === null ? 0 : 1) + (this.#rest?.size ?? 0)
  }

  add(value: T): void {
    if (this.size === 0) this.#first = value
    else if (value !== this.#first) (this.#rest ??= new Set()).add(value)
  }

  delete(value: T): void {
    if (value === this.#first) this.#first = null
    else if (this.#rest?.delete(value) === true && ++this.#deletions > this.#rest.size) {
      this.#rest = this.#rest.size === 0 ? null : new Set(this.#rest)
      this.#deletions = 0
    }
  }

  clear(): void {
    this.#first = null
    this.#rest = null
    this.#deletions = 0
  }

  /** A copy of the elements, oldest first. */
  toArray(): T[] {
    const first = this.#first
    if (this.#rest === null || this.#rest.size === 0) return first === null ? [] : [first]
    const values = [...this.#rest]
    if (first !== null) values.unshift(first)
    return values
  }
}
