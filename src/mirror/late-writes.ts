/** Finds records that producers still wrote to the source cluster after a topic was switched over to the target. */
import type { MirrorFinding } from '../health/mirror-status.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { atSource, finding } from './findings.ts'
import { nameOf, partitionOf, partitionsOf, type Sides } from './side.ts'
import type { Survey } from './survey.ts'
import { termOver } from './link-obstacles.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'

const LOOKUP_TIMEOUT_MS = 3000

export async function findLateWrites(
  { mirror, source, signal }: Sides,
  seen: Survey,
): Promise<MirrorFinding[]> {
  const partitions = [...seen.links.values()].flatMap((link) => {
    const [topic, upstream] = [seen.sourceTopics.get(link.name), seen.sourceLinks.get(link.name)]
    const hasReturned =
      upstream !== undefined &&
      (isCopy(upstream) || termOver(upstream, seen.targetId, seen.targetTopics.get(link.name)) > link.term)
    const isWatched =
      link.mirror === mirror && link.state === MirrorState.SWITCHED && link.clusterIds[0] === seen.sourceId
    return isWatched && !hasReturned && topic !== undefined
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
