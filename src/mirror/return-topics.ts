/** Performs a return: makes the old primary (the target) a mirror of the cluster that took over from it. See rejoin.ts. */
import { pushAll } from '../base/arrays.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { atSource, findExtraPartitions, finding, findLateStart, throwIfAny } from './findings.ts'
import { isOldPrimary } from './link-obstacles.ts'
import { chosenMode, modeOf } from './link-mode.ts'
import { exclusively } from './locks.ts'
import { rejoinPrimary } from './rejoin-primary.ts'
import { setTailsAside, type PrefixBound, type RejoinOptions, type RejoinReport } from './rejoin.ts'
import { linkedPartitions, selectLinks, withQueues } from './select-links.ts'
import { nameOf, partitionOf, partitionsOf, type Link, type Side, type Sides } from './side.ts'
import { survey, type Survey } from './survey.ts'
import type { TopicFilter } from './topic-filter.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import { findUnderMinIsr } from './under-min-isr.ts'

const LOOKUP_TIMEOUT_MS = 5000

export interface ReturnOptions extends RejoinOptions {
  readonly filter: TopicFilter
  /** By default, each topic keeps the mode in which the source had mirrored it. */
  readonly isConsistent?: boolean | undefined
  /** How long to wait for the old primary's open transactions to end. */
  readonly timeoutMs: number
}

export function returnTopics(sides: Sides, options: ReturnOptions): Promise<RejoinReport> {
  return exclusively(sides, async (held) => {
    const { target, signal } = held
    const seen = await survey(held)
    const switched = [...seen.sourceLinks.values()].filter(
      ({ state, clusterIds }) => state === MirrorState.SWITCHED && clusterIds[0] === seen.targetId,
    )
    // A topic that the old primary lacks is simply copied.
    const successors = selectLinks(
      switched,
      await atSource(withQueues(options.filter, held.source, signal)),
      'the topics that the source took over from the target',
    ).filter(({ name }) => seen.targetTopics.has(name))
    throwIfAny(successors.flatMap((successor) => findObstacle(seen, successor)))
    const states = successors.flatMap(({ name }) => seen.links.get(name) ?? [])
    const due = successors.filter(({ name }) => !states.some((link) => link.name === name && isCopy(link)))
    const notes = [
      ...findLeftAlone(seen, options.filter.topics.length === 0),
      ...(await findUnrepairable(held, seen, due)),
    ]
    if (options.isDryRun)
      return {
        tails: await setTailsAside(held, seen, await boundsOf(target, seen, due, signal), []),
        resumeOffsets: new Map(),
        findings: [...(await findUnderMinIsr(held, linkedPartitions(due, seen.targetTopics))), ...notes],
      }

    const report = await rejoinPrimary(held, seen, options, {
      names: due.map(({ name }) => name),
      interrupted: states.filter(({ state }) => state === MirrorState.RETURNING),
      timeoutMs: options.timeoutMs,
      findBounds: () => boundsOf(target, seen, due, signal),
      // A topic with transactions must wait for a real cut, because the truncations can split earlier ones.
      chooseMode: ({ name }) =>
        options.isConsistent === undefined
          ? modeOf(seen.sourceLinks.get(name)!)
          : chosenMode(options.isConsistent),
      sinceOf: ({ topic }) => seen.sourceLinks.get(topic)!.enteredMs,
    })
    return { ...report, findings: [...report.findings, ...notes] }
  })
}

/**
 * Finds the problems that remain after the old primary has become a mirror (a return), and that the mirror will later report as
 * errors. They do not stop the return.
 */
async function findUnrepairable(
  { source, target, signal }: Sides,
  seen: Survey,
  due: readonly Link[],
): Promise<MirrorFinding[]> {
  const findings: MirrorFinding[] = []
  const shared = due.flatMap(({ name }) => {
    const sourceCount = seen.sourceTopics.get(name)?.partitionCount ?? 0
    const targetCount = seen.targetTopics.get(name)!.partitionCount
    pushAll(findings, findExtraPartitions(name, sourceCount, targetCount))
    return partitionsOf(name, Math.min(sourceCount, targetCount))
  })
  const lookup = { signal, timeoutMs: LOOKUP_TIMEOUT_MS }
  const sourceStarts = await atSource(source.readOffsets(shared, 'start', lookup))
  const targetStarts = await target.readOffsets(shared, 'start', lookup)
  for (const [index, each] of shared.entries()) {
    const [sourceStart, targetStart] = [sourceStarts[index], targetStarts[index]]
    if (typeof sourceStart !== 'number' || typeof targetStart !== 'number') continue
    // Report a later start offset only if the former primary's log starts at or before the offset of the takeover. A log that
    // starts after it is copied again in full.
    if (targetStart <= partitionOf(seen.sourceLinks.get(each.topic)!, each.partition).offset)
      pushAll(findings, findLateStart(nameOf(each), sourceStart, targetStart))
  }
  return findings.map((each) => ({ ...each, severity: 'note' }))
}

function findObstacle(seen: Survey, { name, topicId, sourceTopicId }: Link): MirrorFinding | [] {
  const link = seen.links.get(name)
  if (link !== undefined && isCopy(link))
    return link.sourceTopicId === topicId
      ? []
      : finding(
          'other-source',
          name,
          `Cannot return ${name}: it is a copy from cluster ${link.clusterIds[0]}`,
        )
  if (seen.targetTopics.get(name)!.topicId !== sourceTopicId)
    return finding('target-has-data', name, `Cannot return ${name}: the target has a new topic of that name`)
  return isOldPrimary(seen, name)
    ? []
    : finding('not-switched', name, `Cannot return ${name}: the target has taken over from the source since`)
}

/**
 * Finds, for each partition, the bounds on the offset up to which both clusters' logs are equal. The old primary may itself have
 * lost records that were copied, which its leader epochs reveal.
 */
export async function boundsOf(
  oldPrimary: Side,
  seen: Survey,
  successors: readonly Link[],
  signal: AbortSignal,
): Promise<PrefixBound[]> {
  const stored = successors.flatMap((link) =>
    partitionsOf(link.name, seen.targetTopics.get(link.name)!.partitionCount).map((each) => {
      const { offset, sourceEpoch: leaderEpoch, cutStableOffset } = partitionOf(link, each.partition)
      // For a consistent mirror, the logs may differ from the last stable offset of the last consistent cut on. A transaction
      // that was still open there was aborted in one cluster, and may have been committed in the other.
      return {
        ...each,
        leaderEpoch,
        endOffset: offset,
        doubtOffset: link.isConsistent ? cutStableOffset : offset,
      }
    }),
  )
  // Query only the partitions that have copied records, because the old primary may lack the others.
  const copied = stored.filter(({ endOffset }) => endOffset > 0)
  const epochEnds = await oldPrimary.getEpochEnds(copied, signal)
  const endByBound = new Map(copied.map((bound, index) => [bound, epochEnds[index]!]))
  return stored.map((bound) => {
    const epochEnd = endByBound.get(bound) ?? -1
    return bound.leaderEpoch < 0 || epochEnd < 0
      ? bound
      : { ...bound, endOffset: Math.min(bound.endOffset, epochEnd) }
  })
}

function findLeftAlone({ targetTopics, links, sourceLinks }: Survey, isWhole: boolean): MirrorFinding[] {
  const names = [...targetTopics.keys()].filter(
    (name) => isWhole && !links.has(name) && !sourceLinks.has(name),
  )
  return names.map((name) =>
    finding('left-writable', name, `Topic ${name} was never switched, and stays writable at the old primary`),
  )
}
