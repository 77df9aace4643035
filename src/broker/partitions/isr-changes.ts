/**
 * Batches ISR changes into AlterPartition requests. Changes that partitions propose while a request is in
 * flight go into the next request. A broker with a thousand partitions thus sends a few requests, not a
 * thousand. Control plane.
 *
 * Invariants:
 * - One request is in flight at a time, and changes are sent in the order in which they were proposed.
 * - A request lists a partition only once, or the results in the response would be ambiguous. A partition
 *   proposes one change at a time. So a change that is still queued when the partition proposes the next one
 *   was made obsolete by a metadata image, and is never sent.
 * - Every change gets an outcome: the controller's, or "unknown".
 */
import type { Clock } from '../../env/index.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import type { AlterOutcome } from '../../replication/isr-state.ts'
import type { IsrChange, IsrPort } from '../../replication/partition-state.ts'

/** The most partitions in one request, because the controller writes them as one batch. */
const CHANGES_PER_REQUEST_MAX = 1000
/** The timeout for the controller's response, in ms. The partition then retries. */
const TIMEOUT_MS = 5000
/** The leader recovery state RECOVERED (KIP-704). */
const RECOVERED = 0

/** The errors that reject only this ISR change, so that a different change may still succeed. */
const REFUSED: ReadonlySet<string> = new Set(['INELIGIBLE_REPLICA'])
/** The errors that mean that the leader's view of the partition is stale. */
const STALE_VIEW_ERRORS: ReadonlySet<string> = new Set([
  'FENCED_LEADER_EPOCH',
  'INVALID_REQUEST',
  'INVALID_UPDATE_VERSION',
  'NEW_LEADER_ELECTED',
  'UNKNOWN_TOPIC_ID',
])

type Request = RequestOf<'AlterPartition'>
type Response = ResponseOf<'AlterPartition'>
type PartitionRequest = Request['topics'][number]['partitions'][number]
type PartitionAnswer = Response['topics'][number]['partitions'][number]

export interface IsrChangesOptions {
  readonly clock: Clock
  readonly nodeId: number
  readonly brokerEpoch: () => number
  /** Sends the request to the active controller. Never rejects. */
  readonly send: (request: Request, timeoutMs: number) => Promise<Response>
}

interface Waiting {
  readonly change: IsrChange
  readonly settle: (outcome: AlterOutcome) => void
}

export class IsrChanges implements IsrPort {
  readonly #options: IsrChangesOptions
  /** The queued changes by partition, oldest first. */
  readonly #waiting = new Map<string, Waiting>()
  #isSending = false

  constructor(options: IsrChangesOptions) {
    this.#options = options
  }

  alterPartition(change: IsrChange): Promise<AlterOutcome> {
    const key = `${change.topicId} ${change.index}`
    this.#waiting.get(key)?.settle({ kind: 'rejected', error: 'INVALID_UPDATE_VERSION' })
    this.#waiting.delete(key)
    return new Promise((settle) => {
      this.#waiting.set(key, { change, settle })
      if (this.#isSending) return
      this.#isSending = true
      // Send at the end of the event-loop turn, because one follower fetch may bring a thousand partitions in sync at once.
      this.#options.clock.endOfTurn(() => void this.#sendAll())
    })
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.size > 0) {
      const changes: Waiting[] = []
      for (const [key, waiting] of this.#waiting) {
        this.#waiting.delete(key)
        if (changes.push(waiting) === CHANGES_PER_REQUEST_MAX) break
      }
      await this.#send(changes)
    }
    this.#isSending = false
  }

  async #send(changes: readonly Waiting[]): Promise<void> {
    const { nodeId, brokerEpoch, send } = this.#options
    const topics = new Map<string, PartitionRequest[]>()
    for (const { change } of changes) {
      const partitions = topics.get(change.topicId)
      if (partitions === undefined) topics.set(change.topicId, [toRequest(change)])
      else partitions.push(toRequest(change))
    }
    const request: Request = {
      brokerId: nodeId,
      brokerEpoch: brokerEpoch(),
      topics: Array.from(topics, ([topicId, partitions]) => ({ topicId, partitions })),
    }
    const response = await send(request, TIMEOUT_MS)
    const answers = new Map<string, PartitionAnswer>()
    for (const { topicId, partitions } of response.topics)
      for (const partition of partitions) answers.set(`${topicId} ${partition.partitionIndex}`, partition)
    for (const { change, settle } of changes) {
      const answer = answers.get(`${change.topicId} ${change.index}`)
      settle(answer === undefined ? outcomeOf(response.errorCode, null) : outcomeOf(answer.errorCode, answer))
    }
  }
}

function toRequest({ index, leaderEpoch, partitionEpoch, newIsr }: IsrChange): PartitionRequest {
  return {
    partitionIndex: index,
    leaderEpoch,
    partitionEpoch,
    leaderRecoveryState: RECOVERED,
    newIsrWithEpochs: newIsr.map(({ brokerId, brokerEpoch }) => ({ brokerId, brokerEpoch })),
  }
}

function outcomeOf(code: number, answer: PartitionAnswer | null): AlterOutcome {
  const error = errorByCode(code).name
  if (error === 'NONE' && answer !== null)
    return { kind: 'altered', partitionEpoch: answer.partitionEpoch, isr: answer.isr }
  if (REFUSED.has(error)) return { kind: 'rejected', error }
  return { kind: STALE_VIEW_ERRORS.has(error) ? 'stale' : 'unknown', error }
}
