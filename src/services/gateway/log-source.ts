/**
 * Reads committed records from this broker's replica while that is in sync, and otherwise from the leader.
 *
 * Invariant: only the leader reports a gap, and a truncation only after the metadata has confirmed that it still leads. A follower
 * or a replaced leader may just lack records that the stream got elsewhere.
 */
import { AssertionError } from '../../base/assert.ts'
import { LATEST, listOffsets } from '../../broker/calls/leader-offsets.ts'
import { mayBeReplaced } from '../../broker/partitions/may-be-replaced.ts'
import type { TopicImage } from '../../metadata/cluster-image.ts'
import { errorCode } from '../../protocol/errors.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { FIND_OFFSETS, READ_RECORDS } from './broker-access.ts'
import type { BrokerAccess } from './broker-access.ts'
import type { Position } from './event-id.ts'
import type { TopicIdPartition } from './record-event.ts'
import { chunksOf } from './record-chunks.ts'
import type { FetchedRecords, RecordChunk } from './record-chunks.ts'
import { SharedQueries } from './waits.ts'

/** The pause after a failed read. */
export const RETRY_MS = 100
/** Streams of a partition that stays unreadable for this long are ended, since another broker may be able to read it. */
export const UNREADABLE_MS = 15_000
const READ_COMMITTED = 1
const FETCH_BYTES = 256 * 1024
const LOOKUP_MS = 2000
/** A controller that has lost its quorum confirms its own old metadata until it resigns, which takes 3 s. */
const STALE_CONTROLLER_MS = 5000

export interface Gap {
  readonly reason: 'records-deleted' | 'log-truncated' | 'scan-limit'
  readonly to: Position
}

export class LogSource {
  readonly #broker: BrokerAccess
  readonly #codecs = new CodecSet({ canWrite: false })
  readonly #lookups = new SharedQueries<Position[] | null>()
  readonly #startOffsets = new WeakMap<TopicIdPartition, number>()
  readonly #unknownEpochSinceMs = new WeakMap<Position, number>()
  #warnedAtMs = -Infinity

  constructor(broker: BrokerAccess) {
    this.#broker = broker
  }

  /** Makes one read. @param onChunk - Resolves to false to discard the remaining runs. */
  async read(
    topicPartition: TopicIdPartition,
    from: Position,
    waitMs: number,
    onChunk: (chunk: RecordChunk) => Promise<boolean>,
  ): Promise<Gap | 'read' | 'failed'> {
    try {
      let result = this.#isInSyncFollower(topicPartition)
        ? await this.#fetch(topicPartition, from, waitMs, true)
        : null
      if (result === null || 'reason' in result)
        result = await this.#fetch(topicPartition, from, waitMs, false)
      if (result !== null && 'reason' in result && result.reason === 'log-truncated')
        result = (await this.#broker.syncMetadata())
          ? await this.#fetch(topicPartition, from, 0, false)
          : null
      if (result !== null && 'reason' in result && this.#mayBeFromNewerLeader(topicPartition, from))
        return 'failed'
      if (result === null || 'reason' in result) return result ?? 'failed'
      for await (const chunk of chunksOf(topicPartition, from, result, this.#codecs))
        if (!(await onChunk(chunk))) break
      return 'read'
    } catch (error) {
      if (!(error instanceof Error) || error instanceof AssertionError) throw error
      this.#warn(topicPartition, error)
      return 'failed'
    }
  }

  /** The log start offset, by the local replica and the last read. */
  startOffsetOf(topicPartition: TopicIdPartition): number {
    const replica = this.#broker.services.partitions.lookupReplica(
      topicPartition.topic,
      topicPartition.partition,
    )
    return Math.max(
      this.#startOffsets.get(topicPartition) ?? 0,
      typeof replica === 'string' ? 0 : replica.startOffset,
    )
  }

  /** The position of each partition at a time, `EARLIEST` or `LATEST`. Null if a leader does not respond. */
  locate(topic: TopicImage, timestamp: number): Promise<Position[] | null> {
    const indexes = [...topic.partitions.keys()]
    return this.#lookups.run(`${topic.id} ${indexes.length} ${timestamp}`, async () => {
      // The end comes first: a record that is written between the two lookups must not be skipped.
      const ends = timestamp < 0 ? [] : await this.listOffsets(topic.id, indexes, LATEST)
      const found = ends && (await this.listOffsets(topic.id, indexes, timestamp))
      return found?.map((position, index) => (position.offset < 0 ? ends![index]! : position)) ?? null
    })
  }

  /** @returns Positions by partition index. */
  async listOffsets(
    topicId: string,
    indexes: readonly number[],
    timestamp: number,
  ): Promise<Position[] | null> {
    const topic = this.#broker.services.image().topicsById.get(topicId)
    if (topic === undefined) return null
    const positions: Position[] = []
    const unknown: Pick<TopicIdPartition, 'topic' | 'partition'>[] = []
    for (const partition of indexes) {
      const end = timestamp === LATEST ? this.#findLocalEnd(topic.name, partition) : null
      if (end === null) unknown.push({ topic: topic.name, partition })
      else positions[partition] = end
    }
    if (unknown.length === 0) return positions
    const fields = { timestamp, isolationLevel: READ_COMMITTED, timeoutMs: LOOKUP_MS }
    const found = await listOffsets(this.#broker.calls, FIND_OFFSETS, unknown, fields)
    for (const { partition, offset, leaderEpoch } of found)
      positions[partition] = { offset, epoch: leaderEpoch, isExact: false }
    return found.length === unknown.length ? positions : null
  }

  /** What ListOffsets would respond here. Its handler leaves 4 kB in the old generation, as much as a stream takes. */
  #findLocalEnd(topic: string, index: number): Position | null {
    const { services } = this.#broker
    const partition = services.partitions.lookup(topic, index)
    if (typeof partition === 'string' || partition.isEndUncertain || mayBeReplaced(services, partition))
      return null
    return { offset: partition.lastStableOffset, epoch: partition.leaderEpoch, isExact: false }
  }

  /** Whether the position has an epoch that is unknown here, and this broker may yet learn of it. */
  #mayBeFromNewerLeader({ topicId, partition }: TopicIdPartition, from: Position): boolean {
    const { clock, image } = this.#broker.services
    const leaderEpoch = image().topicsById.get(topicId)?.partitions[partition]?.leaderEpoch ?? Infinity
    if (this.#broker.calls.isAlone || from.epoch <= leaderEpoch) return false
    const sinceMs = this.#unknownEpochSinceMs.get(from) ?? clock.monotonicMs()
    this.#unknownEpochSinceMs.set(from, sinceMs)
    return clock.monotonicMs() - sinceMs < STALE_CONTROLLER_MS
  }

  #isInSyncFollower({ topicId, partition }: TopicIdPartition): boolean {
    const { image, config, isHeard } = this.#broker.services
    const state = image().topicsById.get(topicId)?.partitions[partition]
    return (
      state !== undefined && state.leader !== config.nodeId && state.isr.includes(config.nodeId) && isHeard()
    )
  }

  async #fetch(
    topicPartition: TopicIdPartition,
    from: Position,
    maxWaitMs: number,
    isLocal: boolean,
  ): Promise<FetchedRecords | Gap | null> {
    const { image, config } = this.#broker.services
    const { topicId, partition } = topicPartition
    const { leader = null, leaderEpoch = -1 } = image().topicsById.get(topicId)?.partitions[partition] ?? {}
    if (leader === null) return null
    const partitions = [
      {
        partition,
        currentLeaderEpoch: leaderEpoch,
        fetchOffset: from.offset,
        lastFetchedEpoch: from.epoch,
        partitionMaxBytes: FETCH_BYTES,
      },
    ]
    // A follower serves a fetch that names any rack.
    const request = {
      maxWaitMs,
      minBytes: 1,
      maxBytes: FETCH_BYTES,
      isolationLevel: READ_COMMITTED,
      rackId: isLocal ? ' ' : '',
      topics: [{ topicId, partitions }],
    }
    const outcome = await this.#broker.calls.toNode(isLocal ? config.nodeId : leader, READ_RECORDS, request)
    const found = typeof outcome === 'string' ? undefined : outcome.responses[0]?.partitions[0]
    if (found === undefined) return null
    const { logStartOffset, lastStableOffset } = found
    if (found.errorCode === errorCode('OFFSET_OUT_OF_RANGE')) {
      if (from.offset < logStartOffset) return gap('records-deleted', logStartOffset, leaderEpoch)
      return from.offset > found.highWatermark ? gap('log-truncated', lastStableOffset, leaderEpoch) : null
    }
    if (found.errorCode !== 0) return null
    this.#startOffsets.set(topicPartition, logStartOffset)
    const { epoch, endOffset } = found.divergingEpoch
    // The copy keeps no larger buffer alive.
    if (endOffset < 0)
      return { bytes: new Uint8Array(found.records ?? []), aborted: found.abortedTransactions ?? [] }
    // An epoch in which nothing was written is unknown to later leaders.
    if (!from.isExact && endOffset >= from.offset)
      return this.#fetch(topicPartition, { ...from, epoch }, maxWaitMs, isLocal)
    return gap('log-truncated', Math.min(endOffset, from.offset), epoch)
  }

  #warn({ topic, partition }: TopicIdPartition, error: Error): void {
    const { clock, logger } = this.#broker.services
    if (clock.monotonicMs() - this.#warnedAtMs < UNREADABLE_MS) return
    this.#warnedAtMs = clock.monotonicMs()
    logger.warn('Cannot read a partition for event streams; retrying at the same offset', {
      event: 'gateway.read_failed',
      topic,
      partition,
      error,
    })
  }
}

function gap(reason: Gap['reason'], offset: number, epoch: number): Gap {
  return { reason, to: { offset, epoch, isExact: false } }
}
