/**
 * Produce (API key 0): appends one batch to each of the named partitions.
 *
 * Data plane. The batches stay slices of the request frame, in which they are checked and get their offsets.
 * An uncompressed batch is appended in the turn in which its request starts. A compressed one may have to wait for validation,
 * and later batches of its connection then wait behind it. The response waits until the log is as safe as `acks` requires.
 *
 * With acks=0 there is no response. The request's bytes count against the request budget until the batch is durable, and an error
 * closes the connection, which is the only way to report it.
 *
 * A client's write to an internal topic fails with INVALID_TOPIC_EXCEPTION. A batch that opens a transaction in its partition first
 * waits for the transaction coordinator.
 */
import type { PartitionData, Preparation } from '../../produce/append-checks.ts'
import type { RequestOf, ResponseInputOf, ResponseOf } from '../../../protocol/apis.ts'
import { errorByCode, errorCode } from '../../../protocol/errors.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import { BATCH_HEADER_BYTES, isTransactional, readBatchHeader } from '../../../records/batch-header.ts'
import { upgradeRequired, VersionLevel } from '../../../metadata/features.ts'
import { isInternalIn } from '../../../metadata/topic-name.ts'
import { RECORD_ERRORS_MAX } from '../../../records/produce-rejection.ts'
import type { Rejection } from '../../../records/produce-rejection.ts'
import { checkFraming, checkHeader, finishBatch } from '../../../records/produced-header.ts'
import type { RecordsJob, RecordsResult } from '../../../records/produced-records.ts'
import type { ValidRecords } from '../../../records/produced-records.ts'
import { checkReplicable } from '../../../replication/batch-limit.ts'
import type { Partition } from '../../../replication/partition.ts'
import { PendingProduce } from '../../produce/pending-produce.ts'
import type { PartitionResponse } from '../../produce/pending-produce.ts'
import { recordsJob } from '../../produce/records-job.ts'
import { TransactionalProduce } from '../../produce/transactional-produce.ts'
import { growthOf } from '../../produce/validation-scheduler.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { LeaderHints, NO_HINT } from './leader-hints.ts'
import { HANDLE_LOCALLY } from '../api-declaration.ts'
import type { ApiDeclaration } from '../api-declaration.ts'
import { toLeader } from '../routes.ts'
import { authorizeProduce } from './produce-rule.ts'
import type { ConditionFailure } from '../../produce/conditional-append.ts'
import { BY_STATE } from '../api-limits.ts'
import { CLIENT } from '../../../replication/writer.ts'

type Request = RequestOf<'Produce'>
type Response = ResponseOf<'Produce'>

/** Version from which topics are named by id (KIP-516). */
const TOPIC_IDS_SINCE_VERSION = 13
/** Version from which a response can name the current leader (KIP-951). */
const HINTS_SINCE_VERSION = 10
/** Version from which batches may be compressed with zstd (KIP-110). */
const ZSTD_SINCE_VERSION = 7
/** In a response: no log append time, or no offset. */
const NONE = -1
/** Shared by all successful responses; never modified. */
const NO_RECORD_ERRORS: PartitionResponse['recordErrors'] = []

export const produceApi: ApiDeclaration<'Produce'> = {
  authorize: authorizeProduce,
  handle: handleProduce,
  quota: 'produced-bytes',
  pipelining: 'record-writes',
  // The response can have up to 1,000 record errors, whatever the size of the request.
  limits: BY_STATE,
  retryError: 'NOT_LEADER_OR_FOLLOWER',
  isReadOnly: false,
  audit: 'application traffic',
  forwarding: {
    route(ports, { topicData }, apiVersion) {
      const topics = topicData.map(({ name, topicId, partitionData }) => ({
        name,
        topicId: apiVersion >= TOPIC_IDS_SINCE_VERSION ? topicId : undefined,
        indexes: partitionData.map(({ index }) => index),
      }))
      return toLeader(ports, topics)
    },
    errorResponse: (request, { services, context, wasSent }) =>
      wasSent ? refuseProduce(services, request, context, 'REQUEST_TIMED_OUT') : HANDLE_LOCALLY,
    maxWaitMs: ({ timeoutMs }) => timeoutMs,
    isLongPoll: false,
    fanOut: null,
  },
}

/** A request in progress. */
interface Call {
  readonly services: BrokerServices
  readonly context: RequestContext
  readonly acks: number
  readonly pending: PendingProduce
  /** Null without a transactional id. */
  readonly transaction: TransactionalProduce | null
  recordErrorsLeft: number
}

/** One batch of a request. */
interface Write {
  readonly topic: Request['topicData'][number]
  readonly data: PartitionData
  /** Its response belongs at `responses[index]`. */
  readonly responses: PartitionResponse[]
  readonly index: number
}

function handleProduce(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
): Response | null | Promise<Response | null> {
  const { acks, transactionalId } = request
  const refusal = refuse(services, request)
  const deadlineMs = services.clock.monotonicMs() + Math.max(0, request.timeoutMs)
  const transaction =
    transactionalId === null
      ? null
      : new TransactionalProduce(services.transactions, transactionalId, context.apiVersion)
  const pending = new PendingProduce(services, context.connection, acks === -1 ? -1 : 1, deadlineMs)
  const call: Call = { services, context, acks, pending, transaction, recordErrorsLeft: RECORD_ERRORS_MAX }
  const responses: Response['responses'] = []
  /** The last step queued for this request. It rejects if that step or an earlier one throws. */
  let lastStep: Promise<void> | null = null
  if (transaction !== null && refusal === null)
    lastStep = services.appendOrder.run(context.channel, 0, () =>
      transaction.verify(ledBatches(call, request)),
    )

  for (const topic of request.topicData) {
    const partitionResponses = new Array<PartitionResponse>(topic.partitionData.length)
    responses.push({ name: topic.name, topicId: topic.topicId, partitionResponses })
    for (let index = 0; index < topic.partitionData.length; index++) {
      const data = topic.partitionData[index]!
      if (refusal !== null) {
        partitionResponses[index] = failed(data.index, refusal.error, refusal.message)
        continue
      }
      pending.batchStarted()
      const write: Write = { topic, data, responses: partitionResponses, index }
      lastStep = services.appendOrder.run(context.channel, data.records?.length ?? 0, () =>
        validateAndAppend(call, write),
      )
    }
  }

  const answer = (): Response | null => {
    if (acks !== 0) {
      return { responses, throttleTimeMs: 0, nodeEndpoints: addHints(services, responses, context) }
    }
    const fault = responses.flatMap((topic) => topic.partitionResponses).find((one) => one.errorCode !== 0)
    if (fault !== undefined)
      context.connection.close(`Produce with acks=0 failed: ${errorByCode(fault.errorCode).name}`)
    return null
  }
  if (pending.isComplete) return lastStep === null ? answer() : lastStep.then(answer)
  return new Promise((resolve, reject) => {
    pending.whenComplete(() => resolve(answer()))
    lastStep?.catch(reject)
  })
}

function* ledBatches(call: Call, request: Request): IterableIterator<[Partition, Uint8Array]> {
  for (const topic of request.topicData) {
    for (const data of topic.partitionData) {
      const partition = findLeader(call, { topic, data })
      if (!('errorCode' in partition) && data.records !== null) yield [partition, data.records]
    }
  }
}

/** @returns Null if the batch has already been appended or rejected. */
function validateAndAppend(call: Call, write: Write): Promise<void> | null {
  const partition = findLeader(call, write)
  if ('errorCode' in partition) return refuseBatch(call, write, partition)
  const job = checkBatch(call, partition, write.data)
  if ('errorCode' in job) return refuseBatch(call, write, job)
  const records = validateRecords(call.services, partition.topic, job)
  if (!(records instanceof Promise) && !call.services.appendChecks.needsPreparation(job)) {
    conclude(call, write, partition, job, records, null)
    return null
  }
  return appendWhenReady(call, write, partition, job, records)
}

function refuseBatch(call: Call, write: Write, response: PartitionResponse): null {
  write.responses[write.index] = response
  call.pending.batchDone(0)
  return null
}

/** Waits for validation, and for whatever the topic's append checks need. */
function appendWhenReady(
  call: Call,
  write: Write,
  partition: Partition,
  job: RecordsJob,
  records: RecordsResult | Promise<RecordsResult>,
): Promise<void> | null {
  const finish = (result: RecordsResult, preparation: Preparation | null): void => {
    // Leadership or the ISR may have changed, or the topic may have been recreated with other rules.
    const current = findLeader(call, write)
    const isReplaced = current !== partition && !('errorCode' in current)
    conclude(
      call,
      write,
      isReplaced ? failed(write.data.index, 'NOT_LEADER_OR_FOLLOWER') : current,
      job,
      result,
      preparation,
    )
  }
  const prepare = (result: RecordsResult): Promise<void> | undefined =>
    call.services.appendChecks.prepare(partition, write.data, result, finish)
  return records instanceof Promise ? records.then(prepare) : (prepare(records) ?? null)
}

function validateRecords(
  services: BrokerServices,
  topic: string,
  job: RecordsJob,
): RecordsResult | Promise<RecordsResult> {
  const config = services.partitions.topicConfig(topic)
  return config.validatesKeySchema || config.validatesValueSchema
    ? services.schemaValidation.run(topic, config, job, services.validation)
    : services.validation.validate(job)
}

/** The partition, if the batch may be appended to it now; otherwise the error. */
function findLeader(
  { services, context, acks }: Call,
  { topic, data }: Pick<Write, 'topic' | 'data'>,
): Partition | PartitionResponse {
  // The client retries on another connection, and a late append would land behind its newer records. With acks=0 it does
  // not retry, and may close as soon as it has sent.
  if (acks !== 0 && context.connection.isEnding) return failed(data.index, 'NOT_LEADER_OR_FOLLOWER')
  const topicName =
    context.apiVersion >= TOPIC_IDS_SINCE_VERSION
      ? services.partitions.findTopicName(topic.topicId)
      : topic.name
  if (topicName === undefined) return failed(data.index, 'UNKNOWN_TOPIC_ID')
  if (isInternalIn(services.image(), topicName)) return failed(data.index, 'INVALID_TOPIC_EXCEPTION')
  const partition = services.partitions.lookup(topicName, data.index)
  if (typeof partition === 'string') return failed(data.index, partition)
  const refusal = partition.findRefusal(CLIENT)
  if (refusal !== null)
    return failed(data.index, refusal.error, `Cannot append the batch: ${refusal.message}`)
  // Checked before the append, so that a batch that is rejected here is not in the log (KIP-966,
  // docs/development/faults.md R13).
  if (acks === -1 && partition.isUnderMinIsr) return failed(data.index, 'NOT_ENOUGH_REPLICAS')
  return partition
}

/** Checks everything except the records. */
function checkBatch(call: Call, partition: Partition, data: PartitionData): RecordsJob | PartitionResponse {
  const { index, records: batch } = data
  const { services, context } = call
  if (batch === null)
    return failed(index, 'INVALID_RECORD', 'Cannot append the batch: the records field is null')
  const configured = services.partitions.topicConfig(partition.topic)
  const config = context.isInternal === true ? { ...configured, maxMessageBytes: Infinity } : configured
  const missingCheck = services.appendChecks.findMissing(data, config)
  if (missingCheck !== null) return failed(index, 'POLICY_VIOLATION', missingCheck)
  const framing = checkFraming(batch, config.maxMessageBytes)
  if (framing !== null) return failed(index, framing.error, framing.message)
  const header = readBatchHeader(batch, 0)
  if (call.transaction === null && isTransactional(header.attributes) && services.transactions.isEnabled) {
    return failed(
      index,
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      'Cannot append the transactional batch: the request has no transactional id',
    )
  }
  const rejection = checkHeader(header, context.apiVersion >= ZSTD_SINCE_VERSION)
  if (rejection !== null) return rejected(call, partition, rejection)
  if (isTransactional(header.attributes) && !services.transactions.isEnabled)
    return failed(index, 'INVALID_TXN_STATE', transactionsDisabled(services))
  // Internal writes skip the check of key placement, because the broker itself chooses the partition of a
  // dead letter.
  const placement =
    context.isInternal === true ? undefined : services.appendChecks.keyPlacement.of(partition, config)
  return recordsJob(batch, header, config, services.retention.clock.wallTimeMs(), placement)
}

/** Appends a batch whose records have been checked, and responds once it is acknowledged. */
function conclude(
  call: Call,
  write: Write,
  partition: Partition | PartitionResponse,
  job: RecordsJob,
  records: RecordsResult,
  preparation: Preparation | null,
): void {
  const growthBytes = growthOf(job, records)
  if ('errorCode' in partition) {
    write.responses[write.index] = partition
    call.pending.batchDone(growthBytes)
    return
  }
  const oversized =
    records.kind === 'invalid' ? null : checkReplicable(partition.leaderState, storedBytesOf(job, records))
  if (oversized !== null) {
    write.responses[write.index] = rejected(call, partition, oversized)
    call.pending.batchDone(growthBytes)
    return
  }
  const { appendChecks } = call.services
  const failure =
    records.kind === 'invalid'
      ? null
      : appendChecks.findFailure(partition, write.data, job, records, call.acks, preparation)
  if (failure !== null) {
    write.responses[write.index] = rejected(call, partition, failure)
    if (failure.isConflict !== true) call.pending.batchDone(growthBytes)
    else
      void appendChecks.confirm(partition, failure, call.pending.deadlineMs).then((error) => {
        if (error !== null) write.responses[write.index] = failed(partition.index, error)
        call.pending.batchDone(growthBytes)
      })
    return
  }
  const { response, endOffset } = append(call, partition, write.data, job, records)
  write.responses[write.index] = response
  if (response.errorCode !== 0) call.pending.batchDone(growthBytes)
  else call.pending.awaitAck(partition, endOffset, response, job.batch.length + growthBytes, growthBytes)
}

function storedBytesOf({ batch }: RecordsJob, { recompressed }: ValidRecords): number {
  return recompressed === null ? batch.length : BATCH_HEADER_BYTES + recompressed.block.length
}

interface AppendOutcome {
  /** Offset after the batch. */
  readonly endOffset: number
  readonly response: PartitionResponse
}

function append(
  call: Call,
  partition: Partition,
  data: PartitionData,
  job: RecordsJob,
  records: RecordsResult,
): AppendOutcome {
  if (records.kind === 'invalid') return { endOffset: NONE, response: rejected(call, partition, records) }
  const denied = call.transaction?.admit(partition, job.header) ?? null
  if (denied !== null)
    return { endOffset: NONE, response: failed(partition.index, denied.error, denied.message) }
  const { appendChecks, retention, counters, limits } = call.services
  const limit = limits.findAppendLimit(call.context, partition, job.header.producerId)
  if (limit !== null) {
    const message = `Cannot append the batch: ${limit}. Delete records, lower the retention or reuse producers`
    return { endOffset: NONE, response: failed(partition.index, 'POLICY_VIOLATION', message) }
  }
  const usesAppendTime = job.rules.usesAppendTime || appendChecks.needsAppendTime(data, records)
  const { batch, header } = finishBatch(
    job.batch,
    job.header,
    records,
    usesAppendTime ? retention.clock.wallTimeMs() : null,
  )
  const result = partition.appendAsLeader(batch, header)
  if (result.kind === 'rejected') return { endOffset: NONE, response: rejected(call, partition, result) }
  if (result.kind === 'appended')
    appendChecks.appended(partition, data, job, records, result.baseOffset, header)
  counters.producedBytes += job.batch.length
  limits.chargeAppend(call.context, partition, header.producerId)
  return {
    endOffset: result.lastOffset + 1,
    response: {
      index: partition.index,
      errorCode: 0,
      baseOffset: result.baseOffset,
      logAppendTimeMs: usesAppendTime ? result.appendTimeMs : NONE,
      logStartOffset: partition.startOffset,
      recordErrors: NO_RECORD_ERRORS,
      errorMessage: null,
      currentLeader: NO_HINT,
    },
  }
}

/** Errors that Kafka reports without the log start offset. */
const WITHOUT_LOG_START: ReadonlySet<ErrorName> = new Set([
  'KAFKA_STORAGE_ERROR',
  'MESSAGE_TOO_LARGE',
  'NOT_LEADER_OR_FOLLOWER',
  'UNSUPPORTED_COMPRESSION_TYPE',
])

function rejected(call: Call, partition: Partition, cause: Rejection | ConditionFailure): PartitionResponse {
  const response = failed(partition.index, cause.error, cause.message)
  if (!WITHOUT_LOG_START.has(cause.error)) response.logStartOffset = partition.startOffset
  if (cause.recordErrors !== undefined)
    response.recordErrors = cause.recordErrors.slice(0, call.recordErrorsLeft)
  call.recordErrorsLeft -= response.recordErrors.length
  return response
}

/** A response that fails every batch with a retriable error. It appends nothing. */
export function refuseProduce(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
  error: ErrorName,
): Response | null {
  if (request.acks === 0) {
    context.connection.close(`Produce with acks=0 failed: ${error}`)
    return null
  }
  const responses = request.topicData.map(({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }) => failed(index, error)),
  }))
  return { responses, throttleTimeMs: 0, nodeEndpoints: addHints(services, responses, context) }
}

/** Whether any batch has failed. */
export function hasFailed({ responses }: Pick<ResponseInputOf<'Produce'>, 'responses'>): boolean {
  for (const { partitionResponses } of responses)
    for (const response of partitionResponses) if (response.errorCode !== 0) return true
  return false
}

/** Names the current leader of each partition that this broker does not lead (KIP-951). */
function addHints(
  services: BrokerServices,
  responses: Response['responses'],
  context: RequestContext,
): Response['nodeEndpoints'] {
  if (context.apiVersion < HINTS_SINCE_VERSION || !hasFailed({ responses })) return []
  const image = services.image()
  const hints = new LeaderHints(services, context)
  const byId = context.apiVersion >= TOPIC_IDS_SINCE_VERSION
  for (const { name, topicId, partitionResponses } of responses) {
    const topicName = byId ? image.topicsById.get(topicId)?.name : name
    if (topicName === undefined) continue
    for (const response of partitionResponses)
      response.currentLeader = hints.hintFor(errorByCode(response.errorCode).name, topicName, response.index)
  }
  return hints.endpoints
}

/** What is wrong with the request as a whole, or null. */
function refuse(services: BrokerServices, request: Request): { error: ErrorName; message: string } | null {
  if (request.acks < -1 || request.acks > 1) {
    return {
      error: 'INVALID_REQUIRED_ACKS',
      message: `Cannot produce with acks=${request.acks}: expected -1, 0 or 1`,
    }
  }
  if (request.transactionalId === null) return null
  if (!services.transactions.isEnabled)
    return { error: 'INVALID_TXN_STATE', message: transactionsDisabled(services) }
  // A failover could lose an acknowledged part of a transaction that then commits.
  if (request.acks !== -1) {
    return {
      error: 'INVALID_REQUIRED_ACKS',
      message: `Cannot produce in a transaction with acks=${request.acks}: set acks=all`,
    }
  }
  return null
}

function transactionsDisabled({ image }: BrokerServices): string {
  return `Cannot produce in a transaction: ${upgradeRequired(image(), VersionLevel.TRANSACTIONS)}`
}

function failed(index: number, error: ErrorName, message?: string): PartitionResponse {
  return {
    index,
    errorCode: errorCode(error),
    baseOffset: NONE,
    logAppendTimeMs: NONE,
    logStartOffset: NONE,
    recordErrors: [],
    errorMessage: message ?? null,
    currentLeader: NO_HINT,
  }
}
