/**
 * Fails over: makes mirrored topics writable without contacting their source. Each step is stored, so the command can be repeated
 * after an interruption.
 *
 *   FOLLOWING ─► SEALED ─────────────────────────────► SWITCHED
 *                   └─► REWINDING ─► ABORTING ──────────┘          in consistent mode
 */
import { ClientError } from '../client/client-error.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { MirrorFinding, MirrorStatus } from '../health/mirror-status.ts'
import { MirrorState, NEW_MIRRORED_PARTITION } from '../protocol/messages/mirrors.ts'
import { finding, MirrorError, throwIfAny } from './findings.ts'
import { UNKNOWN_POSITIONS, writePositions } from './positions.ts'
import { MODE_FIELDS } from './link-mode.ts'
import { exclusively } from './locks.ts'
import { linkedPartitions, selectLinks, withQueues } from './select-links.ts'
import { nameOf, partitionOf, type Link, type LogEnd, type Sides, type Topic } from './side.ts'
import type { StateCopier } from './state-copier.ts'
import { dropFromStatus, findGaps, readStatus } from './status.ts'
import type { TopicFilter } from './topic-filter.ts'
import { addSwitchedTopics } from './switched-topics.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import { findUnderMinIsr } from './under-min-isr.ts'

const { FOLLOWING, SEALED, REWINDING, ABORTING, SWITCHED, READ_ONLY, RETURNING } = MirrorState
const ABORT_ATTEMPTS_MAX = 50
const RETRY_MS = 200
const NO_CUT = {
  ...finding('no-cut', 'the cut', 'Cannot fail over to a cut: none was copied completely'),
  remedy: 'To keep what was copied, although transactions may be partial, add --keep-all',
}

type Target = Omit<Sides, 'source'>

export interface FailoverOptions {
  readonly filter: TopicFilter
  readonly isDryRun: boolean
  /**
   * Only for a consistent mirror: keep the records that were copied after the last complete cut (a set of offsets that splits no
   * transaction), although they may include partial transactions.
   */
  readonly keepsAll: boolean
  readonly stateCopiers: readonly StateCopier[]
}

export interface FailoverReport {
  /** When the source last responded to the mirror. Records that the source accepted later may be lost too. Null if the time is unknown. */
  readonly sourceSeenMs: number | null
  readonly partitions: readonly (TopicPartition & {
    /** The offset from which the source's records are lost. */
    readonly keptEndOffset: number
    /** The source's end offset, as the mirror last reported it. */
    readonly sourceEndOffset: number | null
  })[]
  /** How many copied offsets lie after the last cut, as the mirror last reported. `keepsAll` would keep them. */
  readonly afterCutCount: number
  /** The findings that the mirror had reported, and that the failover does not resolve. */
  readonly findings: readonly MirrorFinding[]
}

export function failOver(target: Target, options: FailoverOptions): Promise<FailoverReport> {
  return exclusively(target, (held) => run(held, options)).catch((error: unknown) => {
    if (!(error instanceof ClientError && error.code === 'NOT_ENOUGH_REPLICAS')) throw error
    const remedy =
      'Start its replicas, lower its min.insync.replicas or leave it out with --exclude, and repeat the failover'
    throw new MirrorError([{ ...finding('target-unavailable', 'the target', error.message), remedy }])
  })
}

async function run(
  sides: Target,
  { filter, isDryRun, keepsAll, stateCopiers }: FailoverOptions,
): Promise<FailoverReport> {
  const { mirror, target, signal } = sides
  const own = [...(await target.listLinks(signal)).values()].filter(
    (link) => link.mirror === mirror && link.state !== READ_ONLY,
  )
  let links = selectLinks(
    own,
    await withQueues(filter, target, signal),
    `the topics of mirror ${mirror}`,
  ).filter(isCopy)
  const rewinds = ({ isConsistent, state }: Link): boolean =>
    isConsistent && !keepsAll && (state === FOLLOWING || state === SEALED || state === RETURNING)
  // A `cutMs` of 0 stands for the ends before a topic's first transaction, which are no cut for other topics.
  if (links.some((link) => rewinds(link) && link.cutMs < 0) && own.every(({ cutMs }) => cutMs <= 0))
    throw new MirrorError([NO_CUT])
  const [topics, status] = [await target.listTopics(signal), await readStatus(sides)]
  const reported = new Map(status?.partitions.map((each) => [nameOf(each), each.sourceEndOffset]))
  const report = (kept: readonly Link[], expired: readonly MirrorFinding[]): FailoverReport => ({
    sourceSeenMs: status && seenMsOf(status, kept),
    afterCutCount: countAfterCut(status, kept),
    partitions: linkedPartitions(kept, topics).map(({ topic, partition }) => ({
      topic,
      partition,
      sourceEndOffset: reported.get(nameOf({ topic, partition })) ?? null,
      keptEndOffset: partitionOf(
        kept.find(({ name }) => name === topic)!,
        partition,
      ).offset,
    })),
    findings: [
      ...expired,
      ...(status?.findings ?? []).filter(
        ({ code }) =>
          code !== 'source-unreachable' &&
          code !== 'expired' &&
          code !== 'tombstones-missed' &&
          code !== 'no-cut',
      ),
    ],
  })
  const expired = links.flatMap(findGaps)
  /** Moves the mirrored topics for which `isDue` is true to a new mirror state, after `prepare` has set their offsets. */
  const step = async (
    state: number,
    isDue: (link: Link) => boolean,
    prepare: (due: Link[]) => Link[] | Promise<Link[]>,
  ): Promise<void> => {
    const changed = new Map(
      (await target.enter(state, await prepare(links.filter(isDue)), signal)).map((link) => [
        link.name,
        link,
      ]),
    )
    links = links.map((link) => changed.get(link.name) ?? link)
  }
  const atCut = (due: readonly Link[]): Link[] =>
    due.map((link) => withPartitions(link, topics, ({ cutEndOffset: offset }) => ({ offset })))
  const atEnds = async (due: readonly Link[]): Promise<Link[]> =>
    withEnds(due, topics, await target.getEnds(linkedPartitions(due, topics), signal))

  if (isDryRun) {
    throwIfAny(await findUnderMinIsr(sides, linkedPartitions(links, topics)))
    const plain = links.filter((link) => !rewinds(link))
    const partitions = linkedPartitions(plain, topics)
    const ends = await target.getOffsets(partitions, 'end', signal)
    const current = plain.map((link) =>
      withPartitions(link, topics, ({ offset }) => ({
        offset: Math.min(ends.shift()!, link.state === RETURNING ? offset : Infinity),
      })),
    )
    return report([...atCut(links.filter(rewinds)), ...current], expired)
  }
  await step(
    FOLLOWING,
    ({ state }) => state === RETURNING,
    (due) => afterTruncation(sides, due, topics),
  )
  await step(
    SEALED,
    ({ state }) => state === FOLLOWING,
    (due) => due,
  )
  await step(REWINDING, rewinds, atCut)
  await step(ABORTING, ({ isConsistent, state }) => isConsistent && state !== ABORTING, atEnds)
  await abortOpenTransactions(
    sides,
    links.filter(({ state }) => state === ABORTING),
    topics,
  )
  if (links.length > 0) await raiseNumbers(sides, stateCopiers)
  await addSwitchedTopics(sides, links)
  await step(
    SWITCHED,
    () => true,
    async (due) =>
      [
        ...due.filter(({ state }) => state === ABORTING),
        ...(await atEnds(due.filter(({ state }) => state === SEALED))),
      ].map((link) => ({ ...link, term: link.term + 1 })),
  )
  await dropFromStatus(sides, new Set(links.map(({ name }) => name)))
  return report(links, expired)
}

async function raiseNumbers(
  { mirror, target, signal }: Target,
  copiers: readonly StateCopier[],
): Promise<void> {
  const round = { mirror, source: null, target: target.client, isSourceMillrace: true, signal }
  for (const copier of copiers)
    await copier.beforeOpening(round).catch((error: unknown) => {
      if (signal.aborted || !(error instanceof Error)) throw error
      throw new MirrorError([
        finding('state-failed', copier.name, `Cannot take over the ${copier.name}: ${error.message}`),
      ])
    })
}

function countAfterCut(status: MirrorStatus | null, kept: readonly Link[]): number {
  const links = new Map(kept.map((link) => [link.name, link]))
  return (status?.partitions ?? []).reduce((sum, { topic, partition, copiedEndOffset }) => {
    const link = links.get(topic)
    return link?.isConsistent === true
      ? sum + Math.max(0, (copiedEndOffset ?? 0) - partitionOf(link, partition).offset)
      : sum
  }, 0)
}

/**
 * The time up to which all these topics are known to be copied. The source may have responded for some partitions long after it
 * last did for another.
 */
function seenMsOf(
  { sourceSeenMs, updatedMs, partitions }: MirrorStatus,
  links: readonly Link[],
): number | null {
  if (sourceSeenMs === null) return null
  const names = new Set(links.map(({ name }) => name))
  return partitions
    .filter(({ topic }) => names.has(topic))
    .reduce((ms, { lagMs }) => Math.min(ms, updatedMs - lagMs), sourceSeenMs)
}

/**
 * Makes this cluster's read-only topics writable again after the cluster that took over from it is lost. The topics became
 * read-only in a planned switch, or when this cluster began to turn into a mirror (`millrace mirror return`).
 * @returns The names of the topics.
 */
export function reopenTopics(sides: Target, filter: TopicFilter, isDryRun: boolean): Promise<string[]> {
  return exclusively(sides, async ({ mirror, target, signal }) => {
    const fenced = [...(await target.listLinks(signal)).values()].filter(
      (link) => link.mirror === mirror && link.state === READ_ONLY,
    )
    const links = selectLinks(
      fenced,
      await withQueues(filter, target, signal),
      `the topics that mirror ${mirror} has made read-only`,
    )
    const topics = await target.listTopics(signal)
    const ends = await target.getEnds(linkedPartitions(links, topics), signal)
    // Raise the topic's term, the number that orders its takeovers, by 2. The lost cluster's term is at most 1 higher than the
    // current one, so this cluster becomes the newer primary. If the lost cluster later comes back as a mirror, `millrace mirror
    // return` finds where the two logs diverge.
    const opened = links.map((link) => ({
      ...withPartitions(link, topics, () => ({ ...NEW_MIRRORED_PARTITION, offset: ends.shift()!.endOffset })),
      term: link.term + 2,
      ...MODE_FIELDS['on-demand'],
      sourceTopicId: link.successorTopicId,
      clusterIds: link.clusterIds.slice(0, 1),
    }))
    if (!isDryRun) await target.enter(SWITCHED, opened, signal)
    return links.map(({ name }) => name)
  })
}

/**
 * Completes a `millrace mirror return` or `resync` (see rejoin.ts) that was interrupted while it truncated the target's logs. It
 * does not need the source.
 */
async function afterTruncation(
  { target, signal }: Target,
  links: readonly Link[],
  topics: ReadonlyMap<string, Topic>,
): Promise<Link[]> {
  if (links.length === 0) return []
  const ends = await target.getEnds(linkedPartitions(links, topics), signal)
  const offsets = new Map(ends.map((end) => [nameOf(end), end.endOffset]))
  const endOf = (topic: string, partition: number): number | null =>
    offsets.get(nameOf({ topic, partition })) ?? null
  throwIfAny(await writePositions(target.client, UNKNOWN_POSITIONS, endOf, { signal }, true))
  return links.map((link) =>
    withPartitions(link, topics, () => {
      const { endOffset: offset } = ends.shift()!
      return { offset, cutStableOffset: offset, cutEndOffset: offset }
    }),
  )
}

/**
 * Sets each partition's offset and source leader epoch in the mirror state from its log end. If the last batch predates the
 * current mirroring of the topic, the stored epoch is kept.
 */
function withEnds(
  links: readonly Link[],
  topics: ReadonlyMap<string, Topic>,
  ends: readonly LogEnd[],
): Link[] {
  let index = 0
  return links.map((link) =>
    withPartitions(link, topics, ({ sourceEpoch, offset }) => {
      const end = ends[index++]!
      const isOwn = end.lastEpochEndOffset > (link.state === REWINDING ? 0 : offset)
      return { offset: end.endOffset, sourceEpoch: isOwn ? end.lastEpoch : sourceEpoch }
    }),
  )
}

function withPartitions(
  link: Link,
  topics: ReadonlyMap<string, Topic>,
  change: (stored: Link['partitions'][number]) => Partial<Link['partitions'][number]>,
): Link {
  const length = topics.get(link.name)?.partitionCount ?? 0
  const partitions = Array.from({ length }, (_, index) => partitionOf(link, index))
  return { ...link, partitions: partitions.map((stored) => ({ ...stored, ...change(stored) })) }
}

async function abortOpenTransactions(
  { target, signal }: Target,
  links: readonly Link[],
  topics: ReadonlyMap<string, Topic>,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const open = (await target.getEnds(linkedPartitions(links, topics), signal)).filter(
      ({ hasOpenTransaction }) => hasOpenTransaction,
    )
    if (open.length === 0) return
    if (attempt > ABORT_ATTEMPTS_MAX)
      throw new MirrorError(
        open
          .map(nameOf)
          .map((name) => finding('unfinished', name, `Cannot abort a transaction in ${name}: it stays open`)),
      )
    try {
      const producers = await target.admin.describeProducers(
        open.map(({ topic, partition }) => ({ topic, partition })),
        { signal },
      )
      for (const producer of producers)
        if (producer.transactionStartOffset !== null)
          await target.admin.abortTransaction(producer, { signal })
    } catch (error) {
      if (!(error instanceof ClientError && error.retriable) || attempt >= ABORT_ATTEMPTS_MAX) throw error
      await target.pause(RETRY_MS, signal)
    }
  }
}
