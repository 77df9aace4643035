/**
 * Appends the batches of a backup or a mirror at the offsets that they carry.
 *
 * The request states the log end offset that the sender expects. If the log is longer, its extra batches must come from an
 * earlier attempt, and so be a prefix of the request's batches. So a retry appends nothing twice, and another producer's records
 * are noticed.
 */
import { outcomeOf, SUCCESS, type Outcome } from '../../controller/operation.ts'
import { isInternalTopic } from '../../metadata/topic-name.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { RESTORED_OFFSET_MAX } from '../../protocol/messages/restore-batches.ts'
import {
  attributesOf,
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  crcAt,
  isControl,
  isLogAppendTime,
  lastOffsetAt,
  readBatchHeader,
} from '../../records/batch-header.ts'
import { sealCrc } from '../../records/batch-builder.ts'
import { fitWindows } from '../../records/compression/zstd-frames.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { finishBatch } from '../../records/produced-header.ts'
import { withFillers } from '../../records/restored-batches.ts'
import { checkReplicable } from '../../replication/batch-limit.ts'
import type { Partition } from '../../replication/partition.ts'
import type { AckFailure } from '../../replication/waiting-acks.ts'
import type { BrokerServices, RequestContext } from '../../broker/services.ts'
import type { Writer } from '../../replication/writer.ts'

type Request = Omit<RequestOf<'RestoreBatches'>, 'timeoutMs'>

const ACKS_ALL = -1
const TIMEOUT_MS_MAX = 30_000
const READ_BYTES = 2 ** 20
const LOG_APPEND_TIME = attributesOf({ isLogAppendTime: true })
const CHANGED = outcomeOf('NOT_LEADER_OR_FOLLOWER', 'the partition changed during the request')

/** @throws {LogError} */
export async function appendAtOffsets(
  services: BrokerServices,
  context: RequestContext,
  request: Request,
  writer: Writer,
  deadlineMs: number,
): Promise<Outcome> {
  const { topic, startOffset, endOffset, logStartOffset } = request
  const rejection = findRejection(request)
  if (rejection !== null) return rejection
  const partition = services.partitions.lookup(topic, request.partition)
  if (typeof partition === 'string') return outcomeOf(partition, null)
  const refusal = partition.findRefusal(writer)
  if (refusal !== null) return outcomeOf(refusal.error, refusal.message)
  const { leaderEpoch, log } = partition
  const { logEndOffset } = log
  const batches = withFillers(request.records, startOffset, endOffset, partition.mirror)
  if (typeof batches === 'string') return outcomeOf('INVALID_RECORD', batches)
  for (const batch of batches) {
    const oversized = checkReplicable(partition.leaderState, batch.length)
    if (oversized !== null) return outcomeOf(oversized.error, oversized.message)
  }
  const otherCrcs = new Map<Uint8Array, number>()
  const invalid = await validate(services, topic, batches, writer, otherCrcs)
  if (invalid !== null) return invalid
  const isContinuation =
    logEndOffset >= startOffset &&
    logEndOffset <= endOffset &&
    (await holdsPrefix(partition, batches, otherCrcs, logEndOffset))

  // Check again after the awaits. From here to the last append there must be no await, so the log cannot change.
  if (!partition.isLeader || partition.leaderEpoch !== leaderEpoch || log.logEndOffset !== logEndOffset)
    return CHANGED
  if (partition.findRefusal(writer) !== null) return CHANGED
  if (!isContinuation) {
    const cause = `the log ends at offset ${logEndOffset} and does not continue the restore from offset ${startOffset}`
    return outcomeOf('OFFSET_OUT_OF_RANGE', cause)
  }
  if (partition.isUnderMinIsr) return outcomeOf('NOT_ENOUGH_REPLICAS', null)
  for (const batch of batches) {
    if (baseOffsetAt(batch, 0) < logEndOffset) continue
    const header = readBatchHeader(batch)
    const limit = services.limits.findAppendLimit(context, partition, header.producerId)
    if (limit !== null) return outcomeOf('POLICY_VIOLATION', limit)
    const result = partition.appendAs(writer, batch, header, false)
    if (result.kind === 'rejected') return outcomeOf(result.error, result.message)
    services.counters.producedBytes += batch.length
    services.limits.chargeAppend(context, partition, header.producerId)
  }

  const failure = await new Promise<AckFailure | null>((settle) =>
    partition.whenAcked(endOffset, ACKS_ALL, deadlineMs, settle),
  )
  if (failure !== null) return outcomeOf(failure, null)
  // Advance the log start offset to the requested one, but keep the records of the last complete consistent cut until the next cut.
  const offset = Math.min(logStartOffset, partition.visibleEndOffset)
  if (offset <= 0) return SUCCESS
  if (partition.findRefusal(writer) !== null) return CHANGED
  const untrimmed = partition.remoteLog && (await services.remote.deleteRecordsBefore(partition, offset))
  if (untrimmed !== null) return outcomeOf(untrimmed, null)
  if (partition.leaderState === null) return CHANGED
  return outcomeOf((await partition.deleteRecordsAs(writer, offset, deadlineMs)) ?? 'NONE', null)
}

function findRejection(request: Request): Outcome | null {
  const { topic, startOffset, endOffset, logStartOffset } = request
  if (isInternalTopic(topic)) return outcomeOf('INVALID_TOPIC_EXCEPTION', 'it is an internal topic')
  if (
    startOffset >= 0 &&
    Math.max(startOffset, logStartOffset) <= endOffset &&
    endOffset <= RESTORED_OFFSET_MAX
  )
    return null
  return outcomeOf('INVALID_REQUEST', `expected ascending offsets from 0 to ${RESTORED_OFFSET_MAX}`)
}

/**
 * Checks every record, and corrects the largest timestamp and the zstd windows of each batch in place. A mirror may exceed the size
 * limit and omit keys.
 *
 * @param otherCrcs - Receives the original CRC of each batch whose windows are corrected. An earlier release may have stored that form.
 */
async function validate(
  { partitions, validation }: BrokerServices,
  topic: string,
  batches: readonly Uint8Array[],
  writer: Writer,
  otherCrcs: Map<Uint8Array, number>,
): Promise<Outcome | null> {
  const isMirror = writer.kind === 'mirror'
  const { maxMessageBytes, cleanupPolicy } = partitions.topicConfig(topic)
  for (const batch of batches) {
    const header = readBatchHeader(batch)
    if (header.recordCount === 0 || isControl(header.attributes)) continue
    if (batch.length > maxMessageBytes && !isMirror)
      return outcomeOf(
        'MESSAGE_TOO_LARGE',
        `a batch has ${batch.length} bytes, and max.message.bytes is ${maxMessageBytes}`,
      )
    const usesAppendTime = isLogAppendTime(header.attributes)
    const requiresKeys = cleanupPolicy.includes('compact') && !isMirror
    const result = await validation.validate({
      batch,
      // Clear the log-append-time flag for validation: it is an error only in a batch from a producer.
      header: { ...header, attributes: header.attributes & ~LOG_APPEND_TIME },
      rules: {
        usesAppendTime,
        timestampMsMin: -Infinity,
        timestampMsMax: Infinity,
        requiresKeys,
        allowsGaps: true,
      },
      recompression: null,
    })
    if (result.kind === 'invalid') return outcomeOf(result.error, result.message)
    const withSameWindows = { ...result, zstdWindowBytes: undefined }
    finishBatch(batch, header, withSameWindows, usesAppendTime ? header.maxTimestamp : null)
    if (result.zstdWindowBytes === undefined) continue
    otherCrcs.set(batch, crcAt(batch, 0))
    fitWindows(batch.subarray(BATCH_HEADER_BYTES), result.zstdWindowBytes)
    sealCrc(batch)
  }
  return null
}

/** Whether the log, from the first batch's offset up to `endOffset`, consists of exactly a prefix of these batches. */
async function holdsPrefix(
  { log }: Partition,
  batches: readonly Uint8Array[],
  otherCrcs: ReadonlyMap<Uint8Array, number>,
  endOffset: number,
): Promise<boolean> {
  let index = batches.findIndex((batch) => lastOffsetAt(batch, 0) >= log.logStartOffset)
  if (index < 0) return true
  for (let offset = Math.max(baseOffsetAt(batches[index]!, 0), log.logStartOffset); offset < endOffset;) {
    const slice = await log.read(offset, endOffset, READ_BYTES, true)
    if (slice.bytes === 0) return false
    for (const stored of slice.chunks.flatMap((chunk) => [...splitBatches(chunk)])) {
      const batch = batches[index++]
      if (batch === undefined || baseOffsetAt(batch, 0) !== baseOffsetAt(stored, 0)) return false
      const storedCrc = crcAt(stored, 0)
      if (storedCrc !== crcAt(batch, 0) && storedCrc !== otherCrcs.get(batch)) return false
    }
    offset = slice.endOffset
  }
  // The next append must land on the offset that its batch carries.
  return index === batches.length || baseOffsetAt(batches[index]!, 0) === endOffset
}

export function timeoutOf({ timeoutMs }: { readonly timeoutMs: number }): number {
  return Math.min(Math.max(0, timeoutMs), TIMEOUT_MS_MAX)
}
