/**
 * Puts the conditions of a send into batches. The broker rejects a batch as a whole, so records share one only if they
 * have the same token, and either no other condition, consecutive expected offsets, or conditions on different keys. A
 * key conflict names its records, and the other records are sent again. Records with IDs or names share batches in the same way.
 */
import {
  EXPECTED_OFFSET_HEADER,
  FENCING_TOKEN_HEADER,
  KEY_CONDITION_HEADER,
  KEYED_RECORDS_MAX,
  NO_CONDITION,
} from '../../records/append-conditions.ts'
import type { RecordInput } from '../../records/batch-builder.ts'
import { show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { findKeyRoute, type KeyRoute } from './key-routes.ts'
import { keyPartitioner, type Partitioner } from './partitioner.ts'
import type { ProducerRecord, WriteOptions } from './producer-options.ts'
import { successorError } from './condition-errors.ts'
import type { PartitionQueue } from './partition-queue.ts'
import type { ProducerBatch } from './producer-batch.ts'
import { jobOptionsOf, withJobHeaders, type JobOptions } from './job-options.ts'
import { RECORD_ERRORS_MAX } from '../../records/produce-rejection.ts'

const NAMES = ['expectedOffset', 'keyUnchangedSince', 'token'] as const

/** Each is a number or `NO_CONDITION`. */
type ConditionValues = Readonly<Record<(typeof NAMES)[number], number>>

/** The conditions of one `send` or `sendAll`. */
export interface SendConditions extends ConditionValues {
  readonly job: JobOptions | null
  /**
   * Whether the send has several records with an expected offset or a key condition. They get a batch of their own, or none of
   * them is sent.
   */
  readonly isAtomic: boolean
  /** The earlier sends whose records end at this send's expected offset. */
  readonly predecessors: SendConditions[]
  /** The queue of the first record, and the send's failure. Set only for an atomic send, or a send with an expected offset. */
  queue: PartitionQueue | null
  failure: Error | null
  /** The batch of an atomic send. */
  batch: ProducerBatch | null
}

export function conditionsOf(
  options: WriteOptions,
  recordCount: number,
): SendConditions | ClientError | null {
  const { expectedOffset, keyUnchangedSince, token } = options
  const job = jobOptionsOf(options, recordCount)
  if (job instanceof ClientError) return job
  if (job === null && expectedOffset === undefined && keyUnchangedSince === undefined && token === undefined)
    return null
  for (const name of NAMES) {
    const value = options[name]
    if (value !== undefined && !(Number.isSafeInteger(value) && value >= 0))
      return badArgument(`Cannot use ${name}: ${show(value)}, expected a whole number from 0`)
  }
  if (expectedOffset !== undefined && keyUnchangedSince !== undefined)
    return badArgument('Cannot send with both expectedOffset and keyUnchangedSince: choose one')
  return {
    expectedOffset: expectedOffset ?? NO_CONDITION,
    keyUnchangedSince: keyUnchangedSince ?? NO_CONDITION,
    token: token ?? NO_CONDITION,
    isAtomic: (expectedOffset ?? keyUnchangedSince) !== undefined && recordCount > 1,
    job,
    predecessors: [],
    queue: null,
    failure: null,
    batch: null,
  }
}

/** Records a send's failure at once, before its promise rejects, so that the sends that expect to follow it fail too. */
export function noteFailure(conditions: SendConditions | null, error: Error): void {
  if (conditions !== null && conditions.expectedOffset !== NO_CONDITION) conditions.failure ??= error
}

/**
 * Finds the partition in which one of the client's `Table`s expects a record with a key condition. Null if the application
 * chooses the partition itself.
 */
export function findRoute(
  cluster: Cluster,
  { partitioner }: { readonly partitioner: Partitioner },
  { topic, partition }: Pick<ProducerRecord, 'topic' | 'partition'>,
  key: Uint8Array | null,
  { keyUnchangedSince }: SendConditions,
): KeyRoute | null {
  if (keyUnchangedSince === NO_CONDITION || key === null) return null
  const route = findKeyRoute(cluster, topic, key, keyUnchangedSince, partition ?? null)
  if (route === null || typeof partition === 'number') return route
  return route.isNew && partitioner !== keyPartitioner ? null : route
}

/** @throws {ClientError} If the record cannot go to this queue under its conditions. */
export function checkQueue(conditions: SendConditions, queue: PartitionQueue, key: Uint8Array | null): void {
  if (conditions.queue !== null && conditions.queue !== queue) throw spreadError(conditions)
  if (conditions.isAtomic || conditions.expectedOffset !== NO_CONDITION) conditions.queue = queue
  if (conditions.keyUnchangedSince !== NO_CONDITION && key === null)
    throw badArgument(`Cannot send to '${queue.topic}' with keyUnchangedSince: the record has no key`)
  // Fail this send if a send that it expects to follow has failed in the same partition. One that failed before it had a
  // partition counts too, because it may have been meant for this partition.
  for (const { failure, queue: other } of conditions.predecessors)
    if (failure !== null && (other ?? queue) === queue)
      throw successorError({ topic: queue.topic, partition: queue.partition, recordCount: 1 }, failure)
}

export function mayJoin(
  batch: ProducerBatch,
  conditions: SendConditions | null,
  key: Uint8Array | null,
): boolean {
  if (conditions === null) return batch.requiredChecks === 0
  if (conditions.isAtomic || conditions.token !== batch.token) return false
  if (batch.duplicateChecks !== (conditions.job?.checks ?? 0)) return false
  if (batch.onePriorityQueue !== (conditions.job?.onePriorityQueue ?? '')) return false
  // Limit the record count, so that one response can name all duplicates.
  if (batch.duplicateChecks !== 0) return batch.recordCount < RECORD_ERRORS_MAX
  if (conditions.keyUnchangedSince !== NO_CONDITION)
    return !batch.isAtomic && batch.recordCount < KEYED_RECORDS_MAX && batch.keys?.has(key!.join()) === false
  if (batch.keys !== null) return false
  return conditions.expectedOffset === (batch.expectedOffset === NO_CONDITION ? NO_CONDITION : endOf(batch))
}

/** Gives a new batch the conditions. @returns The record with its headers. */
export function enterBatch(
  conditions: SendConditions,
  batch: ProducerBatch,
  input: RecordInput,
): RecordInput {
  let isFirst = batch.recordCount === 0
  if (isFirst) {
    batch.expectedOffset = conditions.expectedOffset
    batch.token = conditions.token
    batch.isAtomic = conditions.isAtomic
    batch.duplicateChecks = conditions.job?.checks ?? 0
    batch.onePriorityQueue = conditions.job?.onePriorityQueue ?? ''
  }
  if (conditions.isAtomic) conditions.batch = batch
  if (conditions.keyUnchangedSince !== NO_CONDITION) {
    const keys = (batch.keys ??= new Set())
    isFirst = keys.size < keys.add(input.key!.join()).size
  }
  return withConditions(
    conditions.job === null ? input : withJobHeaders(input, conditions.job),
    conditions,
    isFirst,
  )
}

export function hasId(conditions: SendConditions | null): boolean {
  return (conditions?.job?.id ?? null) !== null
}

/**
 * Adds the condition headers to a record, replacing its own headers of these names.
 *
 * @param isFirst - Whether the record is the first of its batch (for an expected offset) or of its key (for a key condition).
 * That record's condition covers the later records.
 */
export function withConditions(
  input: RecordInput,
  { expectedOffset, keyUnchangedSince, token }: ConditionValues,
  isFirst: boolean,
): RecordInput {
  const name = keyUnchangedSince === NO_CONDITION ? EXPECTED_OFFSET_HEADER : KEY_CONDITION_HEADER
  const offset = Math.max(expectedOffset, keyUnchangedSince)
  const hasOffset = offset !== NO_CONDITION
  const hasToken = token !== NO_CONDITION
  if (!isFirst && !hasToken && input.headers === undefined) return input
  const headers = (input.headers ?? []).filter(
    ({ key }) => !(hasOffset && key === name) && !(hasToken && key === FENCING_TOKEN_HEADER),
  )
  if (hasOffset && isFirst) headers.push({ key: name, value: digitsOf(offset) })
  if (hasToken) headers.push({ key: FENCING_TOKEN_HEADER, value: digitsOf(token) })
  return { key: input.key, value: input.value, timestamp: input.timestamp, headers }
}

/** The later batches that expect to be appended at the end of this one, directly or through each other. */
export function successorsOf(queue: PartitionQueue, batch: ProducerBatch): ProducerBatch[] {
  if (batch.expectedOffset === NO_CONDITION) return []
  const successors: ProducerBatch[] = []
  const batches = queue.batches()
  let endOffset = endOf(batch)
  for (const later of batches.slice(batches.indexOf(batch) + 1)) {
    if (later.expectedOffset !== endOffset) continue
    successors.push(later)
    endOffset = endOf(later)
  }
  return successors
}

export function spreadError({ expectedOffset }: SendConditions): ClientError {
  const option = expectedOffset === NO_CONDITION ? 'keyUnchangedSince' : 'expectedOffset'
  return badArgument(`Cannot send with ${option}: the records go to more than one partition`)
}

function endOf({ expectedOffset, recordCount }: ProducerBatch): number {
  return expectedOffset + recordCount
}

function digitsOf(value: number): Uint8Array {
  const text = String(value)
  const digits = new Uint8Array(text.length)
  for (let index = 0; index < text.length; index++) digits[index] = text.charCodeAt(index)
  return digits
}

function badArgument(message: string): ClientError {
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}
