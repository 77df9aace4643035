/** The Millrace-specific APIs that take a consistent cut across partitions: see src/services/cuts/cuts.ts. */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { array, bool, int16, int32, int64, int8, message, string, struct, uuid } from '../schema/fields.ts'

const V0 = { versions: '0', flexible: '0+' } as const

/** HoldCommits (API key 1030), between brokers: starts or ends a hold on the receiver's transaction shards. */
export const HoldCommitsRequest = message('HoldCommitsRequest', V0, {
  cutId: uuid(),
  isRelease: bool(),
  uploads: bool(),
  shards: array(int32()),
  topics: array(string(), { nullable: '0+' }), // null: all
  // The principal, unless it operates the cluster. Such holds have limits of their own.
  tenant: string({ tag: OWN_TAG_FIRST, ignorable: true, fallback: '' }),
})

export const HoldCommitsResponse = message('HoldCommitsResponse', V0, {
  failure: string({ nullable: '0+' }),
  metadataOffset: int64(), // the end offset of the receiver's image
})

export const MarkStep = { MARK: 0, RENEW: 1, UNPIN: 2 } as const

/** MarkPartitions (API key 1031), between brokers: marks partitions that the receiver leads, or renews or ends their pins. */
export const MarkPartitionsRequest = message('MarkPartitionsRequest', V0, {
  cutId: uuid(),
  step: int8(),
  uploads: bool(),
  owner: string(), // the principal that the pins are charged to
  partitions: array(struct({ topicId: uuid(), partition: int32() })),
})

export const MarkPartitionsResponse = message('MarkPartitionsResponse', V0, {
  transactionShardCount: int32(), // in the receiver's image
  // After a renewal: the marks that are still pinned, without `dropped`.
  marks: array(
    struct({
      topicId: uuid(),
      partition: int32(),
      leaderEpoch: int32(),
      startOffset: int64(),
      stableOffset: int64(),
      endOffset: int64(),
      isPinned: bool(),
      dropped: array(struct({ producerId: int64(), firstOffset: int64(), lastOffset: int64() })),
    }),
  ),
  failures: array(struct({ topicId: uuid(), partition: int32(), cause: string() })),
})

export const CutStep = { HOLD: 0, FINISH: 1, RENEW: 2, RELEASE: 3 } as const

/** TakeCut (API key 1032): a client has any broker drive one step of a cut. It reads group positions between the first two. */
export const TakeCutRequest = message('TakeCutRequest', V0, {
  step: int8(),
  cutId: uuid(), // from HOLD
  metadataOffset: int64(), // from HOLD
  topics: array(string()), // for HOLD and FINISH
})

export const TakeCutResponse = message('TakeCutResponse', V0, {
  errorCode: int16(),
  errorMessage: string({ nullable: '0+' }),
  cutId: uuid(),
  metadataOffset: int64(),
  timestampMs: int64(),
  // After FINISH.
  partitions: array(
    struct({
      topic: string(),
      topicId: uuid(),
      partition: int32(),
      leaderEpoch: int32(),
      startOffset: int64(),
      stableOffset: int64(),
      endOffset: int64(),
      isPinned: bool(),
      dropped: array(struct({ producerId: int64(), firstOffset: int64(), lastOffset: int64() })),
    }),
  ),
  // After RENEW: the partitions whose pins were never lost.
  pinned: array(struct({ topicId: uuid(), partition: int32() })),
})
