/**
 * Keeps V8 from running full collections in a counted process. While one marks, every write barrier costs more, and afterwards
 * short-lived closures have lost their optimized code. Both would be charged to whichever function happens to run.
 *
 * V8 starts one whenever array buffers have grown by 64 MiB, which no flag changes, and simulated disks are array buffers. So the
 * process starts with buffers that it never touches, and frees them faster than the disks grow.
 */
import { MessageChannel } from 'node:worker_threads'

const BLOCK_BYTES = 64 * 2 ** 20
/** These add about 10 MiB. */
const RECORDS_PER_BLOCK = 512

export class Ballast {
  readonly #blocks: ArrayBuffer[]
  readonly #sink = new MessageChannel().port1
  #records = 0

  /** @param records - How many the process will write. */
  constructor(records: number) {
    const length = Math.ceil(records / RECORDS_PER_BLOCK)
    this.#blocks = Array.from({ length }, () => new ArrayBuffer(BLOCK_BYTES))
    this.#sink.close()
    globalThis.gc!()
  }

  /** Call it before writing the records. */
  makeRoom(records: number): void {
    for (this.#records += records; this.#records > 0; this.#records -= RECORDS_PER_BLOCK)
      // A transfer to a closed port frees a buffer without a collection.
      this.#sink.postMessage(null, this.#blocks.splice(-1))
  }
}
