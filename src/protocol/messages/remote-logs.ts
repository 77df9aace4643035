/** The requests of tiered storage (API keys 1035 to 1039 and 1049, Millrace's own). See docs/development/tiered-storage-design.md. */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { deliveryShape } from './queue-delivery.ts'
import {
  array,
  bool,
  bytes,
  int16,
  int32,
  int64,
  int8,
  message,
  string,
  struct,
  uuid,
} from '../schema/fields.ts'

const V0 = { versions: '0', flexible: '0+' } as const
const outcome = { errorCode: int16(), errorMessage: string({ nullable: '0+' }) }

/** The state of one partition's copy in the bucket. */
export const remoteLogShape = {
  directory: string(), // the directory of the copy's objects; never reused for another copy
  version: int64(), // rises with each new manifest
  manifest: string(), // empty: there are no objects
  startOffset: int64(), // the log start offset
  endOffset: int64(), // the first offset that is not copied
  lastEpoch: int32(), // the leader epoch of the last copied batch, or -1
  sizeBytes: int64(),
  isTiered: bool(), // false: the copy serves only restores
  isLoading: bool(), // the partition was restored, and its data is not on the disks of the in-sync replicas yet
}

export const RemoteLogStep = { OPEN: 0, UPDATE: 1, TRIM: 2, REMOVE: 3 } as const

/** A leader changes the state of its partition's copy. Between brokers only. */
export const CommitRemoteLogRequest = message('CommitRemoteLogRequest', V0, {
  brokerId: int32(),
  topicId: uuid(),
  partition: int32(),
  leaderEpoch: int32(),
  step: int8(), // a `RemoteLogStep`
  log: struct(remoteLogShape),
})
export const CommitRemoteLogResponse = message('CommitRemoteLogResponse', V0, {
  ...outcome,
  metadataOffset: int64(), // a metadata image with this end offset includes the change
})

/** One partition of a restore point. */
export const partitionCopyShape = {
  topicId: uuid(),
  partition: int32(),
  log: struct(remoteLogShape), // the state of the partition's copy that a restore commits; its `directory` is empty if the topic is not copied to the bucket
  liveManifest: string(), // the committed manifest of the same version, which `log.manifest` extends
  newestTimestampMs: int64(),
}

/**
 * The controller polls the leaders for the progress of the uploads of a cut (a consistent set of offsets). Each poll also renews the
 * leaders' hold on the cut's offsets, which keeps compaction from removing records that the cut needs. Between brokers only.
 */
export const PollUploadsRequest = message('PollUploadsRequest', V0, {
  cutId: uuid(),
  // From `millrace.version` 4: the failure of one partition does not fail the other partitions.
  allowsLag: bool({ tag: OWN_TAG_FIRST }),
  isFinal: bool({ tag: OWN_TAG_FIRST + 1 }), // the controller will not poll again, and asks for the `partitions` list in the response
})
export const PollUploadsResponse = message('PollUploadsResponse', V0, {
  pendingCount: int32(),
  failure: string({ nullable: '0+' }),
  copies: array(struct(partitionCopyShape)), // set once no upload is pending, or if `isFinal`
  backlogCount: int32({ tag: OWN_TAG_FIRST }), // the number of partitions with pending uploads that have not even reached the offsets of the previous restore point
  partitions: array(
    struct({
      topicId: uuid(),
      partition: int32(),
      cause: string({ nullable: '0+' }), // why the partition has no copy
      producers: array(struct({ id: int64(), lastOffset: int64() }), { nullable: '0+' }), // the transactional producers; null if unknown
    }),
    { tag: OWN_TAG_FIRST + 1 },
  ),
  // Objects in the bucket that the leader has replaced or failed to commit since the last poll. With this list the controller
  // finds unused objects without listing the bucket.
  replaced: array(struct({ directory: string(), names: array(string()) }), { tag: OWN_TAG_FIRST + 2 }),
})

/** A follower that starts at its leader's first local offset fetches the producer state at that offset. Between brokers only. */
export const ReadProducerStateRequest = message('ReadProducerStateRequest', V0, {
  topicId: uuid(),
  partition: int32(),
  leaderEpoch: int32(),
})
export const ReadProducerStateResponse = message('ReadProducerStateResponse', V0, {
  errorCode: int16(),
  offset: int64(),
  snapshot: bytes(),
})

/**
 * Starts a restore point, unless one that began at `sinceMs` or later is in progress or stored. Repeat it to
 * follow the progress.
 */
export const CreateRestorePointRequest = message('CreateRestorePointRequest', V0, {
  sinceMs: int64(), // -1: now, on the controller's clock
})
export const CreateRestorePointResponse = message('CreateRestorePointResponse', V0, {
  ...outcome,
  sinceMs: int64(),
  timestampMs: int64(), // the time of the newest restore point in which no partition lags, or -1
  problem: string({ nullable: '0+' }), // why the last attempt failed
  keepsBranches: bool({ tag: OWN_TAG_FIRST }),
})

export const RestoreFromBucketRequest = message('RestoreFromBucketRequest', V0, {
  url: string(), // if not empty, the brokers must use this bucket
  topics: array(string(), { nullable: '0+' }), // null: the whole cluster
  prefix: string(),
  replicationFactor: int16(), // -1: the saved replication factor
  withGroups: bool(),
  isForced: bool(),
  validateOnly: bool(),
  timeoutMs: int32(),
  // An earlier release would ignore the following tagged fields, so a client first checks that ManageBucket succeeds.
  pointId: string({ tag: OWN_TAG_FIRST }),
  atMs: int64({ tag: OWN_TAG_FIRST + 1, fallback: -1 }), // restore the newest restore point at or before this time
  isRehearsal: bool({ tag: OWN_TAG_FIRST + 2 }),
  allowsPartial: bool({ tag: OWN_TAG_FIRST + 3 }),
  copiesSuperUsers: bool({ tag: OWN_TAG_FIRST + 4 }),
  withSchemas: bool({ tag: OWN_TAG_FIRST + 5 }), // a dry run returns the schemas, and does not wait to verify that the bucket's owner has stopped
  acceptsPackedMarks: bool({ tag: OWN_TAG_FIRST + 6 }),
  acceptsPackedRetries: bool({ tag: OWN_TAG_FIRST + 7 }),
})
export const RestoreFromBucketResponse = message('RestoreFromBucketResponse', V0, {
  ...outcome,
  url: string(),
  timestampMs: int64(),
  notes: array(string()),
  userCount: int32(),
  aclCount: int32(),
  topics: array(
    struct({
      name: string(),
      isInternal: bool(),
      isCopied: bool(),
      partitions: array(
        struct({
          startOffset: int64(),
          endOffset: int64(),
          sizeBytes: int64(),
          newestTimestampMs: int64(),
          completeToMs: int64({ tag: OWN_TAG_FIRST, fallback: -2 }), // -1: unknown; -2: the time of the restore point
        }),
      ),
    }),
  ),
  // The groups' committed offsets when single topics are restored, for the client to commit. A restore of the whole cluster
  // restores them with the offsets topic.
  positions: array(
    struct({ groupId: string(), topic: string(), partition: int32(), offset: int64(), metadata: string() }),
  ),
  pointId: string({ tag: OWN_TAG_FIRST }),
  // Like `positions`, for share groups.
  queues: array(
    struct({
      groupId: string(),
      topic: string(),
      partition: int32(),
      offset: int64(),
      delivery: struct(deliveryShape),
    }),
    { tag: OWN_TAG_FIRST + 1 },
  ),
  schemas: bytes({ tag: OWN_TAG_FIRST + 2 }), // JSON, as in a backup: the schema versions that individually restored topics need
})

export const BucketAction = { LIST: 0, PIN: 1, UNPIN: 2, CLAIM: 3, RELEASE: 4 } as const

/** Lists and pins restore points, and determines which cluster owns the bucket. Needs `millrace.version` 4. */
export const ManageBucketRequest = message('ManageBucketRequest', V0, {
  action: int8(), // a `BucketAction`
  pointId: string(), // for PIN and UNPIN; empty: the newest restore point
  timeoutMs: int32(),
  retired: array(string(), { tag: OWN_TAG_FIRST }), // for RELEASE: a `host:port` or `generation-N` for each earlier site that will never start again
})
export const ManageBucketResponse = message('ManageBucketResponse', V0, {
  ...outcome,
  // Restore points, oldest first: all of them for LIST, the affected one for PIN and UNPIN, and the removed ones for RELEASE.
  points: array(
    struct({
      id: string(),
      timestampMs: int64(),
      keptFor: string({ nullable: '0+' }),
      topicCount: int32(), // the number of copied topics; -1: the restore point is damaged
      behindCount: int32(),
    }),
  ),
})
