/** A map that forgets its oldest entries, half of its budget at a time. */

/** The estimated heap size of an entry, excluding its key. */
const ENTRY_BYTES = 100

export class RecentMap<V> {
  readonly #bytesMax: number
  #newer = new Map<string, V>()
  #older = new Map<string, V>()
  #newerBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get(key: string): V | undefined {
    return this.#newer.get(key) ?? this.#older.get(key)
  }

  set(key: string, value: V): void {
    if (this.#newerBytes >= this.#bytesMax / 2) {
      this.#older = this.#newer
      this.#newer = new Map()
      this.#newerBytes = 0
    }
    if (!this.#newer.has(key)) this.#newerBytes += ENTRY_BYTES + key.length
    this.#newer.set(key, value)
  }

  clear(): void {
    this.#newer.clear()
    this.#older.clear()
    this.#newerBytes = 0
  }
}
