/** A set of strings in ascending order. It is split into chunks, so that an insertion moves few elements. */

const CHUNK_LENGTH_MAX = 512

export class SortedKeys {
  /** Invariant: no chunk is empty, and the chunks' concatenation is sorted. */
  readonly #chunks: string[][] = []

  /** @param key - Must not be in the set. */
  add(key: string): void {
    const index = Math.min(this.#chunkOf(key), this.#chunks.length - 1)
    const chunk = this.#chunks[index]
    if (chunk === undefined) {
      this.#chunks.push([key])
      return
    }
    chunk.splice(indexIn(chunk, key), 0, key)
    if (chunk.length > CHUNK_LENGTH_MAX) this.#chunks.splice(index + 1, 0, chunk.splice(CHUNK_LENGTH_MAX / 2))
  }

  /** @param key - Must be in the set. */
  delete(key: string): void {
    const index = this.#chunkOf(key)
    const chunk = this.#chunks[index]!
    chunk.splice(indexIn(chunk, key), 1)
    if (chunk.length === 0) this.#chunks.splice(index, 1)
  }

  /** The keys from `first` on. The set must not change meanwhile. */
  *from(first: string): IterableIterator<string> {
    for (let index = this.#chunkOf(first); index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index]!
      for (let at = indexIn(chunk, first); at < chunk.length; at++) yield chunk[at]!
    }
  }

  /** The first chunk that does not end below `key`. */
  #chunkOf(key: string): number {
    return search(this.#chunks.length, (index) => this.#chunks[index]!.at(-1)! < key)
  }
}

function indexIn(chunk: readonly string[], key: string): number {
  return search(chunk.length, (index) => chunk[index]! < key)
}

/** The first index for which `isBelow` is false. */
function search(length: number, isBelow: (index: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBelow(middle)) low = middle + 1
    else high = middle
  }
  return low
}
