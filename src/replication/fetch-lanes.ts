/**
 * The two fetch sessions ("lanes") with one leader, each on its own connection, so that small writes do not wait behind bulk data.
 *
 *   main lane ── a topic has `bulkBytes` in one response ──> bulk lane
 *             <── its responses stay below a quarter of that for `QUIET_MS`
 *
 * Invariants:
 * - A partition is in one lane. All partitions are in the main lane while the bulk lane's connection is not
 *   open.
 * - The bulk session names the main session, and the leader ends both together (replica-sessions.ts). After
 *   any failure, all partitions start again in a new main session, so no request that is still in flight can
 *   report an older position.
 */
import { Turns } from '../base/turns.ts'
import { isBytes } from '../bytes/is-bytes.ts'
import type { Clock } from '../env/index.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import { NO_SESSION } from './fetch-sessions.ts'
import type { Partition } from './partition.ts'
import {
  ReplicaFetcher,
  type FetchLink,
  type ReplicaFetcherOptions,
  type ReplicaFetcherPorts,
} from './replica-fetcher.ts'

/** The connection of the bulk lane: the second fetch session with a leader, which carries the topics with much data. */
export interface BulkLink extends FetchLink {
  /** A topic with at least this many bytes in one fetch response moves to the second fetch session, which carries bulk data. */
  readonly bulkBytes: number
  /** Whether the connection is open. If not, it starts to open. */
  connect(): boolean
}

type TopicResponse = ResponseOf<'Fetch'>['responses'][number]

const QUIET_MS = 10_000
/**
 * The initial response size limit of the fetch session for low-volume topics, as a multiple of `bulkBytes`. The limit can double
 * with each response. A topic with a burst thus moves to the separate session for bulk data before much of the burst is in
 * flight.
 */
const FIRST_RESPONSE_FACTOR = 4

/**
 * While small writes compete for the event loop, a response in the fetch session for high-volume topics is limited to the bytes
 * that this rate (128 MB/s) transfers in one round trip. A larger response would hold up the event loop.
 */
const CONTENDED_BYTES_PER_MS = 128 * 1024
const CONTENDED_BYTES_MIN = 256 * 1024

export class FetchLanes {
  readonly #clock: Clock
  readonly #main: ReplicaFetcher
  readonly #bulk: ReplicaFetcher | null = null
  #mainBytesMax = 0
  /**
   * The IDs of the topics that have had large fetch responses since the last periodic check. That check moves the other topics
   * out of the bulk data session.
   */
  readonly #busyIds = new Set<string>()
  #reviewAtMs = 0
  /**
   * The shortest round trip of a fetch in the bulk data session, since the last periodic check of which topics still belong in
   * that session.
   */
  #roundTripMs = Infinity

  constructor(ports: ReplicaFetcherPorts, options: ReplicaFetcherOptions, link?: BulkLink) {
    this.#clock = ports.clock
    if (link === undefined) {
      this.#main = new ReplicaFetcher(ports, options)
      return
    }
    const onFailed = (reason: string): void => {
      this.#main.restart(reason)
      bulk.abandon(this.#main)
    }
    this.#main = new ReplicaFetcher(ports, {
      ...options,
      lane: {
        initialSessionId: () => NO_SESSION,
        responseBytesMax: () => Math.max(FIRST_RESPONSE_FACTOR * link.bulkBytes, this.#mainBytesMax),
        onResponse: (response, bytes) => this.#onMainResponse(bulk, link, response, bytes),
        onFailed,
      },
    })
    const bulk = (this.#bulk = new ReplicaFetcher(ports, {
      ...options,
      link: { call: (request, timeoutMs, lease) => this.#timed(link.call(request, timeoutMs, lease)) },
      lane: {
        initialSessionId: () => this.#main.sessionId,
        responseBytesMax: () => this.#bulkBytesMax(),
        onResponse: (response, bytes) => this.#onBulkResponse(bulk, link, response, bytes),
        onFailed,
      },
    }))
  }

  add(partition: Partition): void {
    this.#laneOf(partition).add(partition)
  }

  remove(partition: Partition): void {
    this.#laneOf(partition).remove(partition)
  }

  /**
   * Why the partition is not being replicated, or null. A failure of either fetch session with the leader is recorded on the main
   * fetcher.
   */
  failureOf(partition: Partition): string | null {
    return this.#main.failure ?? this.#laneOf(partition).failureOf(partition)
  }

  /** Whether one of the two fetch sessions with the leader has partitions but has received no response since the last call. */
  takeUnresponsive(): boolean {
    return [this.#main.takeUnresponsive(), this.#bulk?.takeUnresponsive()].includes(true)
  }

  close(): void {
    this.#main.close()
    this.#bulk?.close()
  }

  #laneOf(partition: Partition): ReplicaFetcher {
    return this.#bulk?.has(partition) === true ? this.#bulk : this.#main
  }

  #timed<T>(response: Promise<T>): Promise<T> {
    const sentMs = this.#clock.monotonicMs()
    const record = (): void =>
      void (this.#roundTripMs = Math.min(this.#roundTripMs, this.#clock.monotonicMs() - sentMs))
    // Ignore a failed fetch here: the caller gets the same promise and handles the error.
    response.then(record, () => undefined)
    return response
  }

  /**
   * The size limit of the next response in the fetch session for high-volume topics. It is a power of two, because each change of
   * the limit costs a request.
   */
  #bulkBytesMax(): number {
    if (!Turns.of(this.#clock).isContended) return Infinity
    return Math.max(
      CONTENDED_BYTES_MIN,
      2 ** Math.ceil(Math.log2(this.#roundTripMs * CONTENDED_BYTES_PER_MS)),
    )
  }

  #onMainResponse(bulk: ReplicaFetcher, link: BulkLink, response: ResponseOf<'Fetch'>, bytes: number): void {
    this.#mainBytesMax = 2 * bytes
    if (bytes > 0 && bytes < link.bulkBytes && bulk.size > 0) Turns.of(this.#clock).noteSmallWrite()
    if (bytes < link.bulkBytes) return
    const topicIds = findLarge(response.responses, link.bulkBytes)
    if (topicIds.length === 0) return
    // A high-volume topic is about to move to its own fetch session, so raise this session's response size limit by a fixed step
    // instead of doubling it. The limit must still grow in case the other session's connection cannot be opened.
    this.#mainBytesMax = bytes + link.bulkBytes
    if (!link.connect()) return
    for (const id of topicIds) this.#busyIds.add(id)
    this.#main.handOver(topicIds, bulk)
  }

  #onBulkResponse(bulk: ReplicaFetcher, link: BulkLink, response: ResponseOf<'Fetch'>, bytes: number): void {
    const busyBytes = link.bulkBytes / 4
    if (bytes >= busyBytes) for (const id of findLarge(response.responses, busyBytes)) this.#busyIds.add(id)
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#reviewAtMs) return
    this.#reviewAtMs = nowMs + QUIET_MS
    const quietIds = [...bulk.topicIds].filter((id) => !this.#busyIds.has(id))
    this.#busyIds.clear()
    this.#roundTripMs = Infinity
    if (quietIds.length > 0) bulk.handOver(quietIds, this.#main)
  }
}

/**
 * The IDs of the topics that have at least `bytesMin` bytes of records in a fetch response. A topic that is listed several times
 * is counted in total.
 */
function findLarge(topics: readonly TopicResponse[], bytesMin: number): string[] {
  const bytesById = new Map<string, number>()
  for (const { topicId, partitions } of topics) {
    let bytes = bytesById.get(topicId) ?? 0
    for (const { records } of partitions) if (isBytes(records)) bytes += records.length
    bytesById.set(topicId, bytes)
  }
  const ids: string[] = []
  for (const [id, bytes] of bytesById) if (bytes >= bytesMin) ids.push(id)
  return ids
}
