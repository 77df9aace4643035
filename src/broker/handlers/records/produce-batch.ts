/**
 * Writes one batch of a Produce request: `writeBatch` finds the leader, checks the batch's header and validates its records, and
 * `appendBatch` applies the remaining checks and appends it.
 *
 * Invariant: each batch ends exactly once, either in `rejectBatch` or in `PendingProduce.awaitAck`. Data plane.
 */
import { isInternalIn } from '../../../metadata/topic-name.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import { BATCH_HEADER_BYTES, isTransactional, readBatchHeader } from '../../../records/batch-header.ts'
import { checkFraming, checkHeader, finishBatch } from '../../../records/produced-header.ts'
import type { RecordsJob, RecordsResult, ValidRecords } from '../../../records/produced-records.ts'
import { checkReplicable } from '../../../replication/batch-limit.ts'
import type { Partition } from '../../../replication/partition.ts'
import { CLIENT } from '../../../replication/writer.ts'
import type { PartitionData, Preparation } from '../../produce/append-checks.ts'
import type { ConditionFailure } from '../../produce/conditional-append.ts'
import type { PartitionResponse, PendingProduce } from '../../produce/pending-produce.ts'
import { recordsJob } from '../../produce/records-job.ts'
import type { TransactionalProduce } from '../../produce/transactional-produce.ts'
import { growthOf } from '../../produce/validation-scheduler.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { NO_HINT } from './leader-hints.ts'
import { NONE, TOPIC_IDS_SINCE_VERSION, toPartitionResponse, type ProduceError } from './produce-response.ts'

/** Version from which batches may be compressed with zstd (KIP-110). */
const ZSTD_SINCE_VERSION = 7
/** Shared by all successful responses; never modified. */
const NO_RECORD_ERRORS: PartitionResponse['recordErrors'] = []
/** Errors that Kafka reports without the log start offset. */
const WITHOUT_LOG_START: ReadonlySet<ErrorName> = new Set([
  'KAFKA_STORAGE_ERROR',
  'MESSAGE_TOO_LARGE',
  'NOT_LEADER_OR_FOLLOWER',
  'UNSUPPORTED_COMPRESSION_TYPE',
])

/** A request in progress. */
export interface ProduceCall {
  readonly services: BrokerServices
  readonly context: RequestContext
  readonly acks: number
  readonly pending: PendingProduce
  /** Null without a transactional id. */
  readonly transaction: TransactionalProduce | null
  /** How many more record errors the response may contain. */
  recordErrorsLeft: number
}

/** One batch of a request. */
export interface Write {
  readonly topic: RequestOf<'Produce'>['topicData'][number]
  readonly data: PartitionData
  /** The batch's result belongs at `responses[index]`. */
  readonly responses: PartitionResponse[]
  readonly index: number
}

/** @returns Null if the batch has already been appended or rejected. */
export function writeBatch(call: ProduceCall, write: Write): Promise<void> | null {
  const partition = findLeader(call, write)
  if ('error' in partition) return rejectBatch(call, write, partition, 0)
  const job = checkBatch(call, partition, write.data)
  if ('error' in job) return rejectBatch(call, write, job, 0)
  const records = validateRecords(call.services, partition.topic, job)
  if (records instanceof Promise || call.services.appendChecks.needsPreparation(job))
    return appendWhenReady(call, write, partition, job, records)
  return appendBatch(call, write, partition, job, records, null)
}

/** The partition, if the batch may be appended to it now; otherwise the error. */
export function findLeader(
  { services, context, acks }: ProduceCall,
  { topic, data }: Pick<Write, 'topic' | 'data'>,
): Partition | ProduceError {
  // Do not append if the connection is closing: the client retries on another connection, and a late append would land behind its
  // newer records. With acks=0 the client does not retry and may close right after sending, so the batch is still appended.
  if (acks !== 0 && context.connection.isEnding) return { error: 'NOT_LEADER_OR_FOLLOWER' }
  const topicName =
    context.apiVersion >= TOPIC_IDS_SINCE_VERSION
      ? services.partitions.findTopicName(topic.topicId)
      : topic.name
  if (topicName === undefined) return { error: 'UNKNOWN_TOPIC_ID' }
  if (isInternalIn(services.image(), topicName)) return { error: 'INVALID_TOPIC_EXCEPTION' }
  const partition = services.partitions.lookup(topicName, data.index)
  if (typeof partition === 'string') return { error: partition }
  const refusal = partition.findRefusal(CLIENT)
  if (refusal !== null)
    return { error: refusal.error, message: `Cannot append the batch: ${refusal.message}` }
  // Checked before the append, so that a batch that is rejected here is not in the log (KIP-966,
  // docs/development/faults.md R13).
  if (acks === -1 && partition.isUnderMinIsr) return { error: 'NOT_ENOUGH_REPLICAS' }
  return partition
}

/** Checks everything except the records. */
function checkBatch(call: ProduceCall, partition: Partition, data: PartitionData): RecordsJob | ProduceError {
  const { records: batch } = data
  const { services, context } = call
  if (batch === null)
    return { error: 'INVALID_RECORD', message: 'Cannot append the batch: the records field is null' }
  const configured = services.partitions.topicConfig(partition.topic)
  const config = context.isInternal === true ? { ...configured, maxMessageBytes: Infinity } : configured
  const missingCheck = services.appendChecks.findMissing(data, config)
  if (missingCheck !== null) return { error: 'POLICY_VIOLATION', message: missingCheck }
  const framing = checkFraming(batch, config.maxMessageBytes)
  if (framing !== null) return { error: framing.error, message: framing.message }
  const header = readBatchHeader(batch, 0)
  if (call.transaction === null && isTransactional(header.attributes)) {
    return {
      error: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      message: 'Cannot append the transactional batch: the request has no transactional id',
    }
  }
  const rejection = checkHeader(header, context.apiVersion >= ZSTD_SINCE_VERSION)
  if (rejection !== null) return withLogStart(partition, rejection)
  // Skip the check that each record is in the partition of its key if the broker itself is the writer, because the broker chooses
  // the partition of a dead letter.
  const placement =
    context.isInternal === true ? undefined : services.appendChecks.keyPlacement.of(partition, config)
  return recordsJob(batch, header, config, services.retention.clock.wallTimeMs(), placement)
}

export function validateRecords(
  services: BrokerServices,
  topic: string,
  job: RecordsJob,
): RecordsResult | Promise<RecordsResult> {
  const config = services.partitions.topicConfig(topic)
  return config.validatesKeySchema || config.validatesValueSchema
    ? services.schemaValidation.run(topic, config, job, services.validation)
    : services.validation.validate(job)
}

/** Waits for validation, and for the state that the topic's append checks need. */
function appendWhenReady(
  call: ProduceCall,
  write: Write,
  partition: Partition,
  job: RecordsJob,
  records: RecordsResult | Promise<RecordsResult>,
): Promise<void> | null {
  const finish = (result: RecordsResult, preparation: Preparation | null): void => {
    // Leadership or the ISR may have changed, or the topic may have been recreated with other rules.
    const current = findLeader(call, write)
    if ('error' in current) rejectBatch(call, write, current, growthOf(job, result))
    else if (current !== partition)
      rejectBatch(call, write, { error: 'NOT_LEADER_OR_FOLLOWER' }, growthOf(job, result))
    else appendBatch(call, write, partition, job, result, preparation)
  }
  const prepare = (result: RecordsResult): Promise<void> | undefined =>
    call.services.appendChecks.prepare(partition, write.data, result, finish)
  return records instanceof Promise ? records.then(prepare) : (prepare(records) ?? null)
}

/** Appends a batch unless one of the last checks fails. The batch then waits for its acknowledgement. */
function appendBatch(
  call: ProduceCall,
  write: Write,
  partition: Partition,
  job: RecordsJob,
  records: RecordsResult,
  preparation: Preparation | null,
): null {
  const { appendChecks, retention, counters, limits } = call.services
  const { data } = write
  const growthBytes = growthOf(job, records)
  if (records.kind === 'invalid')
    return rejectBatch(call, write, withLogStart(partition, records), growthBytes)
  const oversized = checkReplicable(partition.leaderState, storedBytesOf(job, records))
  if (oversized !== null) return rejectBatch(call, write, withLogStart(partition, oversized), growthBytes)
  const failure = appendChecks.findFailure(partition, data, job, records, call.acks, preparation)
  if (failure !== null) {
    const confirmation = confirmFailure(call, partition, failure)
    return rejectBatch(call, write, withLogStart(partition, failure), growthBytes, confirmation)
  }
  const denied = checkProducer(call, partition, job)
  if (denied !== null) return rejectBatch(call, write, denied, growthBytes)

  const usesAppendTime = job.rules.usesAppendTime || appendChecks.needsAppendTime(data, records)
  const { batch, header } = finishBatch(
    job.batch,
    job.header,
    records,
    usesAppendTime ? retention.clock.wallTimeMs() : null,
  )
  const result = partition.appendAsLeader(batch, header)
  if (result.kind === 'rejected')
    return rejectBatch(call, write, withLogStart(partition, result), growthBytes)
  if (result.kind === 'appended')
    appendChecks.appended(partition, data, job, records, result.baseOffset, header)
  counters.producedBytes += job.batch.length
  limits.chargeAppend(call.context, partition, header.producerId)

  const response: PartitionResponse = {
    index: partition.index,
    errorCode: 0,
    baseOffset: result.baseOffset,
    logAppendTimeMs: usesAppendTime ? result.appendTimeMs : NONE,
    logStartOffset: partition.startOffset,
    recordErrors: NO_RECORD_ERRORS,
    errorMessage: null,
    currentLeader: NO_HINT,
  }
  write.responses[write.index] = response
  call.pending.awaitAck(
    partition,
    result.lastOffset + 1,
    response,
    job.batch.length + growthBytes,
    growthBytes,
  )
  return null
}

function storedBytesOf({ batch }: RecordsJob, { recompressed }: ValidRecords): number {
  return recompressed === null ? batch.length : BATCH_HEADER_BYTES + recompressed.block.length
}

/**
 * Delays the report of a failed append condition, such as a wrong expected offset, until the conflicting records are committed
 * and this broker is confirmed as the leader.
 *
 * @returns The promise of that confirmation. Null if the failure is not caused by conflicting records.
 */
function confirmFailure(
  { services, pending }: ProduceCall,
  partition: Partition,
  failure: ConditionFailure,
): Promise<ErrorName | null> | null {
  return failure.isConflict === true
    ? services.appendChecks.confirm(partition, failure, pending.deadlineMs)
    : null
}

/** Checks the producer's transaction, and the limits of its user. */
function checkProducer(call: ProduceCall, partition: Partition, { header }: RecordsJob): ProduceError | null {
  const denied = call.transaction?.admit(partition, header) ?? null
  if (denied !== null) return { error: denied.error, message: denied.message }
  const limit = call.services.limits.findAppendLimit(call.context, partition, header.producerId)
  if (limit === null) return null
  const message = `Cannot append the batch: ${limit}. Delete records, lower the retention or reuse producers`
  return { error: 'POLICY_VIOLATION', message }
}

/**
 * Ends a batch with an error.
 *
 * @param growthBytes - By how much recompression grew the batch.
 * @param confirmation - Delays the result. If it resolves with an error, that error replaces `error`.
 */
function rejectBatch(
  call: ProduceCall,
  { data, responses, index }: Write,
  error: ProduceError,
  growthBytes: number,
  confirmation: Promise<ErrorName | null> | null = null,
): null {
  const response = toPartitionResponse(data.index, error, call.recordErrorsLeft)
  call.recordErrorsLeft -= response.recordErrors.length
  responses[index] = response
  if (confirmation === null) call.pending.batchDone(growthBytes)
  else
    void confirmation.then((otherError) => {
      if (otherError !== null) responses[index] = toPartitionResponse(data.index, { error: otherError })
      call.pending.batchDone(growthBytes)
    })
  return null
}

/** Adds the log start offset to an error, where Kafka does. */
function withLogStart(partition: Partition, { error, message, recordErrors }: ProduceError): ProduceError {
  const logStartOffset = WITHOUT_LOG_START.has(error) ? NONE : partition.startOffset
  return { error, message, recordErrors, logStartOffset }
}
