/**
 * The steps that make a writable topic follow its source again (see rejoin.ts). They apply to the topics of a former primary, and
 * to topics whose switch or failover is being undone.
 */
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { finding, throwIfAny } from './findings.ts'
import { awaitFinalEnds, makeReadOnly } from './read-only.ts'
import {
  beginTruncation,
  finishTruncation,
  setTailsAside,
  type PrefixBound,
  type RejoinOptions,
  type RejoinReport,
  type Tail,
} from './rejoin.ts'
import { linkedPartitions } from './select-links.ts'
import type { LinkMode } from './link-mode.ts'
import { nameOf, type Link, type Sides } from './side.ts'
import type { Survey } from './survey.ts'

interface RejoinPlan {
  readonly names: readonly string[]
  /** Topics whose truncation an earlier attempt has ordered. */
  readonly interrupted: readonly Link[]
  /** How long to wait for open transactions to end. */
  readonly timeoutMs: number
  /** Called once the topics are read-only. */
  readonly findBounds: () => Promise<PrefixBound[]> | PrefixBound[]
  readonly chooseMode: (link: Link) => LinkMode
  readonly sinceOf: (partition: TopicPartition) => number
}

export async function rejoinPrimary(
  held: Sides,
  seen: Survey,
  options: RejoinOptions,
  plan: RejoinPlan,
): Promise<RejoinReport> {
  const { mirror, target, signal } = held
  const topics = plan.names.map((name) => seen.targetTopics.get(name)!)
  const successor = { mirror, successorId: seen.sourceId, successors: seen.sourceTopics }
  const fenced = await makeReadOnly(target, topics, seen.links, successor, signal)
  const deadlineMs = target.clock.monotonicMs() + plan.timeoutMs
  const ends = await awaitFinalEnds(target, linkedPartitions(fenced, seen.targetTopics), deadlineMs, signal)
  const tails = await setTailsAside(held, seen, await plan.findBounds(), fenced)
  throwIfAny(tails.flatMap((tail, index) => findUnread(tail, ends[index]!)))
  await options.beforeTruncation(tails)

  const offsets = new Map(tails.map((tail) => [nameOf(tail), tail.commonEndOffset]))
  const offsetOf = (partition: TopicPartition): number => offsets.get(nameOf(partition))!
  const truncating = await beginTruncation(held, seen, fenced, plan.chooseMode, offsetOf, plan.sinceOf)
  const links = [...plan.interrupted, ...truncating]
  return { tails, ...(await finishTruncation(held, seen, links, options.copiesPositions)) }
}

function findUnread(tail: Tail, endOffset: number): MirrorFinding | [] {
  const message = `Cannot set the tail of ${nameOf(tail)} aside: it ends at offset ${endOffset}, but could be read only up to ${tail.endOffset}`
  return tail.endOffset === endOffset ? [] : finding('unfinished', nameOf(tail), message)
}
