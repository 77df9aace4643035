/**
 * Loads a shard by replaying its partition's log from the start to the current end. It reads pieces of limited size, and lets
 * other work run between them.
 *
 * Invariants (docs/development/faults.md G6, CG-1):
 * - A load succeeds only when the state has every record that the log had at the election, committed or not. This broker is the
 *   leader, so those records will not be truncated. A state that failed to load serves no request. Only a read-only shard
 *   (shard-writer.ts) stops earlier.
 * - The state keeps no reference to the read buffers: values are copied out of them.
 * - No record is skipped. A state that lacked one could return a stale offset, and its writes would let compaction remove the
 *   newer record. So an unknown record fails the load, as do transactional and control batches in a log that does not use
 *   transactions.
 */
import { sleep } from '../base/wait.ts'
import { joinBytes } from '../bytes/join-bytes.ts'
import type { Clock } from '../env/index.ts'
import {
  attributesAt,
  baseOffsetAt,
  isControl,
  isTransactional,
  readBatchHeader,
} from '../records/batch-header.ts'
import { CodecSet } from '../records/compression/codec-set.ts'
import { CONTROL_TYPES, readControlRecord } from '../records/control-batch.ts'
import { splitBatches } from '../records/fetched-batches.ts'
import { readRecords } from '../records/record-reader.ts'
import type { CoordinatorLog } from './coordinator-log.ts'
import type { RecordCodec } from './record-codec.ts'
import type { TransactionReplay } from './shard-context.ts'

/** The bytes that are read and replayed at a time: about 5,000 records, or a few ms of work. */
export const LOAD_PIECE_BYTES = 524_288

const UPGRADE_ADVICE = 'Upgrade this broker to the version that wrote it.'

export interface LoadOptions<R> {
  readonly codec: RecordCodec<R>
  readonly replay: (record: R) => void
  readonly transactions?: TransactionReplay<R> | undefined
  /** The offset at which to stop, which must be the start of a batch. Default: the log end offset. */
  readonly endOffset?: number
  /** Aborts the load when its result is no longer needed. */
  readonly signal: AbortSignal
}

export interface LoadedShard {
  readonly endOffset: number
  readonly recordCount: number
}

/** @throws {Error} when the log cannot be read, is damaged, has changed meanwhile, or the load was aborted. */
export async function loadShard<R>(
  clock: Clock,
  log: CoordinatorLog,
  options: LoadOptions<R>,
): Promise<LoadedShard> {
  const { logEndOffset } = log
  const { signal, endOffset = logEndOffset } = options
  const codecs = new CodecSet({ canWrite: false })
  let recordCount = 0
  for (let offset = log.logStartOffset; offset < endOffset;) {
    const { chunks, endOffset: nextOffset } = await log.read(offset, LOAD_PIECE_BYTES)
    checkStillLed(log, logEndOffset, signal)
    if (nextOffset <= offset) {
      throw new Error(
        `Cannot load shard ${log.index}: no batch at offset ${offset}, below the log end offset ${endOffset}`,
      )
    }
    for (const batch of splitBatches(joinBytes(chunks))) {
      if (baseOffsetAt(batch, 0) >= endOffset) break
      const attributes = attributesAt(batch, 0)
      const missing = codecs.findMissing(attributes)
      if (missing !== null) await codecs.load(missing)
      const replay = isControl(attributes) || isTransactional(attributes) ? replayTransactional : replayBatch
      recordCount += replay(batch, codecs, offset, options)
    }
    offset = nextOffset
    await sleep(clock, 0)
    checkStillLed(log, logEndOffset, signal)
  }
  checkStillLed(log, logEndOffset, signal)
  return { endOffset, recordCount }
}

/** @returns The number of records replayed: those from `startOffset` on. */
function replayBatch<R>(
  batch: Uint8Array,
  codecs: CodecSet,
  startOffset: number,
  { codec, replay }: LoadOptions<R>,
): number {
  let recordCount = 0
  for (const cursor = readRecords(batch, codecs); cursor.next();) {
    if (cursor.offset < startOffset) continue
    replay(decodeAt(cursor.offset, codec, cursor.key, cursor.value?.slice() ?? null))
    recordCount++
  }
  return recordCount
}

function replayTransactional<R>(
  batch: Uint8Array,
  codecs: CodecSet,
  startOffset: number,
  options: LoadOptions<R>,
): number {
  const { transactions } = options
  if (transactions === undefined) {
    throw unreadable(
      baseOffsetAt(batch, 0),
      `transactional and control batches are not supported. ${UPGRADE_ADVICE}`,
    )
  }
  const { attributes, producerId } = readBatchHeader(batch, 0)
  if (!isControl(attributes)) {
    const replay = (record: R): void => transactions.record(record, producerId)
    return replayBatch(batch, codecs, startOffset, { ...options, replay })
  }
  // A control batch may be empty: compaction removes its marker once the records of its transaction are gone.
  const marker = readControlRecord(batch)
  if (marker === null) return 0
  if (marker.type !== CONTROL_TYPES.COMMIT && marker.type !== CONTROL_TYPES.ABORT)
    throw unreadable(marker.offset, `control record type ${marker.type} is not supported. ${UPGRADE_ADVICE}`)
  transactions.marker(producerId, marker.type === CONTROL_TYPES.COMMIT)
  return 1
}

function decodeAt<R>(
  offset: number,
  codec: RecordCodec<R>,
  key: Uint8Array | null,
  value: Uint8Array | null,
): R {
  if (key === null) throw unreadable(offset, 'it has no key')
  let record: R | null
  try {
    record = codec.decode(key, value)
  } catch (cause) {
    throw unreadable(offset, (cause as Error).message, { cause })
  }
  if (record !== null) return record
  // In all of Kafka's coordinator topics a key starts with the record type, and a value with its version.
  const version = value === null ? 'tombstone' : `version ${leadingInt16(value)}`
  throw unreadable(
    offset,
    `record type ${leadingInt16(key)} (${version}) is not supported. ${UPGRADE_ADVICE}`,
  )
}

function leadingInt16(bytes: Uint8Array): number {
  return ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0)
}

function unreadable(offset: number, reason: string, options?: ErrorOptions): Error {
  return new Error(`Cannot replay the coordinator record at offset ${offset}: ${reason}`, options)
}

/**
 * Checks that the load is still valid. No other writer appends, and a leader does not truncate its log, so a
 * changed end offset means that a write was rolled back.
 */
function checkStillLed(log: CoordinatorLog, endOffset: number, signal: AbortSignal): void {
  if (signal.aborted) throw new Error(`Cannot load shard ${log.index}: the load was aborted`)
  if (!log.isLed) throw new Error(`Cannot load shard ${log.index}: the leader epoch changed`)
  if (log.logEndOffset !== endOffset) {
    throw new Error(
      `Cannot load shard ${log.index}: the log end offset moved from ${endOffset} to ${log.logEndOffset}`,
    )
  }
}
