/**
 * RestoreBatches (API key 1033): appends the batches of a backup at their original offsets.
 *
 * The request names the log end offset that it continues. If the log is longer, the extra batches must be a prefix of the
 * request's, left by an earlier attempt. So a retry appends nothing twice, and another producer's records are noticed.
 *
 * It needs ALTER_CONFIGS besides WRITE, because it bypasses the topic's timestamp and compression rules and can raise the
 * log start offset. Control plane.
 */
import { outcomeOf, SUCCESS } from '../../controller/operation.ts'
import type { Outcome } from '../../controller/operation.ts'
import { isVersionFinalized, upgradeRequired, VersionLevel } from '../../metadata/features.ts'
import { isInternalTopic } from '../../metadata/topic-name.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { RESTORED_OFFSET_MAX } from '../../protocol/messages/restore-batches.ts'
import {
  attributesOf,
  baseOffsetAt,
  crcAt,
  isLogAppendTime,
  lastOffsetAt,
  NO_PRODUCER_ID,
  readBatchHeader,
} from '../../records/batch-header.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { finishBatch } from '../../records/produced-header.ts'
import { withFillers } from '../../records/restored-batches.ts'
import type { Partition } from '../../replication/partition.ts'
import type { AckFailure } from '../../replication/waiting-acks.ts'
import type { BrokerServices, RequestContext } from '../../broker/services.ts'
import { storageErrorOf } from '../../broker/storage-error.ts'
import type { ApiDeclaration } from '../../broker/handlers/api-declaration.ts'
import { toLeader } from '../../broker/handlers/routes.ts'
import { TOPIC_DENIED } from '../../broker/handlers/rule.ts'
import { FIXED } from '../../broker/handlers/api-limits.ts'

type Request = RequestOf<'RestoreBatches'>

const ACKS_ALL = -1
const TIMEOUT_MS_MAX = 30_000
const READ_BYTES = 2 ** 20
const LOG_APPEND_TIME = attributesOf({ isLogAppendTime: true })
const CHANGED = outcomeOf('NOT_LEADER_OR_FOLLOWER', 'the partition changed during the request')

export const restoreBatchesApi: ApiDeclaration<'RestoreBatches'> = {
  authorize: ({ access }, request, next) =>
    access.check('WRITE', 'TOPIC', request.topic) && access.check('ALTER_CONFIGS', 'TOPIC', request.topic)
      ? next(request)
      : TOPIC_DENIED,
  handle: (services, request, context) =>
    restoreBatches(services, request, context).catch((error: unknown) =>
      outcomeOf(storageErrorOf(services.logger, error), null),
    ),
  pipelining: 'none',
  limits: FIXED,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: ({ topic, partition, startOffset, endOffset }, { errorCode }) => [
    { topic, partition, startOffset, endOffset, errorCode },
  ],
  forwarding: {
    route: (ports, { topic, partition }) => toLeader(ports, [{ name: topic, indexes: [partition] }]),
    errorResponse: () => outcomeOf('REQUEST_TIMED_OUT', 'the leader does not respond'),
    maxWaitMs: timeoutOf,
    isLongPoll: false,
    fanOut: null,
  },
}

async function restoreBatches(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
): Promise<Outcome> {
  const { topic, startOffset, endOffset, logStartOffset } = request
  const deadlineMs = services.clock.monotonicMs() + timeoutOf(request)
  const rejection = findRejection(services, request)
  if (rejection !== null) return rejection
  const partition = services.partitions.lookup(topic, request.partition)
  if (typeof partition === 'string') return outcomeOf(partition, null)
  const { leaderEpoch, log } = partition
  const { logEndOffset } = log
  const batches = withFillers(request.records, startOffset, endOffset)
  if (typeof batches === 'string') return outcomeOf('INVALID_RECORD', batches)
  const invalid = await validate(services, topic, batches)
  if (invalid !== null) return invalid
  const isContinuation =
    logEndOffset >= startOffset &&
    logEndOffset <= endOffset &&
    (await holdsPrefix(partition, batches, logEndOffset))

  // From here to the last append there is no await.
  if (!partition.isLeader || partition.leaderEpoch !== leaderEpoch || log.logEndOffset !== logEndOffset)
    return CHANGED
  if (!isContinuation) {
    const cause = `the log ends at offset ${logEndOffset} and does not continue the restore from offset ${startOffset}`
    return outcomeOf('OFFSET_OUT_OF_RANGE', cause)
  }
  if (partition.isUnderMinIsr) return outcomeOf('NOT_ENOUGH_REPLICAS', null)
  for (const batch of batches) {
    if (baseOffsetAt(batch, 0) < logEndOffset) continue
    const limit = services.limits.findAppendLimit(context, partition, NO_PRODUCER_ID)
    if (limit !== null) return outcomeOf('POLICY_VIOLATION', limit)
    const result = partition.appendAsLeader(batch, readBatchHeader(batch))
    if (result.kind === 'rejected') return outcomeOf(result.error, result.message)
    services.counters.producedBytes += batch.length
    services.limits.chargeAppend(context, partition)
  }

  const failure = await new Promise<AckFailure | null>((settle) =>
    partition.whenAcked(endOffset, ACKS_ALL, deadlineMs, settle),
  )
  if (failure !== null) return outcomeOf(failure, null)
  if (logStartOffset <= 0) return SUCCESS
  if (partition.leaderState === null) return CHANGED
  return outcomeOf((await partition.deleteRecordsBefore(logStartOffset, deadlineMs)) ?? 'NONE', null)
}

function findRejection({ image }: BrokerServices, request: Request): Outcome | null {
  const { topic, startOffset, endOffset, logStartOffset } = request
  if (!isVersionFinalized(image(), VersionLevel.TIERED_STORAGE))
    return outcomeOf('UNSUPPORTED_VERSION', upgradeRequired(image(), VersionLevel.TIERED_STORAGE))
  if (isInternalTopic(topic)) return outcomeOf('INVALID_TOPIC_EXCEPTION', 'it is an internal topic')
  if (
    startOffset >= 0 &&
    Math.max(startOffset, logStartOffset) <= endOffset &&
    endOffset <= RESTORED_OFFSET_MAX
  )
    return null
  return outcomeOf('INVALID_REQUEST', `expected ascending offsets from 0 to ${RESTORED_OFFSET_MAX}`)
}

/** Checks every record, and corrects the largest timestamp of each batch in place. */
async function validate(
  { partitions, validation }: BrokerServices,
  topic: string,
  batches: readonly Uint8Array[],
): Promise<Outcome | null> {
  const { maxMessageBytes, cleanupPolicy } = partitions.topicConfig(topic)
  for (const batch of batches) {
    const header = readBatchHeader(batch)
    if (header.recordCount === 0) continue
    if (batch.length > maxMessageBytes)
      return outcomeOf(
        'MESSAGE_TOO_LARGE',
        `a batch has ${batch.length} bytes, and max.message.bytes is ${maxMessageBytes}`,
      )
    const usesAppendTime = isLogAppendTime(header.attributes)
    const requiresKeys = cleanupPolicy.includes('compact')
    const result = await validation.validate({
      batch,
      // The flag is an error only in a batch from a producer.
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
    finishBatch(batch, header, result, usesAppendTime ? header.maxTimestamp : null)
  }
  return null
}

/** Whether the log, from the first of the batches to `endOffset`, consists of them. */
async function holdsPrefix(
  { log }: Partition,
  batches: readonly Uint8Array[],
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
      if (crcAt(batch, 0) !== crcAt(stored, 0)) return false
    }
    offset = slice.endOffset
  }
  // The next append must land on the offset that its batch carries.
  return index === batches.length || baseOffsetAt(batches[index]!, 0) === endOffset
}

function timeoutOf({ timeoutMs }: Request): number {
  return Math.min(Math.max(0, timeoutMs), TIMEOUT_MS_MAX)
}
