/**
 * Stops a table before it reads past offsets from which compaction may have removed a tombstone. Data plane.
 *
 * The rule is that of a mirror (`skippedCompacted` in mirror/cursor.ts): the log has a gap after records that were read, and the
 * reader has been behind for `delete.retention.ms`. A table that meets no gap never fails, however long it was idle or cut off.
 */
import { errorByCode } from '../../protocol/errors.ts'
import { BATCH_HEADER_BYTES, batchSizeAt, lastOffsetAt, recordCountAt } from '../../records/batch-header.ts'
import { ClientError } from '../client-error.ts'
import { askAnyBroker } from '../cluster/any-broker.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { nameOf } from '../cluster/leader-calls.ts'
import { fetchLocation, type AssignedPartition } from '../consumer/assigned-partition.ts'
import type { FetchGuard, PartitionResponse } from '../consumer/fetch-responses.ts'

/** The resource type in DescribeConfigs. */
const TOPIC = 2
const POLICY = 'cleanup.policy'
const RETENTION = 'delete.retention.ms'
/** The brokers' default, which is assumed if the topic's configs cannot be described. */
const DEFAULT_RETENTION_MS = 86_400_000
/** How long the described configs are used. */
const CONFIG_MS = 60_000
/** The time that a partition's first load may always take. Otherwise no table could load a topic with a retention near 0. */
const LOAD_MS = 30_000

/** Times are on the wall clock, because the monotonic one stops while a machine sleeps. */
interface Progress {
  /** No tombstone that the table needs and has not fetched was compacted before this time. */
  caughtUpMs: number
  isLoaded: boolean
  /** An end offset that the table has yet to reach, and its time. It lets a busy table advance `caughtUpMs`. */
  goal: { readonly offset: number; readonly atMs: number } | null
}

export class TombstoneGuard implements FetchGuard {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #signal: AbortSignal
  readonly #partitions = new Map<number, Progress>()
  #retention = { ms: DEFAULT_RETENTION_MS, untilMs: -Infinity }
  #isDescribing = false

  constructor(cluster: Cluster, topic: string, signal: AbortSignal) {
    this.#cluster = cluster
    this.#topic = topic
    this.#signal = signal
  }

  admits(partition: AssignedPartition, { records }: PartitionResponse): boolean {
    const progress = this.#partitions.get(partition.partition)
    if (progress === undefined || records === null || !hasGap(records, partition.fetchOffset)) return true
    const nowMs = this.#cluster.ports.clock.wallTimeMs()
    const behindMs = nowMs - progress.caughtUpMs
    if (!progress.isLoaded && behindMs < LOAD_MS) return true
    if (nowMs >= this.#retention.untilMs) {
      if (!this.#isDescribing) void this.#describe()
      return false
    }
    if (behindMs < this.#retention.ms) return true
    partition.error = new ClientError(
      'CLIENT_LOG_TRUNCATED',
      `Cannot keep the table of '${this.#topic}': it was behind in ${nameOf(partition)} for longer than ${RETENTION} (${this.#retention.ms}), so it may have missed a deletion. Create a new table`,
      fetchLocation(partition),
    )
    return false
  }

  onFetched(partition: AssignedPartition, one: PartitionResponse, sentMs: number): void {
    const { fetchOffset } = partition
    // A table that has fetched no record has no key to delete.
    if (fetchOffset === partition.origin.offset) return
    const progress = this.#partitions.get(partition.partition) ?? {
      caughtUpMs: sentMs,
      isLoaded: false,
      goal: null,
    }
    this.#partitions.set(partition.partition, progress)
    // Compaction stops at the last stable offset, so a table that waits for an open transaction is not behind.
    const end = { offset: one.lastStableOffset < 0 ? one.highWatermark : one.lastStableOffset, atMs: sentMs }
    const goal = fetchOffset >= end.offset ? end : (progress.goal ?? end)
    if (fetchOffset < goal.offset) progress.goal = goal
    else {
      progress.caughtUpMs = goal.atMs
      progress.isLoaded = true
      progress.goal = goal === end ? null : end
    }
  }

  async #describe(): Promise<void> {
    this.#isDescribing = true
    const ms = await this.#readRetention().catch((error: unknown) =>
      error instanceof ClientError && error.retriable ? null : DEFAULT_RETENTION_MS,
    )
    this.#isDescribing = false
    if (ms !== null) this.#retention = { ms, untilMs: this.#cluster.ports.clock.wallTimeMs() + CONFIG_MS }
  }

  /** Returns null if the next fetch should ask again. */
  async #readRetention(): Promise<number | null> {
    const resources = [
      { resourceType: TOPIC, resourceName: this.#topic, configurationKeys: [POLICY, RETENTION] },
    ]
    const { results } = await askAnyBroker(this.#cluster, 'DescribeConfigs', () => ({ resources }), {
      signal: this.#signal,
    })
    const { errorCode = 0, configs = [] } = results[0] ?? {}
    if (errorCode !== 0 && errorByCode(errorCode).retriable) return null
    const valueOf = (key: string): string | null => configs.find(({ name }) => name === key)?.value ?? null
    if (valueOf(POLICY)?.includes('compact') === false) return Infinity
    return Number(valueOf(RETENTION) ?? DEFAULT_RETENTION_MS)
  }
}

/** Whether an offset from `fetchOffset` to the end of the whole batches has no record. Markers and aborted records count as records. */
function hasGap(bytes: Uint8Array, fetchOffset: number): boolean {
  let nextOffset = fetchOffset
  for (let position = 0; bytes.length - position >= BATCH_HEADER_BYTES;) {
    const size = batchSizeAt(bytes, position)
    if (size < BATCH_HEADER_BYTES || size > bytes.length - position) break
    const endOffset = lastOffsetAt(bytes, position) + 1
    if (recordCountAt(bytes, position) < endOffset - nextOffset) return true
    nextOffset = Math.max(nextOffset, endOffset)
    position += size
  }
  return false
}
