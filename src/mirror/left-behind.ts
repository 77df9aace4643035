/** Finds the source's topics that have no copy. Each is an error unless the mirror omits it on purpose. Pure. */
import type { MirrorFinding, MirrorStatus } from '../health/mirror-status.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import { finding } from './findings.ts'
import { isSelected, type TopicFilter } from './topic-filter.ts'
import type { LinkedTopics } from './topic-links.ts'

/** @param seen - The result of `linkTopics`, called without starting to mirror any new topic. */
export function findLeftBehind(
  seen: LinkedTopics,
  status: MirrorStatus | null,
  filter: TopicFilter,
): MirrorFinding[] {
  const { findings, sourceLinks, switchedTopics, targetId } = seen
  const intended = new Set(
    status?.findings.filter(({ code }) => code === 'not-selected').map(({ subject }) => subject),
  )
  return findings
    .filter((each) => isWithoutCopy(each) && isSelected(filter, each.subject))
    .map((each) => {
      const { code, subject } = each
      const upstream = sourceLinks.get(subject)
      const isOurs = isCopy(upstream) && upstream!.clusterIds[0] === targetId
      const wasSwitched =
        switchedTopics.has(subject) && switchedTopics.get(subject) === seen.sourceTopics.get(subject)?.topicId
      return code !== 'not-selected' || intended.has(subject) || wasSwitched || isOurs
        ? each
        : finding('not-linked', subject, `Topic ${subject} of the source has no copy`)
    })
}

export function isWithoutCopy({ code }: MirrorFinding): boolean {
  return code === 'not-selected' || code === 'needs-return' || code === 'target-has-data'
}
