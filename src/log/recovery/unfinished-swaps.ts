/** Finds and completes segment swaps that a crash interrupted. `cleanup/segment-swap.ts` numbers the steps. */
import type { FileSystem } from '../../env/index.ts'
import { lastOffsetAt } from '../../records/batch-header.ts'
import { scanBatches } from '../segment/batch-scan.ts'
import {
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetFileName,
  parseOffsetFileName,
  SWAP_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../fs/file-names.ts'
import { LogError } from '../log-error.ts'

/** An interrupted segment swap whose new segment has already been renamed to `.swap` (step 2 in `cleanup/segment-swap.ts`). */
export interface UnfinishedSwap {
  readonly baseOffset: number
  /** The end offset of the new segment. Old segments that begin below this offset must be removed. */
  readonly endOffset: number
  /** Name of the swap file. */
  readonly name: string
}

/**
 * Lists the interrupted swaps. Reads only.
 *
 * @throws {LogError} `LOG_CORRUPT` if a swap file is invalid. It cannot be torn, because it was synced before its
 *   rename.
 */
export async function findUnfinishedSwaps(files: FileSystem, directory: string): Promise<UnfinishedSwap[]> {
  const swaps: UnfinishedSwap[] = []
  for (const name of await files.list(directory)) {
    if (!name.endsWith(LOG_SUFFIX + SWAP_SUFFIX)) continue
    const parsed = parseOffsetFileName(name.slice(0, -SWAP_SUFFIX.length))
    if (parsed === null) continue
    const file = await files.open(`${directory}/${name}`, 'read')
    try {
      let endOffset = parsed.offset
      const range = { startPosition: 0, endPosition: await file.size(), verifies: true }
      const { position, fault } = await scanBatches(file, range, (bytes, at) => {
        endOffset = lastOffsetAt(bytes, at) + 1
        return true
      })
      if (fault !== null) {
        const where = `${directory}/${name} position ${position}`
        throw new LogError('LOG_CORRUPT', `Cannot open the log ${directory}: ${where}: ${fault}`)
      }
      swaps.push({ baseOffset: parsed.offset, endOffset, name })
    } finally {
      await file.close()
    }
  }
  return swaps
}

/**
 * Completes each interrupted segment swap (steps 3 and 4 in `cleanup/segment-swap.ts`). Call it before listing the segments.
 * @throws As `findUnfinishedSwaps`.
 */
export async function finishSwaps(files: FileSystem, directory: string): Promise<void> {
  const swaps = await findUnfinishedSwaps(files, directory)
  for (const { baseOffset, endOffset, name } of swaps) {
    const obsolete = (await files.list(directory)).filter((other) => {
      const parsed = parseOffsetFileName(other)
      if (parsed === null) return false
      const isIndex = [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX].includes(
        parsed.suffix,
      )
      if (parsed.offset === baseOffset) return isIndex
      return (
        parsed.offset > baseOffset && parsed.offset < endOffset && (isIndex || parsed.suffix === LOG_SUFFIX)
      )
    })
    for (const other of obsolete.reverse()) await files.remove(`${directory}/${other}`)
    await files.syncDirectory(directory)
    await files.rename(`${directory}/${name}`, `${directory}/${offsetFileName(baseOffset, LOG_SUFFIX)}`)
    await files.syncDirectory(directory)
  }
}
