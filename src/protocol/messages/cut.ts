/**
 * The Millrace-specific APIs that take a consistent cut (a transactionally consistent set of offsets across partitions): see
 * src/services/cuts/cuts.ts.
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { array, bool, int16, int32, int64, int8, message, string, struct, uuid } from '../schema/fields.ts'

const V0 = { versions: '0', flexible: '0+' } as const

/** HoldCommits (API key 1030), between brokers: pauses or resumes commits in the receiver's transaction coordinator shards. */
export const HoldCommitsRequest = message('HoldCommitsRequest', V0, {
  cutId: uuid(),
  isRelease: bool(),
  uploads: bool(),
  shards: array(int32()),
  topics: array(string(), { nullable: '0+' }), // null: all
  // The principal that requests the pause, or empty if it is a cluster operator. Other principals have their own limits on how
  // they may pause commits.
  tenant: string({ tag: OWN_TAG_FIRST, ignorable: true, fallback: '' }),
})

export const HoldCommitsResponse = message('HoldCommitsResponse', V0, {
  failure: string({ nullable: '0+' }),
  metadataOffset: int64(), // the end offset of the receiver's metadata image
})

export const MarkStep = { MARK: 0, RENEW: 1, UNPIN: 2 } as const

/**
 * MarkPartitions (API key 1031), between brokers: records the cut's offsets in partitions that the receiver leads, or renews or
 * ends the pins that keep those offsets readable.
 */
export const MarkPartitionsRequest = message('MarkPartitionsRequest', V0, {
  cutId: uuid(),
  step: int8(),
  uploads: bool(),
  owner: string(), // the principal whose limit on pinned partitions (kept readable for the cut) applies
  partitions: array(struct({ topicId: uuid(), partition: int32() })),
})

export const MarkPartitionsResponse = message('MarkPartitionsResponse', V0, {
  transactionShardCount: int32(), // according to the receiver's metadata image
  // The cut's offsets in each partition. In the response to RENEW, it lists only the partitions whose offsets are still pinned
  // (kept readable), and omits their `dropped` transactions.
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

/**
 * TakeCut (API key 1032): asks any broker to run one step of taking a cut (a transactionally consistent set of offsets across
 * partitions). The client reads group offsets between HOLD and FINISH.
 */
export const TakeCutRequest = message('TakeCutRequest', V0, {
  step: int8(),
  cutId: uuid(), // repeats the value from the response to the HOLD step
  metadataOffset: int64(), // repeats the value from the response to the HOLD step
  topics: array(string()), // the topics to include, for the HOLD and FINISH steps
})

export const TakeCutResponse = message('TakeCutResponse', V0, {
  errorCode: int16(),
  errorMessage: string({ nullable: '0+' }),
  cutId: uuid(),
  metadataOffset: int64(),
  timestampMs: int64(),
  // The cut's offsets in each partition. Set in the response to FINISH.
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
  // The partitions whose offsets have been pinned (kept readable) without interruption since the cut was taken. Set in the
  // response to RENEW.
  pinned: array(struct({ topicId: uuid(), partition: int32() })),
})
