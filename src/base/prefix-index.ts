/** Finds the values whose prefix matches a key, with one lookup for each prefix length in use. */
export class PrefixIndex<T> {
  /** The values by prefix length, and then by prefix. No map or set is empty. */
  readonly #byLength = new Map<number, Map<string, Set<T>>>()

  add(prefix: string, value: T): void {
    const prefixes = this.#byLength.get(prefix.length) ?? new Map<string, Set<T>>()
    this.#byLength.set(prefix.length, prefixes.set(prefix, (prefixes.get(prefix) ?? new Set<T>()).add(value)))
  }

  delete(prefix: string, value: T): void {
    const prefixes = this.#byLength.get(prefix.length)
    const values = prefixes?.get(prefix)
    values?.delete(value)
    if (values?.size === 0) prefixes!.delete(prefix)
    if (prefixes?.size === 0) this.#byLength.delete(prefix.length)
  }

  /** The number of lookups that `matching` takes. */
  get lengthCount(): number {
    return this.#byLength.size
  }

  matching(key: string): T[] {
    const found: T[] = []
    for (const [length, prefixes] of this.#byLength) {
      const values = length <= key.length ? prefixes.get(key.slice(0, length)) : undefined
      if (values !== undefined) for (const value of values) found.push(value)
    }
    return found
  }
}
