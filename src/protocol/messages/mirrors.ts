/** The Millrace-specific APIs of a mirror: see docs/development/mirror-design.md. Both need feature level 4. */
import {
  array,
  bool,
  int16,
  int32,
  int64,
  int8,
  message,
  records,
  string,
  struct,
  uuid,
} from '../schema/fields.ts'
import type { Infer } from '../schema/fields.ts'
import { OWN_TAG_FIRST } from '../schema/check.ts'

const V0 = { versions: '0', flexible: '0+' } as const

/** Append only: the metadata log stores them. */
export const MirrorState = {
  /** An ordinary topic, of which nothing is stored. */
  NONE: 0,
  /** Only the mirror writes. */
  FOLLOWING: 1,
  /** Only the command that has sealed it writes, such as a switch that completes the copy. */
  SEALED: 2,
  /** In a failover, each replica truncates to the last complete cut. */
  REWINDING: 3,
  /** Then the transactions that were open at the cut are aborted. */
  ABORTING: 4,
  /** The topic is writable, and remembers where its copy ended. */
  SWITCHED: 5,
  /** The source of a switch, or an old primary. Its open transactions may still end. */
  READ_ONLY: 6,
  /** Each replica truncates to the common prefix, or further, until no transaction is open. */
  RETURNING: 7,
} as const

export const mirrorShape = {
  topicId: uuid(),
  state: int8(),
  /** The metadata offset of the last change. In a change: the version that it replaces, or -1 for an ordinary topic. */
  version: int64(),
  /** The version at which the topic entered its state. Ignored in a change. */
  generation: int64(),
  /** When that was, by the sender's clock. */
  enteredMs: int64(),
  /** Inherited from the source, and raised by a switch. Of two topics that have each taken over from the other, the higher is the newer. */
  term: int32(),
  mirror: string(),
  /** The source, then the clusters that it copies from. For READ_ONLY: the cluster that takes over, then the earlier list. */
  clusterIds: array(string()),
  sourceTopicId: uuid(),
  /** For READ_ONLY. */
  successorTopicId: uuid(),
  /** Transactions are copied with their markers, and readers see only complete cuts. */
  isConsistent: bool(),
  cutMs: int64(), // -1 before the first cut
  partitions: array(
    struct({
      /** Both logs were equal below it when the mirror began or switched. While truncating: the target of that. */
      offset: int64(),
      /** In the source's log, this leader epoch ends at or after `offset`; -1 if unknown. */
      sourceEpoch: int32(),
      cutStableOffset: int64(),
      cutEndOffset: int64(),
      /** The source deleted `expiredCount` offsets below it before they were copied. */
      expiredEndOffset: int64(),
      expiredCount: int64(),
      /** The copy was behind for so long that the source may have removed a tombstone first. */
      mayLackTombstones: bool(),
      /** When the partition began to lack records of the source, at the earliest. 0 for one that was added later. */
      sinceMs: int64(),
    }),
  ),
}

/** The mirror state of one topic. Partitions that it does not list have zeros. */
export type MirroredTopic = Readonly<Infer<{ readonly shape: typeof mirrorShape }>>
export type MirroredPartition = Readonly<MirroredTopic['partitions'][number]>

export const NEW_MIRRORED_PARTITION: MirroredPartition = {
  offset: 0,
  sourceEpoch: -1,
  cutStableOffset: 0,
  cutEndOffset: 0,
  expiredEndOffset: 0,
  expiredCount: 0,
  mayLackTombstones: false,
  sinceMs: 0,
}

/** ManageMirrors (API key 1100): applies all changes or none. Without a change, it lists the topics that have a mirror state. */
export const ManageMirrorsRequest = message('ManageMirrorsRequest', V0, {
  changes: array(struct(mirrorShape)),
  /** The `revision` of an earlier listing. While it is current, the response lists no topics. */
  knownRevision: string({ tag: OWN_TAG_FIRST, fallback: '' }),
})

export const ManageMirrorsResponse = message('ManageMirrorsResponse', V0, {
  errorCode: int16(),
  errorMessage: string({ nullable: '0+' }),
  topics: array(struct({ name: string(), ...mirrorShape })),
  /** In a listing. Any change of the cluster's metadata changes it. Empty before 0.4.0. */
  revision: string({ tag: OWN_TAG_FIRST, fallback: '' }),
})

/** As `startOffset`: append nothing, and describe the end of the log once every in-sync replica has all of it. */
export const DESCRIBE_END = -1

/** MirrorBatches (API key 1101): RestoreBatches for many partitions of mirrored topics. */
export const MirrorBatchesRequest = message('MirrorBatchesRequest', V0, {
  timeoutMs: int32(),
  partitions: array(
    struct({
      topic: string(),
      partition: int32(),
      generation: int64(),
      startOffset: int64(),
      endOffset: int64(),
      logStartOffset: int64(),
      records: records(),
    }),
  ),
  /** The mirror compares `windowlessChecksum`, so the leader may change the windows of zstd frames. False before 0.6.0. */
  ignoresWindows: bool({ tag: OWN_TAG_FIRST, fallback: false }),
})

export const MirrorBatchesResponse = message('MirrorBatchesResponse', V0, {
  throttleTimeMs: int32({ fallback: 0 }),
  // The fields after the error are set only for DESCRIBE_END.
  partitions: array(
    struct({
      topic: string(),
      partition: int32(),
      errorCode: int16(),
      errorMessage: string({ nullable: '0+' }),
      startOffset: int64({ fallback: -1 }),
      endOffset: int64({ fallback: -1 }),
      hasOpenTransaction: bool({ fallback: false }),
      /** Where the last batch with data begins. If none was found: the offset from which there is none. */
      tailOffset: int64({ fallback: -1 }),
      /** That batch: see `summarizeBatch`. */
      recordCount: int32({ fallback: 0 }),
      lastOffset: int64({ fallback: -1 }),
      checksum: int32({ fallback: 0 }),
      isOriginal: bool({ fallback: false }),
      isMirrored: bool({ fallback: false }),
      sourceEpoch: int32({ fallback: -1 }),
      /** The source's leader epoch of the last batch that has one, with or without data, and where that batch ends. */
      lastEpoch: int32({ fallback: -1 }),
      lastEpochEndOffset: int64({ fallback: 0 }),
      /** Of the last batch with data: see `summarizeBatch`. 0 before 0.6.0. */
      windowlessChecksum: int32({ tag: OWN_TAG_FIRST, fallback: 0 }),
    }),
  ),
})
