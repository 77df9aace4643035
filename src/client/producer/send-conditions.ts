/**
 * Puts the `expectedOffset` and `token` of a send into batches. The broker refuses a batch as a whole, so records share one only
 * if they must share their fate: they have the same token, and either no expected offset or consecutive ones.
 */
import {
  EXPECTED_OFFSET_HEADER,
  FENCING_TOKEN_HEADER,
  NO_CONDITION,
} from '../../records/append-conditions.ts'
import type { RecordInput } from '../../records/batch-builder.ts'
import { show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import type { PartitionQueue } from './partition-queue.ts'
import type { ProducerBatch } from './producer-batch.ts'

/** Of one `send` or `sendAll`. */
export interface SendConditions {
  readonly expectedOffset: number
  readonly token: number
  /** Several records with an expected offset. They get a batch of their own, or none of them is sent. */
  readonly isAtomic: boolean
  /** Of an atomic send: where its first record went, and why one of its records cannot be sent. */
  queue: PartitionQueue | null
  batch: ProducerBatch | null
  failure: Error | null
}

export function conditionsOf(
  options: { readonly expectedOffset?: number | undefined; readonly token?: number | undefined },
  recordCount: number,
): SendConditions | ClientError | null {
  const { expectedOffset, token } = options
  if (expectedOffset === undefined && token === undefined) return null
  return (
    findFault('expectedOffset', expectedOffset) ??
    findFault('token', token) ?? {
      expectedOffset: expectedOffset ?? NO_CONDITION,
      token: token ?? NO_CONDITION,
      isAtomic: expectedOffset !== undefined && recordCount > 1,
      queue: null,
      batch: null,
      failure: null,
    }
  )
}

export function mayJoin(batch: ProducerBatch, conditions: SendConditions | null): boolean {
  if (conditions === null) return batch.expectedOffset === NO_CONDITION && batch.token === NO_CONDITION
  if (conditions.isAtomic || conditions.token !== batch.token) return false
  return conditions.expectedOffset === (batch.expectedOffset === NO_CONDITION ? NO_CONDITION : endOf(batch))
}

/** Gives a new batch the conditions. @returns The record with its headers. */
export function enterBatch(
  conditions: SendConditions,
  queue: PartitionQueue,
  batch: ProducerBatch,
  input: RecordInput,
): RecordInput {
  const isFirst = batch.recordCount === 0
  if (isFirst) {
    batch.expectedOffset = conditions.expectedOffset
    batch.token = conditions.token
    batch.isAtomic = conditions.isAtomic
  }
  if (conditions.isAtomic) {
    conditions.queue = queue
    conditions.batch = batch
  }
  return withConditions(input, conditions.expectedOffset, conditions.token, isFirst)
}

/** Replaces the record's own headers of these names. The first record's expected offset implies those of the others. */
export function withConditions(
  input: RecordInput,
  expectedOffset: number,
  token: number,
  isFirst: boolean,
): RecordInput {
  const hasOffset = expectedOffset !== NO_CONDITION
  const hasToken = token !== NO_CONDITION
  if (!isFirst && !hasToken && input.headers === undefined) return input
  const headers = (input.headers ?? []).filter(
    ({ key }) =>
      !(hasOffset && key === EXPECTED_OFFSET_HEADER) && !(hasToken && key === FENCING_TOKEN_HEADER),
  )
  if (hasOffset && isFirst) headers.push({ key: EXPECTED_OFFSET_HEADER, value: digitsOf(expectedOffset) })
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

export function spreadError(): ClientError {
  const message = 'Cannot send with expectedOffset: the records go to more than one partition'
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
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

function findFault(name: string, value: number | undefined): ClientError | null {
  if (value === undefined || (Number.isSafeInteger(value) && value >= 0)) return null
  const message = `Cannot use ${name}: ${show(value)}, expected a whole number from 0`
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}
