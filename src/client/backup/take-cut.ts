/**
 * The client's side of a consistent cut (src/services/cuts/cuts.ts): it reads group positions while the brokers hold back
 * transaction commits (the "hold"), and retries on failure.
 */
import { backoffMs } from '../../base/backoff.ts'
import { within } from '../../base/wait.ts'
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { CutStep } from '../../protocol/messages/cut.ts'
import type { DroppedTransaction } from '../../records/dropped-transactions.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import type { AdminOptions } from '../admin/admin-types.ts'
import { pause, settledBy } from '../abortable-waits.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'

const ATTEMPTED = 'Cannot take a consistent cut'
const BACKOFF = { initialMs: 100, maxMs: 2000 }
const STEP_TIMEOUT_MS = 3000
/** The time limit for reading group positions while the brokers hold back commits: half of the longest time for which they do so. */
const HELD_READ_MS = 2500
/** After this many reads of the positions have exceeded `HELD_READ_MS`, the positions are read before commits are held back instead. */
const SLOW_READS_MAX = 3

/** The committed records of one partition at a cut. */
export interface CutRange extends TopicPartition {
  readonly topicId: string
  /** No record in the range has a later leader epoch. */
  readonly leaderEpoch: number
  readonly startOffset: number
  /** Every transaction below this offset has ended. */
  readonly stableOffset: number
  readonly endOffset: number
  /** The transactions from `stableOffset` on that are not in the cut. */
  readonly dropped: readonly DroppedTransaction[]
  /** True if the partition is compacted. Its compaction is paused for as long as the cut is renewed. */
  readonly isPinned: boolean
}

/** What a cut covers. Each function is called several times. */
export interface CutSources<Positions> {
  topics(options: AdminOptions): Promise<readonly string[]>
  positions(options: AdminOptions): Promise<Positions>
}

/** A consistent snapshot of several partitions, which splits no transaction. */
export interface Cut<Positions> {
  readonly id: string
  readonly timestampMs: number
  readonly ranges: readonly CutRange[]
  readonly positions: Positions
  /**
   * True if the positions could not be read in the time for which commits were held back. They were then read earlier, and are
   * older than the records.
   */
  readonly arePositionsEarly: boolean
}

/** Takes a consistent cut: end offsets that split no transaction. @returns Null if the cluster cannot take cuts. */
export async function takeCut<Positions>(
  requests: AdminRequests,
  sources: CutSources<Positions>,
  options: AdminOptions,
): Promise<Cut<Positions> | null> {
  const { clock, random } = requests.cluster.ports
  const { signal } = options
  const deadlineMs = clock.monotonicMs() + requests.timeoutMs(options)
  let slowReadCount = 0
  for (let attempt = 1; ; attempt++) {
    const topics = await sources.topics(options)
    // Read the positions once before the brokers hold back commits. This also finds the coordinators and connects to them, for
    // which there is no time while commits are held.
    const early = await sources.positions(options)
    let cutId: string | null = null
    try {
      const hold = await step(requests, { step: CutStep.HOLD, topics }, signal)
      cutId = hold.cutId
      const arePositionsEarly = slowReadCount >= SLOW_READS_MAX
      const held = await withinHold(requests, signal, (limits) =>
        Promise.all([sources.topics(limits), arePositionsEarly ? early : sources.positions(limits)]),
      )
      if (held === null) {
        slowReadCount++
        throw retriable('topics and group positions could not be read in time')
      }
      const [current, positions] = held
      // Retry if a topic was created meanwhile, because a transaction may have written both to the new topic and to a topic in the cut.
      if (new Set([...topics, ...current]).size > new Set(topics).size)
        throw retriable('a topic was created meanwhile')
      const { timestampMs, partitions } = await step(
        requests,
        { ...hold, step: CutStep.FINISH, topics },
        signal,
      )
      return { id: cutId, timestampMs, ranges: partitions, positions, arePositionsEarly }
    } catch (error) {
      if (cutId !== null) await releaseCut(requests, cutId)
      if (!(error instanceof ClientError)) throw error
      if (error.code === 'UNSUPPORTED_VERSION' || error.code === 'CLIENT_UNSUPPORTED_BY_BROKER') return null
      const mayPass = error.retriable || error.code === 'UNKNOWN_TOPIC_OR_PARTITION'
      if (!mayPass || clock.monotonicMs() >= deadlineMs) throw error
    }
    await pause(clock, backoffMs(BACKOFF, attempt, random), ATTEMPTED, signal)
    await requests.refresh({ signal, timeoutMs: STEP_TIMEOUT_MS })
  }
}

/**
 * Renews the pins that keep compaction from changing the cut's records.
 * @returns The pinned ranges whose leaders do not confirm their pins.
 */
export async function renewCut(
  requests: AdminRequests,
  { id, ranges }: Cut<unknown>,
  signal: AbortSignal | undefined,
): Promise<CutRange[]> {
  const keyOf = ({ topicId, partition }: Pick<CutRange, 'topicId' | 'partition'>): string =>
    `${topicId} ${partition}`
  const { pinned } = await step(requests, { step: CutStep.RENEW, cutId: id }, signal)
  const confirmed = new Set(pinned.map(keyOf))
  return ranges.filter((range) => range.isPinned && !confirmed.has(keyOf(range)))
}

export async function releaseCut(requests: AdminRequests, cutId: string): Promise<void> {
  const { clock } = requests.cluster.ports
  // Ignore a failure, because the brokers release held commits and paused compaction by themselves after a timeout.
  const releasing = step(requests, { step: CutStep.RELEASE, cutId }, undefined).catch(() => undefined)
  await settledBy(clock, clock.monotonicMs() + STEP_TIMEOUT_MS, releasing)
}

interface Step {
  readonly step: number
  readonly cutId?: string
  readonly metadataOffset?: number
  readonly topics?: readonly string[]
}

async function step(
  requests: AdminRequests,
  { step: kind, cutId = ZERO_UUID, metadataOffset = -1, topics = [] }: Step,
  signal: AbortSignal | undefined,
): Promise<ResponseOf<'TakeCut'>> {
  const request = { step: kind, cutId, metadataOffset, topics }
  const response = await requests.change(
    'TakeCut',
    ATTEMPTED,
    { signal, timeoutMs: STEP_TIMEOUT_MS },
    () => request,
  )
  if (response.errorCode !== 0) throw brokerError(ATTEMPTED, response.errorCode, response.errorMessage)
  return response
}

/**
 * Runs `read` within the time for which the brokers hold back commits.
 * @returns Null if `read` takes too long, in which case it is aborted.
 */
async function withinHold<T>(
  requests: AdminRequests,
  signal: AbortSignal | undefined,
  read: (limits: AdminOptions) => Promise<T>,
): Promise<T | null> {
  const { clock } = requests.cluster.ports
  const timeout = new AbortController()
  const reading = read({
    signal: AbortSignal.any(signal === undefined ? [timeout.signal] : [signal, timeout.signal]),
  })
  try {
    return (await within(clock, HELD_READ_MS, reading)) ?? null
  } finally {
    timeout.abort()
  }
}

function retriable(cause: string): ClientError {
  return new ClientError('CLIENT_TIMED_OUT', `${ATTEMPTED}: ${cause}`, { retriable: true })
}
