/**
 * DescribeLogDirs (API key 35): what lies in a broker's log directories, and how large it is (KIP-113).
 *
 * v1 throttles after the response (KIP-219) · v2 flexible (KIP-482) · v3 error code for the whole response · v4 total and
 * usable bytes (KIP-827) · v5 cordoned directories (KIP-1066)
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import {
  array,
  bool,
  int16,
  int32,
  int64,
  message,
  string,
  struct,
  type Infer,
  type InferInput,
} from '../schema/fields.ts'

export const DescribeLogDirsRequest = message(
  'DescribeLogDirsRequest',
  { versions: '1-5', flexible: '2+' },
  {
    topics: array(
      struct({
        topic: string(),
        partitions: array(int32()),
        // Millrace extension: for each partition, an offset for which the response previews a DeleteRecords in `trim`. Nothing is
        // deleted.
        trimOffsets: array(int64(), { versions: '2+', tag: OWN_TAG_FIRST, ignorable: true }),
      }),
      { nullable: '0+' },
    ), // null: all
    // Millrace extension: the broker to describe, for clients that cannot address one. -1 means the broker that
    // gets the request.
    brokerId: int32({ versions: '2+', tag: OWN_TAG_FIRST, ignorable: true, fallback: -1 }),
  },
)
export type DescribeLogDirsRequest = Infer<typeof DescribeLogDirsRequest>

export const DescribeLogDirsResponse = message(
  'DescribeLogDirsResponse',
  { versions: '1-5', flexible: '2+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16({ versions: '3+', ignorable: true, fallback: 0 }),
    results: array(
      struct({
        errorCode: int16(),
        logDir: string(),
        topics: array(
          struct({
            name: string(),
            partitions: array(
              struct({
                partitionIndex: int32(),
                partitionSize: int64(), // bytes
                offsetLag: int64(), // how far the log is behind the high watermark, or a future log behind the current one
                isFutureKey: bool(),
                // Millrace extension: the number of segments that the background check found corrupt and has not repaired.
                corruptSegments: int32({ versions: '2+', tag: OWN_TAG_FIRST, ignorable: true, fallback: 0 }),
                // Millrace extension: whether recovery may have lost synced records of this replica.
                isIncomplete: bool({
                  versions: '2+',
                  tag: OWN_TAG_FIRST + 1,
                  ignorable: true,
                  fallback: false,
                }),
                // Millrace extensions, set by the leader of a tiered partition: its size in the bucket (or -1), and the size and
                // age of the data not yet uploaded.
                remoteBytes: int64({ versions: '2+', tag: OWN_TAG_FIRST + 2, ignorable: true, fallback: -1 }),
                uploadLagBytes: int64({
                  versions: '2+',
                  tag: OWN_TAG_FIRST + 3,
                  ignorable: true,
                  fallback: 0,
                }),
                uploadLagMs: int64({ versions: '2+', tag: OWN_TAG_FIRST + 4, ignorable: true, fallback: 0 }),
                // Millrace extension: the segments that a DeleteRecords at the requested offset would delete, and the oldest one
                // that it would keep.
                trim: struct(
                  {
                    freedBytes: int64(),
                    keptBytes: int64(),
                    keptStartOffset: int64(),
                    keptEndOffset: int64(),
                  },
                  { versions: '2+', nullable: '2+', tag: OWN_TAG_FIRST + 5, ignorable: true, fallback: null },
                ),
              }),
            ),
          }),
        ),
        totalBytes: int64({ versions: '4+', ignorable: true, fallback: -1 }), // -1: unknown
        usableBytes: int64({ versions: '4+', ignorable: true, fallback: -1 }),
        isCordoned: bool({ versions: '5+', ignorable: true, fallback: false }),
        // Millrace extension: `ok`, `low` or `full`, comparing the free space with the broker's reserve.
        spaceState: string({ versions: '2+', tag: OWN_TAG_FIRST, ignorable: true, fallback: 'ok' }),
        // Millrace extension: the files in which recovery and truncations have kept the bytes that they removed.
        setAside: array(
          struct({
            topic: string({ nullable: '0+' }), // null if the bytes came from the journal
            partitionIndex: int32(),
            startOffset: int64(),
            endOffset: int64(),
            bytes: int64(),
            path: string(),
            cause: string(),
            isRestored: bool(),
          }),
          { versions: '2+', tag: OWN_TAG_FIRST + 1, ignorable: true },
        ),
        // Millrace extension: the directories of logs that the broker keeps and does not serve.
        keptLogs: array(
          struct({
            kind: string(), // `stray` (the log belongs to no known topic) or `quarantined` (it could not be opened)
            topic: string(),
            partition: int32(),
            startOffset: int64(),
            endOffset: int64(),
            bytes: int64(),
            path: string(),
            timeMs: int64(), // the time of the last write
          }),
          { versions: '2+', tag: OWN_TAG_FIRST + 2, ignorable: true },
        ),
      }),
    ),
    // Millrace extension: the live brokers that this one cannot reach.
    unreachableBrokers: array(int32(), { versions: '2+', tag: OWN_TAG_FIRST + 3, ignorable: true }),
    // Millrace extension: the state of tiered storage on this broker; null without a bucket.
    bucket: struct(
      {
        url: string(),
        uploadDelayMs: int64(),
        restorePointMs: int64(), // the time of the newest restore point; -1 unless the broker is the active controller or reports for a dedicated one
        problems: array(struct({ kind: string(), message: string() })),
        restorePointRetentionMs: int64({ versions: '2+', tag: OWN_TAG_FIRST, ignorable: true, fallback: -1 }),
        keepsBranches: bool({ versions: '2+', tag: OWN_TAG_FIRST + 1, ignorable: true }),
      },
      { versions: '2+', nullable: '2+', tag: OWN_TAG_FIRST + 2, ignorable: true, fallback: null },
    ),
    // Millrace extension: the memory budgets, or users' shares of them, that are nearly full.
    fullBudgets: array(
      struct({
        budget: string(),
        setting: string(),
        user: string({ nullable: '0+' }), // null: the whole budget
        usedBytes: int64(),
        limitBytes: int64(),
      }),
      { versions: '2+', tag: OWN_TAG_FIRST + 4, ignorable: true },
    ),
    // Millrace extension: warnings about clocks and settings that differ between nodes, and about postponed retention. Warnings
    // about the same fact have the same key.
    retentionNotes: array(
      struct({ key: string(), message: string(), advice: string(), partitions: array(string()) }),
      { versions: '2+', tag: OWN_TAG_FIRST + 5, ignorable: true },
    ),
    // Millrace extension: warnings about topics whose memory for deduplication IDs is filling up, or whose record keys are in the
    // wrong partitions. `key` works as in `retentionNotes`.
    appendNotes: array(
      struct({
        key: string(),
        message: string(),
        advice: string(),
        partitions: array(string()),
        isRefusing: bool(),
      }),
      { versions: '2+', tag: OWN_TAG_FIRST + 6, ignorable: true },
    ),
    // Millrace extensions: the build of the broker that responds.
    brokerVersion: string({ versions: '2+', tag: OWN_TAG_FIRST, ignorable: true, fallback: '' }),
    brokerCommit: string({ versions: '2+', tag: OWN_TAG_FIRST + 1, ignorable: true, fallback: '' }),
  },
)
export type DescribeLogDirsResponse = Infer<typeof DescribeLogDirsResponse>
export type DescribeLogDirsResponseInput = InferInput<typeof DescribeLogDirsResponse>
