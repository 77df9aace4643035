/** Why a topic cannot be copied, as far as the metadata of both clusters shows. Pure. */
import type { MirrorFinding } from '../health/mirror-status.ts'
import { RESERVED_TOPIC_NAMES } from '../metadata/topic-name.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { finding, type FindingCode } from './findings.ts'
import { modeOf } from './link-mode.ts'
import type { Link, Topic } from './side.ts'
import type { Survey } from './survey.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'

/**
 * @param isConsistent - The operator's choice of the mode, if any.
 * @param isNamed - The operator expects the source to have the topic.
 * @returns Null if it can be copied.
 */
export function findObstacle(
  seen: Survey,
  name: string,
  isConsistent: boolean | undefined,
  isNamed: boolean,
): MirrorFinding | 'nothing to do' | null {
  const cannot = (code: FindingCode, cause: string): MirrorFinding =>
    finding(code, name, `Cannot mirror ${name}: ${cause}`)
  const [link, upstream, topic] = [
    seen.links.get(name),
    seen.sourceLinks.get(name),
    seen.sourceTopics.get(name),
  ]
  if (upstream !== undefined && isCopy(upstream) && upstream.clusterIds.includes(seen.targetId))
    return cannot('loop', `the source’s topic is a copy of the target’s, by mirror ${upstream.mirror}`)
  if (link === undefined || !isCopy(link)) {
    if (isOldPrimary(seen, name)) return cannot('needs-return', 'the target is its old primary')
    if (link?.state === MirrorState.SWITCHED && link.clusterIds[0] === seen.sourceId) return 'nothing to do'
    if (topic === undefined)
      return isNamed
        ? cannot('source-denied', 'the source has no such topic, or does not let the mirror describe it')
        : 'nothing to do'
    if (RESERVED_TOPIC_NAMES.includes(name))
      return cannot('reserved-name', 'the target needs that name for an internal topic')
    if (link !== undefined) return cannot('target-has-data', 'the target’s topic has other records')
    if (seen.switchedTopics.get(name) === topic.topicId)
      return cannot('switched-before', 'it was switched, and deleted here since')
    if (isFinished(seen))
      return cannot('after-switch', 'the source has it, but all other topics were switched')
    return findChainObstacle(name, upstream, isConsistent === true)
  }
  if (link.mirror !== seen.mirror) return cannot('other-mirror', `mirror ${link.mirror} maintains it`)
  if (link.clusterIds[0] !== seen.sourceId)
    return cannot(
      'other-source',
      `it is a copy from cluster ${link.clusterIds[0]}, and the source is ${seen.sourceId}`,
    )
  if (link.state !== MirrorState.FOLLOWING && link.state !== MirrorState.SEALED)
    return cannot('unfinished', 'a failover, a return or a resync has begun')
  if (topic === undefined)
    return cannot('source-deleted', 'the source has deleted it, or no longer lets the mirror describe it')
  if (topic.topicId !== link.sourceTopicId)
    return cannot('source-recreated', 'the source has a new topic of that name')
  const isPlain = modeOf(link) === 'plain'
  if (isConsistent === isPlain)
    return cannot('other-mode', `it was ${isPlain ? '' : 'not '}linked in plain mode`)
  return findChainObstacle(name, upstream, isConsistent === true)
}

export function findUnselected(name: string): MirrorFinding {
  const note = finding('not-selected', name, `Topic ${name} is not mirrored`)
  if (!RESERVED_TOPIC_NAMES.includes(name)) return note
  const remedy =
    'Its name is reserved. If you need it, copy it with "millrace backup" and "millrace restore --prefix"'
  return { ...note, remedy }
}

/**
 * Rejects consistent mirroring of a source topic that is itself a mirrored copy. Its partitions end at arbitrary offsets, so
 * their end offsets could split a transaction.
 */
function findChainObstacle(
  name: string,
  upstream: Link | undefined,
  isConsistent: boolean,
): MirrorFinding | null {
  if (!isConsistent || upstream === undefined || !isCopy(upstream)) return null
  const message = `Cannot mirror ${name} consistently: the source’s topic is a copy itself`
  return {
    ...finding('source-is-copy', name, message),
    remedy: 'Mirror the original, or do without --consistent',
  }
}

/** Whether the target's topic is a former primary: the source's topic took over its writes, and the target has not taken them back since. */
export function isOldPrimary(
  { sourceLinks, links, sourceTopics, targetTopics, sourceId, targetId }: Survey,
  name: string,
): boolean {
  const sourceTerm = termOver(sourceLinks.get(name), targetId, targetTopics.get(name))
  return sourceTerm > termOver(links.get(name), sourceId, sourceTopics.get(name))
}

/**
 * Returns the term (the number that orders a topic's takeovers) with which the topic of `link` took over the writes of the topic
 * `other` in the cluster `clusterId`. Returns 0 if it did not take over from that topic.
 */
export function termOver(link: Link | undefined, clusterId: string, other: Topic | undefined): number {
  const hasTakenOver =
    link?.state === MirrorState.SWITCHED &&
    link.clusterIds[0] === clusterId &&
    link.sourceTopicId === other?.topicId
  return hasTakenOver ? link.term : 0
}

/** Whether every topic of the mirror was switched, so that its source is retired. */
export function isFinished({ mirror, links, switchedTopics }: Survey): boolean {
  return (
    switchedTopics.size > 0 && ![...links.values()].some((link) => link.mirror === mirror && isCopy(link))
  )
}
