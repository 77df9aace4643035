/** Lists the batches of one segment file, for `millrace dump` and `verify`. Needs no lock and no other file. */
import type { FileSystem } from '../../env/index.ts'
import { batchSizeAt, readBatchHeader, type BatchHeader } from '../../records/batch-header.ts'
import { SET_ASIDE_SUFFIX } from '../fs/file-names.ts'
import { scanBatches } from '../segment/batch-scan.ts'
import { findNextBatch } from '../segment/batch-search.ts'
import { type MarkerOutcome, readMarkerAt } from '../../records/control-batch.ts'

export type DumpedBatch =
  | {
      readonly kind: 'batch'
      readonly position: number
      readonly header: BatchHeader
      readonly bytes: Uint8Array
      /** Present if the batch ends a transaction. */
      readonly marker?: MarkerOutcome
    }
  /** Invalid bytes. In a segment this is the last item. */
  | { readonly kind: 'fault'; readonly position: number; readonly fault: string }

/** Batches decoded per step, so that a long file is never held in memory. */
const STEP_BATCHES = 64

/**
 * Yields each batch of `path` in order, CRC checked, and then the fault that ended the walk, if any.
 *
 * @param skipsFaults - Continue at the next valid batch after each fault. Default: only in a set-aside file.
 * @throws {FileError} As the port does.
 */
export async function* dumpSegment(
  files: FileSystem,
  path: string,
  skipsFaults = path.endsWith(SET_ASIDE_SUFFIX),
): AsyncGenerator<DumpedBatch> {
  const file = await files.open(path, 'read')
  try {
    const endPosition = await file.size()
    let startPosition = 0
    while (startPosition < endPosition) {
      const found: DumpedBatch[] = []
      const { position, fault } = await scanBatches(
        file,
        { startPosition, endPosition, verifies: true },
        (bytes, at, where) => {
          if (found.length === STEP_BATCHES) return false
          const size = batchSizeAt(bytes, at)
          const marker = readMarkerAt(bytes, at)
          found.push({
            kind: 'batch',
            position: where,
            header: readBatchHeader(bytes, at),
            bytes: bytes.slice(at, at + size),
            ...(marker === null ? {} : { marker }),
          })
          return true
        },
      )
      yield* found
      startPosition = position
      if (fault === null) continue
      yield { kind: 'fault', position, fault }
      if (!skipsFaults) return
      startPosition = (await findNextBatch(file, position + 1, endPosition, 0)) ?? endPosition
    }
  } finally {
    await file.close()
  }
}
