/**
 * Keeps the batches of an idempotent producer in order when one of them failed on its way to a leader, for one connection.
 *
 * A client sends batch 2 before it has the response to batch 1. Suppose that batch 1 reached a former leader,
 * and batch 2 arrives when this broker knows the new leader. Batch 2 would then reach the new leader first,
 * and a leader without state for the producer cannot detect that a batch is missing. A client that connects
 * to leaders directly is safe, because both batches go to the old leader. So the batches after a failed one
 * are rejected with NOT_LEADER_OR_FOLLOWER until the failed batch is retried. That retry comes first, because
 * the client retries in order.
 *
 * The retry may never arrive here, if the client has sent it to another leader over another connection.
 * Leadership may then return, and a later batch arrives here for the first time. That batch is rejected once.
 * When it is retried, the client has received both failures, whose responses were in order, and has retried
 * the earlier batch elsewhere:
 *
 *   client                      this broker                      another
 *     1 ─────────────────────────> fails: entry {1}
 *     1 ─────────────────────────────────────────────────────────> written
 *     2 ─────────────────────────> rejected: entry {1, 2}             (leadership has come back)
 *     2 ─────────────────────────> accepted, no entry
 *
 * Invariant: there is an entry for each partition and producer that has failed batches, none of which has
 * been retried here. A producer that has begun a new epoch has abandoned the batches of the old one.
 */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import {
  BATCH_HEADER_BYTES,
  baseSequenceAt,
  producerEpochAt,
  producerIdAt,
} from '../../records/batch-header.ts'

type Request = RequestOf<'Produce'>
type Response = ResponseInputOf<'Produce'>

/**
 * The maximum number of (partition, producer) pairs with failed batches that one connection tracks, at about 300 bytes each. A
 * connection that needs more is closed.
 */
export const GUARDED_MAX = 1_000
/**
 * A failed batch stops blocking its producer's later batches after this many ms, because the client has stopped retrying it.
 * Clients retry for two minutes by default.
 */
const ENTRY_AGE_MS_MAX = 300_000

/**
 * The number of failed or rejected batches remembered for one partition and producer. An idempotent producer has at most five in
 * flight (KIP-98), so older ones must have been retried on another broker.
 */
const SEQUENCES_MAX = 16

interface Failed {
  readonly producerEpoch: number
  /** The base sequences of the failed batch and of the batches that were rejected after it. Never empty. */
  readonly baseSequences: number[]
  readonly atMs: number
}

export class ProduceGuard {
  readonly #failed = new Map<string, Failed>()

  /** Whether a request may proceed, because it overtakes no failed batch. @param nowMs - Monotonic. */
  admits(request: Request, nowMs: number): boolean {
    if (this.#failed.size === 0) return true
    const again: string[] = []
    for (const batch of batchesOf(request)) {
      const failed = this.#failed.get(batch.key)
      if (failed === undefined) continue
      const isPast = batch.producerEpoch !== failed.producerEpoch || nowMs - failed.atMs > ENTRY_AGE_MS_MAX
      if (!isPast && !failed.baseSequences.includes(batch.baseSequence)) return false
      again.push(batch.key)
    }
    for (const key of again) this.#failed.delete(key)
    return true
  }

  /** Records the batches that failed with a retriable error. @returns Why the connection must be closed, or null. */
  recordFailure(request: Request, { responses }: Response, nowMs: number): string | null {
    const codes = new Map<string, number>()
    for (const { name, topicId, partitionResponses } of responses)
      for (const { index, errorCode } of partitionResponses)
        if (errorCode !== 0) codes.set(partitionKeyOf(name ?? '', topicId ?? ZERO_UUID, index), errorCode)
    for (const { key, partitionKey, producerEpoch, baseSequence } of batchesOf(request)) {
      const code = codes.get(partitionKey)
      if (code === undefined || !errorByCode(code).retriable) continue
      const known = this.#failed.get(key)
      if (known === undefined || known.producerEpoch !== producerEpoch) {
        this.#failed.set(key, { producerEpoch, baseSequences: [baseSequence], atMs: nowMs })
        continue
      }
      known.baseSequences.push(baseSequence)
      if (known.baseSequences.length > SEQUENCES_MAX) known.baseSequences.shift()
    }
    return this.#failed.size > GUARDED_MAX
      ? `batches to more than ${GUARDED_MAX} partitions have failed`
      : null
  }
}

/** The batches of idempotent producers in a request. A malformed batch is skipped here, and rejected by its leader. */
function* batchesOf({ topicData }: Request) {
  for (const { name, topicId, partitionData } of topicData) {
    for (const { index, records } of partitionData) {
      if (records === null || records.length < BATCH_HEADER_BYTES) continue
      const producerId = producerIdAt(records, 0)
      if (producerId < 0) continue
      const partitionKey = partitionKeyOf(name, topicId, index)
      yield {
        partitionKey,
        key: `${partitionKey} ${producerId}`,
        producerEpoch: producerEpochAt(records, 0),
        baseSequence: baseSequenceAt(records, 0),
      }
    }
  }
}

/** A key for a partition, whether the request identifies its topic by name or by ID. */
function partitionKeyOf(name: string, topicId: string, index: number): string {
  return `${topicId} ${name} ${index}`
}
