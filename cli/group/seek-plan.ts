/**
 * Plans a seek. It computes a new offset for each partition from the group's committed offsets, each log's
 * offset range and the requested target. An offset outside the log is moved to the nearest end of the log.
 */
import type { TopicPartition } from '../../src/index.ts'

/** The target of `millrace group seek`. Exactly one is given. */
export type SeekTarget =
  | { readonly kind: 'earliest' }
  | { readonly kind: 'latest' }
  /** The first record at or after this time, in ms since 1970. If there is none, the end of the log. */
  | { readonly kind: 'time'; readonly timestampMs: number }
  | { readonly kind: 'offset'; readonly offset: number }
  /** A number of offsets to add to the committed offset. Negative values move backward. */
  | { readonly kind: 'shift'; readonly by: number }

export interface SeekPartition extends TopicPartition {
  /** Null: nothing is committed. */
  readonly currentOffset: number | null
  readonly startOffset: number
  readonly endOffset: number
  /** For `time`: the offset that was found, null for none. */
  readonly foundOffset: number | null
}

export interface PlannedSeek extends SeekPartition {
  /** Null if there is no committed offset to shift. */
  readonly newOffset: number | null
  /** The requested offset if it is outside the log, and otherwise null. */
  readonly wantedOffset: number | null
}

export function planSeek(target: SeekTarget, partition: SeekPartition): PlannedSeek {
  const wanted = wantedOffset(target, partition)
  if (wanted === null) return { ...partition, newOffset: null, wantedOffset: null }
  const newOffset = Math.min(Math.max(wanted, partition.startOffset), partition.endOffset)
  return { ...partition, newOffset, wantedOffset: newOffset === wanted ? null : wanted }
}

function wantedOffset(target: SeekTarget, partition: SeekPartition): number | null {
  switch (target.kind) {
    case 'earliest':
      return partition.startOffset
    case 'latest':
      return partition.endOffset
    case 'time':
      return partition.foundOffset ?? partition.endOffset
    case 'offset':
      return target.offset
    case 'shift':
      return partition.currentOffset === null ? null : partition.currentOffset + target.by
  }
}

/** Whether the plan changes what is committed. */
export function isChange({ currentOffset, newOffset }: PlannedSeek): boolean {
  return newOffset !== null && newOffset !== currentOffset
}
