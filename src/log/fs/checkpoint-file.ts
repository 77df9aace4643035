/**
 * Kafka's text checkpoint format, with an added checksum.
 *
 *   1                     version
 *   2                     lines that follow
 *   orders 0 1700         offsets: topic partition offset          leader-epoch-checkpoint: epoch startOffset
 *   orders 1 12
 *   crc32c 0c450fc3       of all bytes before this line
 *
 * Lines end with LF; numbers are decimal. Files are written atomically and are never torn, but a flipped bit can change a
 * number, and an epoch that starts too early makes replicas truncate committed records. Version 0, which Kafka writes and
 * our first format used, has no checksum.
 *
 * An invalid file counts as missing: every checkpoint is a cache or a lower bound of what the log contains
 * (docs/development/faults.md D5, D6). Control plane.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { isSafeTopicName } from './file-names.ts'

const VERSION = '1'
const VERSION_WITHOUT_CHECKSUM = '0'
const LF = 10
const LINES_MAX = 10_000_000

/** An offset for each topic and partition; the key is `partitionKey`. */
export type OffsetCheckpoint = ReadonlyMap<string, number>

/** A partition's map key, which is also its directory name. Unique, because a partition number contains no `-`. */
export function partitionKey(topic: string, partition: number): string {
  return `${topic}-${partition}`
}

export function formatOffsetCheckpoint(
  entries: Iterable<{ readonly topic: string; readonly partition: number; readonly offset: number }>,
): Uint8Array {
  return formatLines([...entries].map(({ topic, partition, offset }) => `${topic} ${partition} ${offset}`))
}

/** @returns Null if the content is not a valid checkpoint. */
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
  /** The log end offset when the epoch's leader was elected, even if it appended nothing. */
  readonly startOffset: number
}

export function formatEpochCheckpoint(entries: readonly EpochEntry[]): Uint8Array {
  return formatLines(entries.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`))
}

/** @returns Null unless the content is a valid checkpoint with increasing epochs and non-decreasing offsets. */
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
