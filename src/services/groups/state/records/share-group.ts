/**
 * The records of share groups in `__consumer_offsets`. They are Millrace's own, with numbers that Kafka does not use, so its
 * tools skip them.
 *
 * @see docs/development/share-design.md
 */
import {
  cancellationsShape,
  delaySpans,
  jobCountsShape,
  keyOrderShape,
  recordRanges,
} from '../../../../protocol/messages/share-state.ts'
import { OWN_TAG_FIRST } from '../../../../protocol/schema/check.ts'
import {
  array,
  bytes,
  int16,
  int32,
  int64,
  message,
  string,
  struct,
  uuid,
} from '../../../../protocol/schema/fields.ts'

const VERSION_0 = { versions: '0', flexible: '0+' } as const

export const ShareGroupKey = message('ShareGroupKey', VERSION_0, { groupId: string() })

export const ShareGroupValue = message('ShareGroupValue', VERSION_0, {
  epoch: int32(),
  // The topics that the group may have state for, each with the number of partitions that are assigned.
  topics: array(
    struct({
      topicId: uuid(),
      partitionCount: int32(),
      initialCount: int32({ tag: 0, fallback: -1 }), // the topic's partition count when the group subscribed
    }),
  ),
  lastTopicNames: array(string(), { tag: 0 }), // the subscription of the last member that left
})

export const ShareMemberKey = message('ShareMemberKey', VERSION_0, { groupId: string(), memberId: string() })

export const ShareMemberValue = message('ShareMemberValue', VERSION_0, {
  epoch: int32(),
  previousEpoch: int32(),
  rackId: string({ nullable: '0+' }),
  clientId: string(),
  clientHost: string(),
  topicNames: array(string()),
})

export const ShareStateKey = message('ShareStateKey', VERSION_0, {
  groupId: string(),
  topicId: uuid(),
  partition: int32(),
  slot: int16(), // 0: a snapshot; n: the nth update after a snapshot
})

export const ShareStateValue = message('ShareStateValue', VERSION_0, {
  ownerId: uuid(),
  leaderEpoch: int32(),
  sequence: int64(),
  nextOffset: int64(),
  deadLetteredCount: int64(),
  deadLetterError: string({ nullable: '0+' }),
  ranges: recordRanges,
  spans: delaySpans,
  resetEpoch: int32({ tag: OWN_TAG_FIRST, fallback: -1 }), // for a state without an owner: the leader epoch in which it was reset
  counts: struct(jobCountsShape, { tag: OWN_TAG_FIRST + 1 }),
  keyOrder: struct(keyOrderShape, { tag: OWN_TAG_FIRST + 2 }),
  marks: bytes({ tag: OWN_TAG_FIRST + 3 }), // run-length encoded cancelled offsets, used in snapshots instead of cancelled ranges; see src/queue-model/offset-runs.ts
  // In a snapshot: the ShareRetries records that hold its packed retries, the CRC-32C of their joined bytes, and their offsets.
  retries: struct(
    { firstPart: int16(), partCount: int16(), checksum: int32(), startOffset: int64(), endOffset: int64() },
    { tag: OWN_TAG_FIRST + 4 },
  ),
  cancellations: struct(cancellationsShape, { tag: OWN_TAG_FIRST + 5 }),
})

export const ShareRetriesKey = message('ShareRetriesKey', VERSION_0, {
  groupId: string(),
  topicId: uuid(),
  partition: int32(),
  part: int16(),
})

/** A part of the bytes of src/queue-model/packed-retries.ts. It has no effect until a snapshot refers to it. */
export const ShareRetriesValue = message('ShareRetriesValue', VERSION_0, { bytes: bytes() })

export const ShareEndKey = message('ShareEndKey', VERSION_0, { groupId: string(), topicId: uuid() })

/** Where a deleted queue ended in each partition of a topic; from `millrace.version` 10. The offset is -1 if it had no position. */
export const ShareEndValue = message('ShareEndValue', VERSION_0, {
  partitions: array(struct({ offset: int64(), leaderEpoch: int32() })),
})
