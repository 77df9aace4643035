/**
 * Makes topics that a switch or a failover has opened follow their source again, from where the copy ended. See rejoin.ts.
 *
 * Invariant (docs/development/faults.md MR6): a source that the switch made read-only opens only after the topics follow it.
 */
import type { MirrorFinding } from '../health/mirror-status.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { atSource, finding, throwIfAny } from './findings.ts'
import { modeOf } from './link-mode.ts'
import { rejoinPrimary } from './rejoin-primary.ts'
import { setTailsAside, type RejoinOptions, type RejoinReport } from './rejoin.ts'
import { boundsOf } from './return-topics.ts'
import { nameOf, type Link, type Sides } from './side.ts'
import type { Survey } from './survey.ts'
import { undoSwitch } from './switch-over.ts'

const { SWITCHED, READ_ONLY, RETURNING } = MirrorState
/** How long to wait for open transactions to end: twice the default transaction timeout. */
const TRANSACTIONS_MS = 120_000

/**
 * Whether the target's topic took over the source's writes, by a switch or a failover. It may be read-only, if an `undoTakeover`
 * was interrupted.
 */
export function hasTakenOver({ sourceId }: Survey, { state, clusterIds }: Link): boolean {
  return (
    clusterIds[0] === sourceId && (state === SWITCHED || (state === READ_ONLY && clusterIds[1] === sourceId))
  )
}

/**
 * Reports a topic that a planned switch has moved to the target, even if nothing was written to it since. A read-only source
 * topic shows that the switch was planned.
 */
export function findPlannedSwitch({ sourceLinks }: Survey, { name }: Link): MirrorFinding | [] {
  if (sourceLinks.get(name)?.state !== READ_ONLY) return []
  return {
    ...finding('no-topic', name, `Cannot resync ${name}: it was switched, and the source is read-only`),
    remedy: 'To open the source and follow it again, add --undo-switch',
  }
}

/** @param isForced - Whether to undo the takeover even if the topics have records of their own. */
export async function undoTakeover(
  held: Sides,
  seen: Survey,
  links: readonly Link[],
  options: RejoinOptions,
  isForced: boolean,
): Promise<RejoinReport> {
  const { source, signal } = held
  const due = links.filter((link) => !isCopy(link))
  throwIfAny(due.flatMap((link) => findObstacle(seen, link)))
  const bounds = await atSource(boundsOf(source, seen, due, signal))
  if (options.isDryRun || !isForced) {
    const tails = await setTailsAside(held, seen, bounds, [])
    throwIfAny(
      tails
        .filter(({ recordCount }) => recordCount > 0 && !isForced)
        .map((tail) => ({
          ...finding(
            'no-topic',
            nameOf(tail),
            `Cannot resync ${nameOf(tail)}: it was switched, and has records that the source lacks`,
          ),
          remedy: 'To set them aside and follow the source again, add --undo-switch',
        })),
    )
    if (options.isDryRun) return { tails, resumeOffsets: new Map(), findings: [] }
  }
  const report = await rejoinPrimary(held, seen, options, {
    names: due.map(({ name }) => name),
    interrupted: links.filter(({ state }) => state === RETURNING),
    timeoutMs: TRANSACTIONS_MS,
    findBounds: () => bounds,
    chooseMode: modeOf,
    sinceOf: ({ topic }) => seen.links.get(topic)!.enteredMs,
  })
  await undoSwitch(held, new Set(links.map(({ name }) => name)))
  return report
}

function findObstacle(seen: Survey, { name, sourceTopicId, term }: Link): MirrorFinding | [] {
  const attempted = `Cannot undo the switch of ${name}`
  const upstream = seen.sourceLinks.get(name)
  if (seen.sourceTopics.get(name)?.topicId !== sourceTopicId)
    return {
      ...finding('no-topic', name, `${attempted}: the source has deleted its topic`),
      remedy: 'Leave it out with --exclude',
    }
  if (upstream === undefined) return []
  if (isCopy(upstream) && upstream.clusterIds.includes(seen.targetId))
    return finding('no-topic', name, `${attempted}: the source has returned, and is its copy`)
  return upstream.term >= term
    ? finding('needs-return', name, `${attempted}: the source has taken over since`)
    : []
}
