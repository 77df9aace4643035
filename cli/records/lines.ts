/**
 * Splits a stream of bytes into lines. Bytes are never decoded, so a line may contain any byte except a line feed, including
 * carriage returns. Empty lines count as lines, and so do any bytes after the last line feed. Data plane: a line is a view of the
 * chunk it came in, copied only when it spans chunks.
 */

const LINE_FEED = 10

/**
 * The longest line, in bytes. By default no broker accepts a larger request. It also limits the memory used
 * for a file without line feeds.
 */
export const LINE_BYTES_MAX = 100 * 1024 * 1024

export class LineSplitter {
  /** The chunks of the current, incomplete line. */
  #pending: Uint8Array[] = []
  #pendingBytes = 0

  /**
   * @param chunk - Must not be modified afterwards, because the lines are views of it.
   * @returns The lines that end in this chunk, or `too-long` if a line exceeds `LINE_BYTES_MAX`.
   */
  push(chunk: Uint8Array): Uint8Array[] | 'too-long' {
    const lines: Uint8Array[] = []
    let start = 0
    for (let end = chunk.indexOf(LINE_FEED); end >= 0; end = chunk.indexOf(LINE_FEED, start)) {
      lines.push(this.#take(chunk.subarray(start, end)))
      start = end + 1
    }
    if (start < chunk.length) {
      this.#pending.push(chunk.subarray(start))
      this.#pendingBytes += chunk.length - start
    }
    return this.#pendingBytes > LINE_BYTES_MAX ? 'too-long' : lines
  }

  /** The last line, when the stream did not end in a line feed. */
  end(): Uint8Array | null {
    return this.#pendingBytes === 0 ? null : this.#take(new Uint8Array(0))
  }

  #take(tail: Uint8Array): Uint8Array {
    if (this.#pendingBytes === 0) return tail
    const line = new Uint8Array(this.#pendingBytes + tail.length)
    let position = 0
    for (const piece of this.#pending) {
      line.set(piece, position)
      position += piece.length
    }
    line.set(tail, position)
    this.#pending = []
    this.#pendingBytes = 0
    return line
  }
}

/** The index of the first `separator` in `line`, or -1. */
export function findBytes(line: Uint8Array, separator: Uint8Array): number {
  const first = separator[0]!
  for (let at = line.indexOf(first); at >= 0; at = line.indexOf(first, at + 1)) {
    if (at + separator.length > line.length) return -1
    if (separator.every((byte, index) => line[at + index] === byte)) return at
  }
  return -1
}
