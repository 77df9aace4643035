/**
 * How a topic's transactions are copied (docs/development/mirror-design.md). Pure.
 *
 *   plain        Committed records lose their transaction, so a failover can keep a part of one.
 *   consistent   Transactions are copied as they are, and readers see only complete cuts.
 *   on-demand    As plain while the topic has no transaction. It becomes consistent before the first one is copied.
 */
import type { MirrorFinding } from '../health/mirror-status.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import type { MirroredTopic } from '../protocol/messages/mirrors.ts'
import { finding } from './findings.ts'
import type { Survey } from './survey.ts'

export type LinkMode = 'plain' | 'consistent' | 'on-demand'

/** The stored form. Brokers read only `isConsistent`, and a plain link never has a cut. */
export const MODE_FIELDS = {
  plain: { isConsistent: false, cutMs: -1 },
  consistent: { isConsistent: true, cutMs: -1 },
  'on-demand': { isConsistent: false, cutMs: 0 },
} as const satisfies Record<LinkMode, Partial<MirroredTopic>>

export function modeOf({ isConsistent, cutMs }: MirroredTopic): LinkMode {
  return isConsistent ? 'consistent' : cutMs < 0 ? 'plain' : 'on-demand'
}

/** @param isConsistent - The operator's choice, if any. */
export function chosenMode(isConsistent: boolean | undefined): LinkMode {
  return isConsistent === undefined ? 'on-demand' : isConsistent ? 'consistent' : 'plain'
}

/** The mode of a topic that is linked now. */
export function modeOfNew(seen: Survey, name: string, isConsistent: boolean | undefined): LinkMode {
  const mustBePlain = findPlainCause(seen) !== null || isCopy(seen.sourceLinks.get(name))
  return isConsistent === undefined && mustBePlain ? 'plain' : chosenMode(isConsistent)
}

/** Says that a failover can split transactions, and why, unless it cannot. */
export function findSplitRisk(seen: Survey, followed: readonly string[]): MirrorFinding[] {
  const chained = followed.find((name) => isCopy(seen.sourceLinks.get(name)))
  const cause = findPlainCause(seen) ?? (chained && `the source’s topic ${chained} is a copy itself`)
  if (cause === undefined) return []
  return [
    finding('splits-transactions', 'transactions', `A failover can keep a part of a transaction: ${cause}`),
  ]
}

function findPlainCause({ isSourceMillrace, links, sourceLinks, mirror }: Survey): string | null {
  if (!isSourceMillrace) return 'the source is not Millrace'
  const own = [...links.values()].filter((link) => link.mirror === mirror && isCopy(link))
  const plain = own.find((link) => modeOf(link) === 'plain' && !isCopy(sourceLinks.get(link.name)))
  return plain === undefined ? null : `topic ${plain.name} was linked in plain mode`
}
