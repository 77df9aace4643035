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

/** Entries of one connection, some 300 bytes each. One that would need more is closed: then nothing overtakes anything. */
export const GUARDED_MAX = 1_000
/**
 * The age in ms after which an entry is ignored, because the client has stopped retrying its batch. Clients
 * retry for two minutes by default.
 */
const GIVEN_UP_MS = 300_000

/**
 * The number of most recent batches that an entry remembers. An idempotent producer has at most five in
 * flight (KIP-98), so earlier ones have been sent elsewhere.
 */
const SEQUENCES_MAX = 16

interface Failed {
  readonly producerEpoch: number
  /** Of the batches that failed or were refused since. Never empty. */
  readonly baseSequences: number[]
  readonly atMs: number
}

export class ProduceGuard {
  readonly #failed = new Map<string, Failed>()

  /** More partitions failed than are kept track of: the connection has to be closed. */
  get isOverrun(): boolean {
    return this.#failed.size > GUARDED_MAX
  }

  /** Whether a request may proceed, because it overtakes no failed batch. @param nowMs - Monotonic. */
  admits(request: Request, nowMs: number): boolean {
    if (this.#failed.size === 0) return true
    const again: string[] = []
    for (const batch of batchesOf(request)) {
      const failed = this.#failed.get(batch.key)
      if (failed === undefined) continue
      const isPast = batch.producerEpoch !== failed.producerEpoch || nowMs - failed.atMs > GIVEN_UP_MS
      if (!isPast && !failed.baseSequences.includes(batch.baseSequence)) return false
      again.push(batch.key)
    }
    for (const key of again) this.#failed.delete(key)
    return true
  }

  /** Notes the batches of a request that failed, or was not admitted, and may come again. */
  note(request: Request, { responses }: Response, nowMs: number): void {
    const codes = new Map<string, number>()
    for (const { name, topicId, partitionResponses } of responses)
      for (const { index, errorCode } of partitionResponses)
        if (errorCode !== 0) codes.set(placeOf(name ?? '', topicId ?? ZERO_UUID, index), errorCode)
    for (const { key, place, producerEpoch, baseSequence } of batchesOf(request)) {
      const code = codes.get(place)
      if (code === undefined || !errorByCode(code).retriable) continue
      const known = this.#failed.get(key)
      if (known === undefined || known.producerEpoch !== producerEpoch) {
        this.#failed.set(key, { producerEpoch, baseSequences: [baseSequence], atMs: nowMs })
        continue
      }
      known.baseSequences.push(baseSequence)
      if (known.baseSequences.length > SEQUENCES_MAX) known.baseSequences.shift()
    }
  }
}

/** Batches of idempotent producers; a batch that cannot be read is refused by who appends. */
function* batchesOf({ topicData }: Request) {
  for (const { name, topicId, partitionData } of topicData) {
    for (const { index, records } of partitionData) {
      if (records === null || records.length < BATCH_HEADER_BYTES) continue
      const producerId = producerIdAt(records, 0)
      if (producerId < 0) continue
      const place = placeOf(name, topicId, index)
      yield {
        place,
        key: `${place} ${producerId}`,
        producerEpoch: producerEpochAt(records, 0),
        baseSequence: baseSequenceAt(records, 0),
      }
    }
  }
}

/** As the request named it: by name or by id. */
function placeOf(name: string, topicId: string, index: number): string {
  return `${topicId} ${name} ${index}`
}
