/**
 * Makes topics follow a source whose log has diverged from theirs: an old primary after a switch or failover (a return), or a copy whose
 * source was truncated or recreated (a resync).
 *
 *   fence ─► find the common prefix ─► copy the tail to a topic of its own ─► report ─► truncate ─► follow
 *
 * Invariant (docs/development/faults.md MR7): nothing is truncated before the tail is committed elsewhere. Each step can be repeated.
 */
import { pushAll } from '../base/arrays.ts'
import { BackupClient } from '../client/backup/backup-client.ts'
import { ClientError } from '../client/client-error.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../metadata/topic-name.ts'
import { MirrorState, NEW_MIRRORED_PARTITION, type MirroredTopic } from '../protocol/messages/mirrors.ts'
import { lastOffsetAt } from '../records/batch-header.ts'
import { BATCHES_MAX } from '../records/restored-batches.ts'
import { findCommonEnd, readRange, type OffsetRange } from './compare-logs.ts'
import { atSource } from './findings.ts'
import { mapConcurrently } from '../base/map-concurrently.ts'
import { readPositions, writePositions } from './positions.ts'
import { linkedPartitions } from './select-links.ts'
import { nameOf, partitionOf, partitionsOf, type Link, type Sides } from './side.ts'
import type { LinkMode } from './link-mode.ts'
import { newLink, type Survey } from './survey.ts'
import { findCompacted, findTopicsWith } from './config-queries.ts'
import { PositionCeilings } from './position-ceilings.ts'

const PARTITIONS_AT_ONCE = 8
const TAIL_CONFIGS = {
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'max.message.bytes': String(2 ** 31 - 1),
}

export interface Tail extends TopicPartition {
  /** The offset below which both logs are equal. */
  readonly commonEndOffset: number
  readonly endOffset: number
  /** The number of committed records from `commonEndOffset` on. */
  readonly recordCount: number
  /** The topic that preserves these records at their original offsets; null if there are none, or in a dry run. */
  readonly keptIn: string | null
  /** Whether the truncation may empty the partition. That can happen if it is compacted, is tiered, or has overlapping transactions. */
  readonly mayBeEmptied: boolean
}

export interface RejoinReport {
  readonly tails: readonly Tail[]
  /** Where the copy continues, by partition name. 0 means that the partition is copied again. Empty in a dry run. */
  readonly resumeOffsets: ReadonlyMap<string, number>
  readonly findings: readonly MirrorFinding[]
}

export interface RejoinOptions {
  readonly isDryRun: boolean
  readonly copiesPositions: boolean
  /**
   * Called once the tails (the target's records after the point where the logs diverge) are copied to separate topics. Nothing is
   * truncated if it rejects.
   */
  readonly beforeTruncation: (tails: readonly Tail[]) => Promise<void>
}

/** The known bounds on where the common prefix of a partition's two logs ends. */
export interface PrefixBound extends TopicPartition {
  /** The latest offset at which the common prefix can end. */
  readonly endOffset: number
  /** The offset from which the logs may differ, even if later records are equal. */
  readonly doubtOffset: number
}

/**
 * Finds where each log diverges, and copies the target's records after that point to a tail topic.
 *
 * @param fenced - The mirror states of the topics at the target; empty in a dry run.
 */
export async function setTailsAside(
  sides: Sides,
  seen: Survey,
  bounds: readonly PrefixBound[],
  fenced: readonly Link[],
): Promise<Tail[]> {
  const { source, target, signal } = sides
  const names = [...new Set(bounds.map(({ topic }) => topic))]
  const compacted = await findCompacted(sides, names)
  const tiered = await findTopicsWith(target, names, 'remote.storage.enable', 'true', signal)
  const shared = bounds.filter(({ endOffset }) => endOffset > 0)
  const sourceStarts = await atSource(source.getOffsets(shared, 'start', signal))
  const sourceEnds = await atSource(source.getOffsets(shared, 'stable', signal))
  const sourceRanges = new Map(
    shared.map((bound, index) => [bound, [sourceStarts[index]!, sourceEnds[index]!] as const]),
  )
  const [starts, ends] = [
    await target.getOffsets(bounds, 'start', signal),
    await target.getOffsets(bounds, 'stable', signal),
  ]
  const links = new Map(fenced.map((link) => [link.name, link]))
  return mapConcurrently([...bounds.entries()], PARTITIONS_AT_ONCE, async ([index, bound]) => {
    const { topic, partition, doubtOffset } = bound
    const [sourceStart, sourceEnd] = sourceRanges.get(bound) ?? [0, 0]
    const [startOffset, endOffset] = [starts[index]!, ends[index]!]
    const prefixEnd = Math.min(bound.endOffset, sourceEnd, endOffset)
    const prefix = {
      topic,
      partition,
      startOffset: Math.min(prefixEnd, Math.max(startOffset, sourceStart)),
      endOffset: prefixEnd,
    }
    const commonEndOffset = await findCommonEnd(sides, prefix, compacted.has(topic), doubtOffset)
    const tail = { topic, partition, startOffset: Math.max(startOffset, commonEndOffset), endOffset }
    const link = links.get(topic)
    const { partitionCount } = seen.targetTopics.get(topic)!
    let name = link === undefined ? null : tailTopicOf(link, '')
    const recordCount = await copyTail(sides, tail, name, partitionCount)
    // The target's records after the point where the logs diverge are saved in a separate topic. If that topic already exists but
    // lacks some of them, use a new one, because an earlier attempt may have started saving at a later offset.
    if (
      link !== undefined &&
      recordCount > 0 &&
      (await countKept(sides, { ...tail, topic: name! })) < recordCount
    ) {
      name = tailTopicOf(link, `-from-${tail.startOffset}`)
      await copyTail(sides, tail, name, partitionCount)
    }
    return {
      topic,
      partition,
      commonEndOffset,
      endOffset,
      recordCount,
      keptIn: recordCount > 0 ? name : null,
      mayBeEmptied:
        commonEndOffset < endOffset &&
        (compacted.has(topic) || tiered.has(topic) || (await mayOverlap(sides, { topic, partition }))),
    }
  })
}

/** Whether several producers have written transactions to the target's partition. */
async function mayOverlap({ target, signal }: Sides, partition: TopicPartition): Promise<boolean> {
  const producers = await target.admin.describeProducers([partition], { signal })
  return (
    producers.filter((each) => (each.coordinatorEpoch ?? each.transactionStartOffset) !== null).length > 1
  )
}

/**
 * The name of the topic that saves the target's records after the point where the logs diverge. It includes the change counter
 * (`generation`) of the topic's mirror state, so it stays the same when a command is retried, but differs for each later
 * divergence.
 */
function tailTopicOf({ name, generation, topicId }: Link, variant: string): string {
  const suffix = `.tail-${generation}${variant}`
  if (name.length + suffix.length <= TOPIC_NAME_LENGTH_MAX) return name + suffix
  return `${name.slice(0, TOPIC_NAME_LENGTH_MAX - suffix.length - topicId.length)}${topicId}${suffix}`
}

async function countKept(sides: Sides, range: OffsetRange): Promise<number> {
  const [endOffset] = await sides.target.getOffsets([range], 'end', sides.signal)
  return copyTail(sides, { ...range, endOffset: endOffset! }, null, 0)
}

async function createTailTopic(
  { target: { admin }, signal }: Pick<Sides, 'target' | 'signal'>,
  name: string,
  partitions: number,
  replicaCount: number,
): Promise<void> {
  const create = (replicationFactor: number): Promise<unknown> =>
    admin.createTopics([{ name, partitions, replicationFactor, configs: TAIL_CONFIGS }], {
      signal,
      ifNotExists: true,
    })
  try {
    await create(replicaCount)
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'INVALID_REPLICATION_FACTOR') throw error
    // Retry with no more replicas than there are live brokers. The controller places no replica on a broker that is down if that
    // broker is being removed.
    const { brokers } = await admin.describeCluster({ signal })
    await create(Math.min(replicaCount, brokers.filter(({ isFenced }) => !isFenced).length))
  }
}

/**
 * Copies a tail (the target's records after the point where the logs diverge) to another topic.
 *
 * @param topic - The destination; null only counts the records.
 * @returns The number of records.
 */
async function copyTail(
  { target, signal }: Sides,
  tail: OffsetRange,
  topic: string | null,
  partitions: number,
): Promise<number> {
  const backups = new BackupClient(target.client)
  const { partition } = tail
  let recordCount = 0
  let keptEnd: number | null = null
  for await (const chunk of readRange(target, tail, signal)) {
    recordCount += chunk.recordCount
    if (topic === null || chunk.batches.length === 0) continue
    if (keptEnd === null) {
      const { replicas } = target.cluster.findPartition(tail.topic, partition)!
      await createTailTopic({ target, signal }, topic, partitions, replicas.length)
      keptEnd = (await target.getOffsets([{ topic, partition }], 'end', signal))[0]!
    }
    const startOffset: number = keptEnd
    const batches = chunk.batches.filter((batch) => lastOffsetAt(batch, 0) >= startOffset)
    for (let index = 0; index < batches.length; index += BATCHES_MAX) {
      const some = batches.slice(index, index + BATCHES_MAX)
      const endOffset = lastOffsetAt(some.at(-1)!, 0) + 1
      await backups.restoreBatches(
        {
          topic,
          partition,
          startOffset: keptEnd,
          endOffset,
          logStartOffset: tail.startOffset,
          batches: some,
        },
        { signal },
      )
      keptEnd = endOffset
    }
  }
  return recordCount
}

/**
 * Tells the target to truncate topics that no longer accept writes. @param offsetOf - Returns the offset at which each partition
 * is truncated.
 */
export function beginTruncation(
  { target, signal }: Sides,
  seen: Survey,
  fenced: readonly Link[],
  chooseMode: (link: Link) => LinkMode,
  offsetOf: (partition: TopicPartition) => number,
  sinceOf: (partition: TopicPartition) => number,
): Promise<Link[]> {
  const changes = fenced.map((link): MirroredTopic => ({
    ...newLink(seen, link.name, link.topicId, chooseMode(link)),
    version: link.version,
    partitions: partitionsOf(link.name, seen.targetTopics.get(link.name)!.partitionCount).map((partition) => {
      const offset = offsetOf(partition)
      return {
        ...NEW_MIRRORED_PARTITION,
        offset,
        cutStableOffset: offset,
        cutEndOffset: offset,
        sinceMs: sinceOf(partition),
      }
    }),
  }))
  return target.enter(MirrorState.RETURNING, changes, signal)
}

/** Waits until every in-sync replica has truncated, lowers the positions, and lets the mirror continue. */
export async function finishTruncation(
  sides: Sides,
  seen: Survey,
  links: readonly Link[],
  copiesPositions: boolean,
): Promise<Omit<RejoinReport, 'tails'>> {
  const { source, target, signal } = sides
  const partitions = linkedPartitions(links, seen.targetTopics)
  const resumeOffsets = new Map(
    (await target.getEnds(partitions, signal)).map((end) => [nameOf(end), end.endOffset]),
  )
  const shared = partitions.filter(
    ({ topic, partition }) => partition < (seen.sourceTopics.get(topic)?.partitionCount ?? 0),
  )
  const starts = await atSource(source.getOffsets(shared, 'start', signal))
  const startByName = new Map(shared.map((each, index) => [nameOf(each), starts[index]!]))
  const findings: MirrorFinding[] = []
  await PositionCeilings.forget(
    target.client,
    links.map(({ name }) => name),
    signal,
  )
  if (copiesPositions && links.length > 0) {
    const positions = await atSource(
      readPositions(source.client, new Set(links.map(({ name }) => name)), { signal }),
    )
    const endOf = (topic: string, partition: number): number | null =>
      resumeOffsets.get(nameOf({ topic, partition })) ?? null
    pushAll(findings, [
      ...positions.findings,
      ...(await writePositions(target.client, positions, endOf, { signal }, true)),
    ])
  }
  const changes = links.map((link) => ({
    ...link,
    partitions: partitionsOf(link.name, link.partitions.length).map((partition) => {
      const offset = resumeOffsets.get(nameOf(partition))!
      const expiredEndOffset = startByName.get(nameOf(partition)) ?? 0
      return {
        ...NEW_MIRRORED_PARTITION,
        offset,
        sourceEpoch: source.leaderEpochOf(partition),
        cutStableOffset: offset,
        cutEndOffset: offset,
        expiredEndOffset,
        sinceMs:
          offset === 0
            ? Math.floor(target.clock.wallTimeMs())
            : partitionOf(link, partition.partition).sinceMs,
      }
    }),
  }))
  await target.enter(MirrorState.FOLLOWING, changes, signal)
  return { resumeOffsets, findings }
}
