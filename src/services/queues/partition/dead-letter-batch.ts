/** Builds the batch that copies failed records to a dead-letter topic, with the headers of KIP-1191 and the worker's error. */
import { RecordState, type OffsetSpan, type RecordRange } from '../../../queue-model/record-ranges.ts'
import { isOffsetCondition } from '../../../records/append-conditions.ts'
import { BatchBuilder, type RecordHeader, type RecordInput } from '../../../records/batch-builder.ts'
import { attributesAt, baseOffsetAt, lastOffsetAt } from '../../../records/batch-header.ts'
import type { CodecName } from '../../../records/compression/codec.ts'
import { loadCodec, type CodecSet } from '../../../records/compression/codec-set.ts'
import {
  CHECKSUM_HEADER,
  checksumOf,
  DEAD_LETTER_HEADER_PREFIX as HEADER_PREFIX,
  NAME_HEADER,
  NO_CHECKSUM,
  STACK_HEADER,
} from '../../../records/dead-letter-marks.ts'
import { jobNameOf } from '../../../records/job-names.ts'
import { RecordError } from '../../../records/record-error.ts'
import { decodeRecords, type RecordView } from '../../../records/record-reader.ts'
import type { Partition } from '../../../replication/partition.ts'
import { batchesOf, loadCodecs } from './acquisition.ts'
import type { FailureStacks } from './failure-stacks.ts'

/** The target size of a dead-letter batch: a quarter of the default `max.message.bytes`. A single record may exceed it. */
const BATCH_BYTES = 262_144
const encoder = new TextEncoder()

export interface DeadLetterSource {
  readonly groupId: string
  readonly partition: Partition
  readonly codecs: CodecSet
  readonly copiesRecords: boolean
  /** The wall-clock timestamp for the copies. With the original timestamp, retention might delete a copy at once. */
  readonly nowMs: number
  readonly stacks: FailureStacks
  /** The size limit of the dead-letter topic. A stack trace is left out of a copy that would exceed it. */
  readonly batchBytesMax: number
}

export interface DeadLetterBatch {
  readonly batch: Uint8Array
  /** The source offset of each record in the batch, ascending. */
  readonly spans: readonly OffsetSpan[]
  /** The size of the source batch that held the last copied record; Infinity if no record was copied. */
  readonly originalBytes: number
}

/**
 * Copies the first records of `failed`, at least one. A record that retention or compaction has removed is represented only by
 * headers that name its origin.
 * The copy is compressed like the original, so a record takes about the space that it took there.
 *
 * @throws {LogError | FileError | RecordError} if the log cannot be read.
 */
export async function buildDeadLetters(
  source: DeadLetterSource,
  failed: readonly RecordRange[],
  countMax: number,
): Promise<DeadLetterBatch> {
  const builder = new BatchBuilder()
  const spans: OffsetSpan[] = []
  let originals: Originals = { endOffset: 0, records: new Map() }
  let last: Original | undefined
  let lastWithoutStack: RecordInput | undefined
  const bytesMax = Math.min(BATCH_BYTES, source.batchBytesMax)
  const seal = async (): Promise<DeadLetterBatch> => {
    const codec = last === undefined || last.codec === null ? null : await loadCodec(last.codec)
    let batch = builder.seal({ codec })
    if (spans.length === 1 && batch.length > source.batchBytesMax && lastWithoutStack !== undefined) {
      const smaller = new BatchBuilder()
      smaller.append(lastWithoutStack)
      batch = smaller.seal({ codec })
    }
    return { batch, spans, originalBytes: last?.batchBytes ?? Infinity }
  }
  for (const range of failed) {
    for (let offset = range.startOffset; offset < range.endOffset; offset++) {
      if (spans.length === countMax) return seal()
      if (offset >= originals.endOffset)
        originals = await readOriginals(source, offset, failed).catch((error: unknown) => {
          // If records are not copied, the original is needed only for its checksum, so tolerate corruption. This is how a
          // corrupt record gets out of a queue.
          if (source.copiesRecords || !(error instanceof RecordError)) throw error
          return { endOffset: offset + 1, records: new Map() }
        })
      const original = originals.records.get(offset)
      const plain = letterOf(source, range, offset, original?.record)
      const stack = source.stacks.find(offset)
      const letter = stack === undefined ? plain : withStack(plain, stack)
      const isFull = spans.length > 0 && builder.sizeBytes + builder.sizeOf(letter) > bytesMax
      if (isFull) return seal()
      if (source.copiesRecords) last = original
      lastWithoutStack = letter === plain ? undefined : plain
      builder.append(letter)
      spans.push({ startOffset: offset, endOffset: offset + 1 })
    }
  }
  return seal()
}

interface Original {
  readonly record: RecordView
  readonly codec: CodecName | null
  readonly batchBytes: number
}

/** The failed records that one read of the log found, by offset. The read ended at `endOffset`. */
interface Originals {
  readonly endOffset: number
  readonly records: ReadonlyMap<number, Original>
}

async function readOriginals(
  { partition, codecs }: DeadLetterSource,
  offset: number,
  failed: readonly RecordRange[],
): Promise<Originals> {
  const records = new Map<number, Original>()
  if (offset < partition.startOffset) return { endOffset: partition.startOffset, records }
  // Read up to the log end offset: the record was delivered, but a new leader's high watermark may not have reached it again.
  const slice = await (offset < partition.log.logStartOffset
    ? partition.readToHighWatermark(offset, 0, true)
    : partition.readForReplica(offset, 0, true))
  await loadCodecs(codecs, slice)
  for (const batch of batchesOf(slice)) {
    const inBatch = failed.filter(
      ({ startOffset, endOffset }) =>
        endOffset > baseOffsetAt(batch, 0) && startOffset <= lastOffsetAt(batch, 0),
    )
    const codec = codecs.getFor(attributesAt(batch, 0))?.name ?? null
    for (const record of decodeRecords(batch, codecs)) {
      if (
        inBatch.some(
          ({ startOffset, endOffset }) => startOffset <= record.offset && record.offset < endOffset,
        )
      )
        records.set(record.offset, { record, codec, batchBytes: batch.length })
    }
  }
  return { endOffset: slice.endOffset, records }
}

/** Kafka's text for the state of a failed record. */
export function failureMessage(state: number): string {
  return state === RecordState.REJECTED
    ? 'Offset rejected by client.'
    : 'Offset delivery count exceeded the threshold.'
}

function withStack(letter: RecordInput, stack: string): RecordInput {
  return {
    ...letter,
    headers: [...(letter.headers ?? []), { key: STACK_HEADER, value: encoder.encode(stack) }],
  }
}

function letterOf(
  { groupId, partition, copiesRecords, nowMs }: DeadLetterSource,
  { state, deliveryCount, reason }: RecordRange,
  offset: number,
  original: RecordView | undefined,
): RecordInput {
  const origin = {
    topic: partition.topic,
    partition: partition.index,
    offset,
    group: groupId,
    'delivery.count': deliveryCount,
    message: failureMessage(state),
    ...(reason === '' ? {} : { detail: reason }),
  }
  const copied = copiesRecords ? original : undefined
  const [key, value] = [copied?.key ?? null, copied?.value ?? null]
  // Drop old dead-letter headers: a redriven record may still carry the origin of an earlier failure.
  const headers: RecordHeader[] =
    copied?.headers.filter(({ key: name }) => !name.startsWith(HEADER_PREFIX) && !isOffsetCondition(name)) ??
    []
  for (const [name, text] of Object.entries(origin))
    headers.push({ key: HEADER_PREFIX + name, value: encoder.encode(String(text)) })
  const name = copied && jobNameOf(copied.headers)
  if (name) headers.push({ key: NAME_HEADER, value: name })
  if (key === null && value === null) {
    const checksum = copiesRecords ? NO_CHECKSUM.copy : original && checksumOf(original)
    headers.push({ key: CHECKSUM_HEADER, value: encoder.encode(checksum ?? NO_CHECKSUM.unknown) })
  }
  return { key, value, timestamp: Math.floor(nowMs), headers }
}
