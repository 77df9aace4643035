/** Finds what applications still wrote to the source cluster after a topic was switched over to the target. */
import type { MirrorFinding } from '../health/mirror-status.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { atSource, finding } from './findings.ts'
import { nameOf, partitionOf, partitionsOf, type Link, type Sides } from './side.ts'
import { copyState, type StateCopier } from './state-copier.ts'
import { readSelection } from './stored-selection.ts'
import type { Survey } from './survey.ts'
import { isSelected, selectsAll } from './topic-filter.ts'
import { termOver } from './link-obstacles.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'

const LOOKUP_TIMEOUT_MS = 3000

export async function findLateWrites({ source, signal }: Sides, seen: Survey): Promise<MirrorFinding[]> {
  const partitions = [...seen.links.values()].flatMap((link) => {
    const topic = seen.sourceTopics.get(link.name)
    return isWatched(seen, link) && !hasReturned(seen, link) && topic !== undefined
      ? partitionsOf(link.name, topic.partitionCount)
      : []
  })
  const ends = await atSource(source.readOffsets(partitions, 'end', { signal, timeoutMs: LOOKUP_TIMEOUT_MS }))
  return partitions.flatMap((partition, index) => {
    const end = ends[index]!
    const link = seen.links.get(partition.topic)!
    // A producer that still uses the old cluster can recreate a deleted topic. All its records are then late writes.
    const isRecreated = seen.sourceTopics.get(link.name)!.topicId !== link.sourceTopicId
    const offset = isRecreated ? 0 : partitionOf(link, partition.partition).offset
    if (typeof end !== 'number' || end <= offset) return []
    const message = `The source has offsets ${offset} to ${end - 1} of ${nameOf(partition)}, which were not copied before the switch`
    return finding('late-write', nameOf(partition), message)
  })
}

/** Finds the keys and schemas that the source has taken since its last topic was switched. Nothing makes those read-only. */
export async function findLateState(
  sides: Sides,
  seen: Survey,
  copiers: readonly StateCopier[],
): Promise<MirrorFinding[]> {
  const links = [...seen.links.values()].filter(({ mirror }) => mirror === seen.mirror)
  const isRetired = (link: Link): boolean => isWatched(seen, link) && !hasReturned(seen, link)
  if (links.length === 0 || !links.every(isRetired)) return []
  // The topics that the mirror leaves out stay in use at the source, with their schemas.
  const selection = await readSelection(sides)
  const linked = new Set(links.map(({ name }) => name))
  const hasMoved = (topic: string | null): boolean =>
    topic === null ? selectsAll(selection) : linked.has(topic) || isSelected(selection, topic)
  const findings = await copyState(sides, copiers, seen.isSourceMillrace, 'findLateWrites', hasMoved)
  // A retired source may withdraw the mirror's rights, or shut its registry down.
  return findings.filter(({ code }) => code === 'late-write')
}

function isWatched({ mirror, sourceId }: Survey, link: Link): boolean {
  return link.mirror === mirror && link.state === MirrorState.SWITCHED && link.clusterIds[0] === sourceId
}

function hasReturned({ sourceLinks, targetId, targetTopics }: Survey, { name, term }: Link): boolean {
  const upstream = sourceLinks.get(name)
  return (
    upstream !== undefined &&
    (isCopy(upstream) || termOver(upstream, targetId, targetTopics.get(name)) > term)
  )
}
