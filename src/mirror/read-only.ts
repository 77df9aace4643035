/** Makes the topics of a Millrace cluster read-only when another cluster takes over their writes. */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { finding, MirrorError } from './findings.ts'
import { nameOf, type Link, type LinkedPartition, type Side, type Topic } from './side.ts'

const POLL_MS = 100

const ORDINARY = {
  state: MirrorState.NONE,
  version: -1,
  generation: -1,
  enteredMs: 0,
  term: 0,
  sourceTopicId: ZERO_UUID,
  isConsistent: false,
  keepsAllRecords: false,
  cutMs: -1,
  partitions: [],
}

interface Successor {
  readonly mirror: string
  readonly successorId: string
  /** The successor cluster's topics. */
  readonly successors: ReadonlyMap<string, Topic>
}

/**
 * Makes the topics read-only. Repeating the call does not change their mirror states' generations (change counters).
 * @returns The new mirror states, in the order of `topics`.
 */
export function makeReadOnly(
  side: Side,
  topics: readonly Topic[],
  links: ReadonlyMap<string, Link>,
  { mirror, successorId, successors }: Successor,
  signal: AbortSignal,
): Promise<Link[]> {
  const changes = topics.map(({ name, topicId }) => {
    const link = links.get(name)
    if (link?.state === MirrorState.READ_ONLY && link.clusterIds[0] !== successorId)
      throw new MirrorError([
        finding('other-source', name, `Cannot take over ${name}: cluster ${link.clusterIds[0]} has done so`),
      ])
    const earlierIds = link?.clusterIds.slice(link.state === MirrorState.READ_ONLY ? 1 : 0) ?? []
    const successorTopicId = successors.get(name)?.topicId ?? ZERO_UUID
    return {
      ...ORDINARY,
      ...link,
      topicId,
      mirror,
      successorTopicId,
      clusterIds: [successorId, ...earlierIds],
    }
  })
  return side.enter(MirrorState.READ_ONLY, changes, signal)
}

/** Undoes `makeReadOnly`. */
export async function reopen(side: Side, links: readonly Link[], signal: AbortSignal): Promise<void> {
  await side.changeLinks(
    links.map((link) =>
      link.clusterIds.length > 1
        ? { ...link, state: MirrorState.SWITCHED, clusterIds: link.clusterIds.slice(1) }
        : { ...link, state: MirrorState.NONE },
    ),
    signal,
  )
}

/** Waits until each leader has applied the read-only state, and no transaction is open. Nothing can be appended after that. */
export async function awaitFinalEnds(
  side: Side,
  partitions: readonly LinkedPartition[],
  deadlineMs: number,
  signal: AbortSignal,
): Promise<number[]> {
  for (;;) {
    const ends = await side.getEnds(partitions, signal)
    const open = ends.filter(({ hasOpenTransaction }) => hasOpenTransaction).map(nameOf)
    if (open.length === 0) return ends.map(({ endOffset }) => endOffset)
    if (side.clock.monotonicMs() >= deadlineMs)
      throw new MirrorError(
        open.map((name) => finding('open-transaction', name, `A transaction is still open in ${name}`)),
      )
    await side.pause(POLL_MS, signal)
  }
}
