/**
 * Kafka's text checkpoints: a version, a count, that many lines, and a checksum, which Kafka's have not.
 *
 *   1                     version
 *   2                     lines that follow
 *   orders 0 1700         offsets: topic partition offset          leader-epoch-checkpoint: epoch startOffset
 *   orders 1 12
 *   crc32c 0c450fc3       of all bytes before this line
 *
 * Lines end with LF; numbers are decimal. Written atomically, so never torn; but a flipped bit makes one number of another, and an
 * epoch that begins too early has replicas cut what is committed. Version 0, Kafka's and our first, has no checksum.
 * A file that is not sound to the last line counts as missing: all of these are caches or lower bounds of what the
 * log itself says (docs/development/faults.md D5, D6). Control plane.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { isSafeTopicName } from './file-names.ts'

const VERSION = '1'
const VERSION_WITHOUT_CHECKSUM = '0'
const LF = 10
const LINES_MAX = 10_000_000

/** An offset for each topic and partition; the key is `partitionKey`. */
export type OffsetCheckpoint = ReadonlyMap<string, number>

/** Key of a partition in maps: the name of its directory. A topic's name may hold `-`, a number not, so it is unique. */
export function partitionKey(topic: string, partition: number): string {
  return `${topic}-${partition}`
}

export function formatOffsetCheckpoint(
  entries: Iterable<{ readonly topic: string; readonly partition: number; readonly offset: number }>,
): Uint8Array {
  return formatLines([...entries].map(({ topic, partition, offset }) => `${topic} ${partition} ${offset}`))
}

/** @returns Null for a text that is not exactly a checkpoint. */
export function parseOffsetCheckpoint(content: Uint8Array): OffsetCheckpoint | null {
  const lines = parseLines(content)
  if (lines === null) return null
  const offsets = new Map<string, number>()
  for (const line of lines) {
    const [topic, partition, offset, ...rest] = line.split(' ')
    const partitionNumber = parseCount(partition)
    const offsetNumber = parseCount(offset)
    if (topic === undefined || !isSafeTopicName(topic)) return null
    if (partitionNumber === null || offsetNumber === null || rest.length > 0) return null
    offsets.set(partitionKey(topic, partitionNumber), offsetNumber)
  }
  return offsets
}

export interface EpochEntry {
  readonly epoch: number
  /** First offset of the epoch; where its leader began, even if it appended nothing. */
  readonly startOffset: number
}

export function formatEpochCheckpoint(entries: readonly EpochEntry[]): Uint8Array {
  return formatLines(entries.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`))
}

/** @returns Null for a text that is not exactly a checkpoint with epochs that rise and offsets that do not fall. */
export function parseEpochCheckpoint(content: Uint8Array): EpochEntry[] | null {
  const lines = parseLines(content)
  if (lines === null) return null
  const entries: EpochEntry[] = []
  for (const line of lines) {
    const [epochText, startText, ...rest] = line.split(' ')
    const epoch = parseCount(epochText)
    const startOffset = parseCount(startText)
    if (epoch === null || startOffset === null || rest.length > 0) return null
    const last = entries.at(-1)
    if (last !== undefined && (epoch <= last.epoch || startOffset < last.startOffset)) return null
    entries.push({ epoch, startOffset })
  }
  return entries
}

function formatLines(lines: readonly string[]): Uint8Array {
  const text = [VERSION, lines.length.toString(), ...lines, ''].join('\n')
  return new TextEncoder().encode(`${text}${checksumLine(new TextEncoder().encode(text))}\n`)
}

function parseLines(content: Uint8Array): string[] | null {
  const lines = new TextDecoder().decode(content).split('\n')
  if (lines.at(-1) === '') lines.pop()
  if (lines[0] === VERSION) {
    const end = content.lastIndexOf(LF, content.length - 2) + 1
    if (lines.pop() !== checksumLine(content.subarray(0, end))) return null
  } else if (lines[0] !== VERSION_WITHOUT_CHECKSUM) return null
  const count = parseCount(lines[1])
  if (count === null || count > LINES_MAX) return null
  return lines.length === count + 2 ? lines.slice(2) : null
}

function checksumLine(bytes: Uint8Array): string {
  return `crc32c ${crc32c(bytes).toString(16).padStart(8, '0')}`
}

function parseCount(text: string | undefined): number | null {
  if (text === undefined || !/^\d{1,16}$/.test(text)) return null
  const value = Number(text)
  return Number.isSafeInteger(value) ? value : null
}
