/**
 * The records above a committed offset that `orderByKey` has finished, and their text in a commit's metadata. The partition's next owner
 * skips them. docs/development/formats.md describes the text.
 *
 * Invariants:
 * - A record is skipped only if its topic ID, partition, offset and leader epoch are those of a finished one, and the group's offset is
 *   the one with which the text was written.
 * - What does not fit, or is in doubt, is cut off the end. An older record of a key is thus never repeated while a newer one is skipped.
 */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { epochAt, epochsFrom, type EpochStart } from '../records/leader-epochs.ts'

export interface FinishedRecords {
  /** The offset after the newest finished record. Each lower offset is finished, has no record, or is in `unfinished`. */
  readonly endOffset: number
  /** In ascending order. */
  readonly unfinished: ReadonlySet<number>
  readonly epochs: readonly EpochStart[]
}

interface Place {
  readonly topicId: string
  readonly partition: number
}

/** Each digit has a bit for each of six offsets, which is set if the offset is unfinished. `(n)` stands for n digits without a bit. */
const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
const DIGIT_BITS = 6
/** With these limits, a commit's metadata stays within the 4,096 bytes that brokers allow by default. */
const BITS_LENGTH_MAX = 3_400
const EPOCHS_MAX = 16
const TEXT = /^((?:[\w-]|\(\d{1,15}\))*),((?:\d{1,10}@\d{1,16}\/)+),(\d{1,16})$/

/**
 * Whether the record at `offset` has finished. Returns null if the log has another record there, so that no later offset may be trusted.
 *
 * @param epochs - Those of the fetched records.
 */
export function hasFinished(
  finished: FinishedRecords,
  offset: number,
  epochs: readonly EpochStart[],
): boolean | null {
  if (offset >= finished.endOffset) return null
  const epoch = epochAt(epochs, offset)
  return epoch >= 0 && epoch === epochAt(finished.epochs, offset) ? !finished.unfinished.has(offset) : null
}

/** Returns the text for the finished records from `offset` on, or '' if there are none, or the broker cannot identify them. */
export function encodeFinished(place: Place, offset: number, finished: FinishedRecords | null): string {
  if (finished === null || place.topicId === ZERO_UUID) return ''
  const known = epochsFrom(finished.epochs, offset)
  let endOffset = Math.min(finished.endOffset, known[EPOCHS_MAX]?.offset ?? Infinity)
  if (endOffset <= offset || known.length === 0 || known.some(({ epoch }) => epoch < 0)) return ''
  const digits = new Map<number, number>()
  for (const unfinished of finished.unfinished) {
    if (unfinished < offset || unfinished >= endOffset) continue
    const index = Math.floor((unfinished - offset) / DIGIT_BITS)
    digits.set(index, (digits.get(index) ?? 0) | (1 << ((unfinished - offset) % DIGIT_BITS)))
  }
  let bits = ''
  let nextIndex = 0
  for (const [index, digit] of digits) {
    if (bits.length >= BITS_LENGTH_MAX) {
      endOffset = offset + index * DIGIT_BITS
      break
    }
    const emptyCount = index - nextIndex
    bits += (emptyCount > 3 ? `(${emptyCount})` : DIGITS[0]!.repeat(emptyCount)) + DIGITS[digit]!
    nextIndex = index + 1
  }
  const epochs = known.flatMap((one) => (one.offset < endOffset ? `${one.epoch}@${one.offset}/` : []))
  return `${prefixOf(place, offset)}${bits},${epochs.join('')},${endOffset}`
}

/** Returns null unless `text` was written for this partition and committed offset. */
export function decodeFinished(place: Place, offset: number, text: string): FinishedRecords | null {
  const prefix = prefixOf(place, offset)
  const match = text.startsWith(prefix) ? TEXT.exec(text.slice(prefix.length)) : null
  if (match === null) return null
  const unfinished = new Set<number>()
  let next = offset
  for (const [digit, emptyCount] of match[1]!.matchAll(/\((\d+)\)|./g)) {
    const value = emptyCount === undefined ? DIGITS.indexOf(digit) : 0
    for (let bit = 0; bit < DIGIT_BITS; bit++) if ((value >> bit) & 1) unfinished.add(next + bit)
    next += Number(emptyCount ?? 1) * DIGIT_BITS
  }
  const epochs = Array.from(match[2]!.matchAll(/(\d+)@(\d+)/g), ([, epoch, start]) => ({
    epoch: Number(epoch),
    offset: Number(start),
  }))
  return { endOffset: Number(match[3]), unfinished, epochs }
}

function prefixOf({ topicId, partition }: Place, offset: number): string {
  return `${topicId},${partition},${offset},`
}
