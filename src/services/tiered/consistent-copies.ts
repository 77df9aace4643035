/**
 * Makes a restore point consistent although some partitions have missed its cut (docs/development/faults.md O7). Pure.
 *
 * The previous point is consistent. A transaction that it lacks has left its producer's ID, past that point's offsets, in every
 * partition that it wrote to. So if all partitions that such IDs link to a late one keep their previous entries, each transaction
 * is in all of its partitions or in none. Group positions keep theirs too, because nothing says where a consumer's output went.
 */
import { groupBy } from '../../base/group-by.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { NO_REMOTE_LOG, remoteLogKey } from '../../metadata/remote-logs.ts'
import { CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'
import { isInherited } from './store/layout.ts'
import type { BehindPartition, PartitionCopy, RestorePoint } from './store/restore-points.ts'

/** Links the partitions that the previous point held back. The producers that linked them may have expired since. */
const EARLIER_LINK = -1

export interface CutEntry {
  readonly topic: string
  /** The partition without records. */
  readonly empty: PartitionCopy
  /** Null if it has missed the cut, for `cause`. */
  readonly copy: PartitionCopy | null
  readonly cause: string
  /** Its transactional producers; null if they are unknown. */
  readonly producers: readonly { readonly id: number; readonly lastOffset: number }[] | null
}

type Content = Pick<RestorePoint, 'partitions' | 'behind'>

interface Node {
  readonly entry: CutEntry
  readonly earlier: PartitionCopy | undefined
  readonly wasBehind: BehindPartition | undefined
  /** The producers that have written since `earlier`. Null: any may have. */
  readonly links: readonly number[] | null
}

export function emptyCopy(topicId: string, partition: number, endOffset: number): PartitionCopy {
  const log = { ...NO_REMOTE_LOG, startOffset: endOffset, endOffset }
  return { topicId, partition, log, liveManifest: '', newestTimestampMs: -1 }
}

/** @param image - Of the cut, so that none of its pointers is past the cut. */
export function holdBack(
  entries: readonly CutEntry[],
  previous: (Content & { readonly timestampMs: number }) | null,
  image: ClusterImage,
): Content {
  if (entries.every(({ copy }) => copy !== null))
    return { partitions: entries.map(({ copy }) => copy!), behind: [] }
  const earlierCopies = new Map(previous?.partitions.map((copy) => [keyOf(copy), copy]))
  const earlierBehind = new Map(previous?.behind.map((each) => [keyOf(each), each]))
  const nodes = entries.map((entry): Node => {
    const [earlier, wasBehind] = [
      earlierCopies.get(keyOf(entry.empty)),
      earlierBehind.get(keyOf(entry.empty)),
    ]
    return { entry, earlier, wasBehind, links: linksOf(entry, earlier, wasBehind, image) }
  })
  const held = findHeld(nodes)
  const content: Content = { partitions: [], behind: [] }
  for (const node of nodes) {
    const { entry, earlier, wasBehind, links } = node
    if (!held.has(node)) {
      content.partitions.push(entry.copy!)
      continue
    }
    const { topicId, partition } = entry.empty
    const isLinked = links === null || links.length > 0
    const { consistent, newest } = chooseCopies(node, isLinked, image)
    const isEarlier = earlier !== undefined && earlier.log.directory === consistent.log.directory
    const completeToMs =
      isEarlier && consistent.log.directory !== '' ? (wasBehind?.completeToMs ?? previous!.timestampMs) : -1
    const cause = entry.copy === null ? entry.cause : null
    content.partitions.push(consistent)
    content.behind.push({ topicId, partition, completeToMs, cause, isLinked, newest })
  }
  return content
}

function keyOf({ topicId, partition }: { readonly topicId: string; readonly partition: number }): string {
  return remoteLogKey(topicId, partition)
}

/** Whether holding it back would change nothing: it is not copied, or has no new records. */
function isUnchanged({ copy }: CutEntry, earlier: PartitionCopy | undefined): boolean {
  if (copy === null) return false
  const { directory, endOffset } = copy.log
  if (directory === '' || endOffset === 0) return true
  return directory === earlier?.log.directory && endOffset === earlier.log.endOffset
}

function linksOf(
  entry: CutEntry,
  earlier: PartitionCopy | undefined,
  wasBehind: BehindPartition | undefined,
  image: ClusterImage,
): number[] | null {
  if (!image.topicsByName.has(TRANSACTION_STATE_TOPIC) || isUnchanged(entry, earlier)) return []
  if (entry.producers === null) return null
  const recent = entry.producers.filter(({ lastOffset }) => lastOffset >= (earlier?.log.endOffset ?? 0))
  return [...recent.map(({ id }) => id), ...(wasBehind?.isLinked === true ? [EARLIER_LINK] : [])]
}

/** The late partitions, the group positions, and everything that transactions link to either. */
function findHeld(nodes: readonly Node[]): Set<Node> {
  const isPositions = ({ entry, earlier }: Node): boolean =>
    entry.topic === CONSUMER_OFFSETS_TOPIC && !isUnchanged(entry, earlier)
  const held = new Set(nodes.filter((node) => node.entry.copy === null || isPositions(node)))
  const pairs = nodes.flatMap((node) => (node.links ?? []).map((id) => ({ id, node })))
  const byProducer = groupBy(pairs, ({ id }) => id)
  const unknown = nodes.filter(({ links }) => links === null)
  // The loop also visits the nodes that it adds.
  for (const { links } of held) {
    if (links?.length !== 0) for (const node of unknown.splice(0)) held.add(node)
    for (const id of links ?? [...byProducer.keys()]) {
      for (const { node } of byProducer.get(id) ?? []) held.add(node)
      byProducer.delete(id)
    }
  }
  return held
}

function chooseCopies(
  { entry, earlier }: Node,
  isLinked: boolean,
  { remoteLogs }: ClusterImage,
): { readonly consistent: PartitionCopy; readonly newest: PartitionCopy | null } {
  const { empty, copy } = entry
  const log = remoteLogs.get(keyOf(empty))
  const committed = log && { ...empty, log, liveManifest: log.manifest }
  const isSameCopy = earlier !== undefined && earlier.log.directory === (copy?.log ?? log)?.directory
  // A copy that was restored since the previous point, and has not changed, is as consistent as it ever was.
  const isAsRestored = log !== undefined && isInherited(log)
  const older = isSameCopy ? earlier : isAsRestored ? committed! : empty
  // Between two cuts, the copy of a compacted log can be incomplete.
  const hasMore = log?.isTiered === true && log.endOffset > (older === empty ? 0 : older.log.endOffset)
  const newest = copy ?? (hasMore ? committed! : null)
  const isSafe = copy === null && newest !== null && !isLinked
  return isSafe ? { consistent: newest, newest: null } : { consistent: older, newest }
}
