/**
 * Decodes many blocks of gzip or zstd with one engine of `node:zlib`, into one buffer.
 *
 * Node's synchronous functions create an engine for each call. That costs more than decoding a small batch, and only a full garbage
 * collection frees the engine and its output. No public function reuses an engine, so this calls its handle.
 *
 * Invariant: an engine that did not read a block to its end without an error is never used again. The caller then falls back to
 * the public function, which reports the fault if there is one.
 *
 * @see docs/development/decisions/0002-compression-libraries.md
 */

/** The internal members of a `node:zlib` stream. Other runtimes may lack them. */
export interface Engine {
  readonly _handle?: {
    onerror: () => void
    writeSync?(
      flush: number,
      input: Uint8Array,
      inputStart: number,
      inputBytes: number,
      output: Uint8Array,
      outputStart: number,
      outputBytes: number,
    ): void
  } | null
  /** The unused output bytes and the unread input bytes after the last call. */
  readonly _writeState?: Uint32Array
  /** The mode of a stream's last write, in which incomplete input is an error. */
  readonly _finishFlushFlag?: number
  reset?(): void
  destroy(): void
}

/** The largest decompressed block that the shared buffer holds. It covers the default batch size limit. */
export const REUSED_BYTES_MAX = 2 ** 20

/** The output buffer that all decoders of this thread share. It has one extra byte, to detect a block that exceeds the limit. */
let output: Uint8Array | null = null

export class ReusedDecoder {
  readonly #create: () => Engine
  readonly #needsReset: boolean
  #engine: Engine | null = null
  #hasFailed = false
  #isSupported = !('bun' in process.versions || 'deno' in process.versions)

  /** @param needsReset - Whether an engine accepts nothing more after the end of a block. */
  constructor(create: () => Engine, needsReset: boolean) {
    this.#create = create
    this.#needsReset = needsReset
  }

  /** @returns The content, borrowed until the next call of any decoder. Null if it is too large, or anything is unusual. */
  tryDecode(block: Uint8Array, sizeMax: number): Uint8Array | null {
    const engine = (this.#engine ??= this.#open())
    if (engine === null) return null
    output ??= new Uint8Array(REUSED_BYTES_MAX + 1)
    const room = Math.max(0, Math.min(sizeMax, REUSED_BYTES_MAX)) + 1
    engine._handle!.writeSync!(engine._finishFlushFlag!, block, 0, block.length, output, 0, room)
    const left = engine._writeState!
    if (this.#hasFailed || left[0] === 0 || left[1] !== 0) {
      this.#engine = null
      engine.destroy()
      return null
    }
    const content = output.subarray(0, room - left[0]!)
    if (this.#needsReset) engine.reset!()
    return content
  }

  #open(): Engine | null {
    if (!this.#isSupported) return null
    const engine = this.#create()
    if (engine._handle?.writeSync === undefined || !engine._writeState || !engine._finishFlushFlag) {
      this.#isSupported = false
      engine.destroy()
      return null
    }
    this.#hasFailed = false
    engine._handle.onerror = () => (this.#hasFailed = true)
    return engine
  }
}
