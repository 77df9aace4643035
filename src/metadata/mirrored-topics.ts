/** The metadata of mirrored topics, and what each state allows. It needs feature level 4. */
import { ZERO_UUID } from '../bytes/uuid.ts'
import {
  MirrorState,
  mirrorShape,
  NEW_MIRRORED_PARTITION,
  type MirroredTopic,
} from '../protocol/messages/mirrors.ts'
import { message } from '../protocol/schema/fields.ts'
import type { ClusterImage, TopicImage } from './cluster-image.ts'

/** Replaces the mirror state of a topic. `MirrorState.NONE` removes it. */
export const MirroredTopicRecord = message(
  'MirroredTopicRecord',
  { versions: '0', flexible: '0+' },
  mirrorShape,
)

/** The rules that a replica must follow because of its topic's mirror state. */
export interface MirrorRules {
  readonly state: number
  readonly generation: number
  readonly isConsistent: boolean
  readonly isCopy: boolean
  /** The error message for a client's write: why it is rejected, and what to do instead. */
  readonly refusal: string
  /** Whether a marker may end an open transaction. */
  readonly acceptsMarkers: boolean
  /** Consumers, the log cleaner and uploads see only the records below this offset. */
  readonly visibleEndOffset: number
  /** A replica must truncate its log to this offset before it can lead or follow. */
  readonly truncationOffset: number
}

/** Whether the topic gets its records from another cluster. */
export function isCopy(topic: MirroredTopic | undefined): boolean {
  return topic !== undefined && topic.state !== MirrorState.SWITCHED && topic.state !== MirrorState.READ_ONLY
}

/** The ID of the source topic from which this topic was mirrored or restored with the same offsets, or `ZERO_UUID`. */
export function sourceTopicIdOf({ mirrors }: ClusterImage, { id, partitions }: TopicImage): string {
  const link = mirrors.get(id)
  return (isCopy(link) ? link?.sourceTopicId : partitions[0]?.origin?.topicId) ?? ZERO_UUID
}

/** Whether the cluster has mirrored or copied topics, whose clients may arrive as members of groups that only the source cluster knows. */
export function hasCopies({ mirrors, topicsById }: ClusterImage): boolean {
  if (mirrors.size > 0) return true
  for (const { partitions } of topicsById.values()) if (partitions[0]?.origin !== undefined) return true
  return false
}

export function isTruncating(state: number): boolean {
  return state === MirrorState.REWINDING || state === MirrorState.RETURNING
}

/** @returns Null for a writable topic. */
export function mirrorRulesOf(topic: MirroredTopic | undefined, index: number): MirrorRules | null {
  if (topic === undefined || topic.state === MirrorState.SWITCHED) return null
  const { state, generation, mirror, clusterIds } = topic
  const { offset, cutStableOffset } = topic.partitions[index] ?? NEW_MIRRORED_PARTITION
  const isSource = state === MirrorState.READ_ONLY
  // In consistent mode, a mirrored copy shows consumers only the records below a set of offsets (the cut). Ignore that mode for a
  // topic that is now the source: its last cut is from when it was a copy, and would hide its newer records.
  const isConsistent = topic.isConsistent && !isSource
  return {
    state,
    generation,
    isConsistent,
    isCopy: !isSource,
    refusal: isSource
      ? `mirror ${mirror} has made the topic read-only. Write to cluster ${clusterIds[0]}`
      : `the topic is a read-only copy that mirror ${mirror} maintains. Write to cluster ${clusterIds[0]}, or open the topic with "millrace mirror switch"`,
    acceptsMarkers: isSource || state === MirrorState.ABORTING,
    visibleEndOffset: isConsistent ? cutStableOffset : Infinity,
    truncationOffset: isTruncating(state) ? offset : Infinity,
  }
}
