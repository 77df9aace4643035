/**
 * Stores an upper bound on the offset of each key's last record in one partition, in a fixed amount of memory (KAFKA-2260).
 *
 * A key's hash picks a bucket of four entries, and a new key replaces the oldest entry. The offsets in entries only increase, so
 * a key without an entry has no record above the oldest entry of its bucket. A collision or an eviction can raise a bound; only
 * `extendTo` lowers one.
 */

const WAYS = 4
/** The length of a bucket in the array. Each entry takes two elements: a hash and an offset. */
const BUCKET_LENGTH = 2 * WAYS
const BUCKET_BYTES = BUCKET_LENGTH * Float64Array.BYTES_PER_ELEMENT
const FIRST_BUCKETS = 32
/** The hash value of an entry that holds no key, only an offset bound. */
const UNUSED = -1

export class KeyOffsets {
  #entries: Float64Array
  #evictionCount = 0
  #startOffset: number

  constructor(startOffset: number) {
    this.#startOffset = startOffset
    this.#entries = new Float64Array(FIRST_BUCKETS * BUCKET_LENGTH)
    for (let at = 0; at < this.#entries.length; at += 2) this.#put(at, UNUSED, startOffset - 1)
  }

  /** The offset at which the table's knowledge begins. Any key may have records below it. */
  get startOffset(): number {
    return this.#startOffset
  }

  get sizeBytes(): number {
    return this.#entries.byteLength
  }

  /** Whether the table has evicted more than one key per 32 buckets since it last grew. */
  get isCrowded(): boolean {
    return this.#evictionCount * 32 * BUCKET_BYTES > this.sizeBytes
  }

  /**
   * Whether adding the key would take the last unused entry of its hash bucket. That would raise the offset that the table
   * assumes for keys without an entry, and so cause false conflicts.
   */
  wouldFill(hash: number): boolean {
    const bucket = this.#bucketOf(hash)
    let unusedCount = 0
    for (let at = bucket; at < bucket + BUCKET_LENGTH; at += 2) {
      if (this.#entries[at] === hash) return false
      if (this.#entries[at] === UNUSED) unusedCount++
    }
    return unusedCount < 2
  }

  /** Returns an offset that no record with this key exceeds. */
  boundOf(hash: number): number {
    return this.#entries[this.#find(hash) + 1]!
  }

  /** Whether the key has its own entry, so that `boundOf` returns the offset of one of its records and not just an upper bound. */
  has(hash: number): boolean {
    return this.#entries[this.#find(hash)] === hash
  }

  add(hash: number, offset: number): void {
    const at = this.#find(hash)
    if (this.#entries[at + 1]! >= offset) return
    if (this.#entries[at] !== hash && this.#entries[at] !== UNUSED) this.#evictionCount++
    this.#put(at, hash, offset)
  }

  /** Lowers the table's start offset. The bounds are wrong until the caller has added every record from the new start to the old one. */
  extendTo(startOffset: number): void {
    // Entries with an offset below the old start offset are unused placeholders, so move them down to the new start. A bucket
    // that has evicted a key has no such entries.
    for (let at = 0; at < this.#entries.length; at += 2)
      if (this.#entries[at + 1]! < this.#startOffset) this.#put(at, UNUSED, startOffset - 1)
    this.#startOffset = startOffset
  }

  /**
   * Doubles the number of hash buckets. Each bucket splits in two, and both halves keep its oldest offset, so `boundOf` returns
   * the same for every key.
   */
  grow(): void {
    const old = this.#entries
    this.#entries = new Float64Array(2 * old.length)
    this.#evictionCount = 0
    for (let bucket = 0; bucket < this.#entries.length; bucket += BUCKET_LENGTH) {
      const from = bucket % old.length
      let oldest = Infinity
      for (let way = 0; way < BUCKET_LENGTH; way += 2) oldest = Math.min(oldest, old[from + way + 1]!)
      for (let way = 0; way < BUCKET_LENGTH; way += 2) {
        const hash = old[from + way]!
        if (hash !== UNUSED && this.#bucketOf(hash) === bucket)
          this.#put(bucket + way, hash, old[from + way + 1]!)
        else this.#put(bucket + way, UNUSED, oldest)
      }
    }
  }

  /**
   * Returns the position of the key's entry, or else of the oldest entry in its bucket. Among equally old entries, an unused one
   * is preferred.
   */
  #find(hash: number): number {
    const entries = this.#entries
    const bucket = this.#bucketOf(hash)
    let oldest = bucket
    for (let at = bucket; at < bucket + BUCKET_LENGTH; at += 2) {
      if (entries[at] === hash) return at
      const age = entries[oldest + 1]! - entries[at + 1]!
      if (age > 0 || (age === 0 && entries[at] === UNUSED)) oldest = at
    }
    return oldest
  }

  #bucketOf(hash: number): number {
    return (hash & (this.#entries.length / BUCKET_LENGTH - 1)) * BUCKET_LENGTH
  }

  #put(at: number, hash: number, offset: number): void {
    this.#entries[at] = hash
    this.#entries[at + 1] = offset
  }
}
