/** The requests of tiered storage (API keys 1035 to 1039, Millrace's own). See docs/development/tiered-storage-design.md. */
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
  directory: string(), // holds its objects; never used for another copy
  version: int64(), // rises with each new manifest
  manifest: string(), // empty: there are no objects
  startOffset: int64(), // the log start offset
  endOffset: int64(), // the first offset that is not copied
  lastEpoch: int32(), // the leader epoch of the last copied batch, or -1
  sizeBytes: int64(),
  isTiered: bool(), // false: the copy serves only restores
  isLoading: bool(), // restored, and not yet on the disks of the in-sync replicas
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
  metadataOffset: int64(), // an image with this end offset has the change
})

/** One partition of a restore point. */
export const partitionCopyShape = {
  topicId: uuid(),
  partition: int32(),
  log: struct(remoteLogShape), // as a restore commits it; without a directory if the topic is not copied
  liveManifest: string(), // the committed manifest of the same version, which `log.manifest` extends
  newestTimestampMs: int64(),
}

/** The controller polls the leaders for the uploads of a cut, which also renews their marks. Between brokers only. */
export const PollUploadsRequest = message('PollUploadsRequest', V0, { cutId: uuid() })
export const PollUploadsResponse = message('PollUploadsResponse', V0, {
  pendingCount: int32(),
  failure: string({ nullable: '0+' }),
  copies: array(struct(partitionCopyShape)), // once none is pending
})

/** A follower that starts at its leader's first local offset gets the producer state there. Between brokers only. */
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

/** Starts a restore point, unless one that began at `sinceMs` or later is under way or stored. Repeat it to follow the progress. */
export const CreateRestorePointRequest = message('CreateRestorePointRequest', V0, {
  sinceMs: int64(), // -1: now, on the controller's clock
})
export const CreateRestorePointResponse = message('CreateRestorePointResponse', V0, {
  ...outcome,
  sinceMs: int64(),
  timestampMs: int64(), // of the newest restore point, or -1
  problem: string({ nullable: '0+' }), // why the last attempt failed
})

export const RestoreFromBucketRequest = message('RestoreFromBucketRequest', V0, {
  url: string(), // if not empty, the brokers must use this bucket
  topics: array(string(), { nullable: '0+' }), // null: the whole cluster
  prefix: string(),
  replicationFactor: int16(), // -1: as saved
  withGroups: bool(),
  isForced: bool(),
  validateOnly: bool(),
  timeoutMs: int32(),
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
        struct({ startOffset: int64(), endOffset: int64(), sizeBytes: int64(), newestTimestampMs: int64() }),
      ),
    }),
  ),
  // Of single topics, for the client to commit. A whole cluster gets its positions with the offsets topic.
  positions: array(
    struct({ groupId: string(), topic: string(), partition: int32(), offset: int64(), metadata: string() }),
  ),
})
