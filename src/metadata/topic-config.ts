/**
 * Every setting a topic can have. One table: the typed `TopicConfig`, the checks of CreateTopics and AlterConfigs,
 * DescribeConfigs and docs/reference/configuration.md all come from it.
 *
 * Keys, defaults and synonyms are Kafka's, so that tools find what they look for; `durability` and the three for conditional writes are ours. Ranges
 * are Kafka's or wider. config-levels.ts decides which keys and values need a finalized upgrade.
 */
import {
  booleanConfig,
  ConfigTable,
  defineConfig,
  doubleConfig,
  intConfig,
  limitConfig,
  listConfig,
  longConfig,
  wordConfig,
} from './config-table.ts'
import type { ConfigOf } from './config-table.ts'
import { throttledReplicasConfig } from './config-throttles.ts'
import { ordinary, used } from './topic-config-use.ts'
import type { TopicConfigDefinition } from './topic-config-use.ts'

const HOUR_MS = 3_600_000
const MINUTE_MS = 60_000
const INT64_MAX_TEXT = '9223372036854775807'

export const topicConfigs = new ConfigTable('topic', {
  // A lost write would let a token or an ID repeat.
  durability: used(
    { internalTopic: { value: 'disk', from: 'issues numbers' } },
    wordConfig({
      name: 'durability',
      words: ['disk', 'os', 'memory'],
      fallback: 'disk',
      failSafe: 'disk',
      synonyms: ['log.durability'],
      documentation:
        'What an acknowledgement guarantees on each in-sync replica. disk: the record survives a power loss. os: it is in the page cache and survives a process crash. memory: it is never written to disk and is lost when the broker stops.',
    }),
  ),
  cleanupPolicy: used(
    { whileRestoring: { always: 'delete' }, internalTopic: { value: 'compact', from: 'compacted' } },
    listConfig({
      name: 'cleanup.policy',
      words: ['delete', 'compact'],
      allowsEmpty: true,
      fallback: 'delete',
      failSafe: '',
      synonyms: ['log.cleanup.policy'],
      documentation:
        'delete removes segments by retention.ms and retention.bytes. compact keeps the latest record of each key and requires keys. An empty list keeps all records.',
    }),
  ),
  retentionMs: used(
    { whileRestoring: { always: '-1' } },
    longConfig({
      name: 'retention.ms',
      min: -1,
      fallback: '604800000',
      failSafe: '-1',
      synonyms: [
        'log.retention.ms',
        { name: 'log.retention.minutes', factor: MINUTE_MS },
        { name: 'log.retention.hours', factor: HOUR_MS },
      ],
      documentation: 'How long the delete policy keeps a segment after its newest record; -1 for no limit.',
    }),
  ),
  retentionBytes: used(
    { whileRestoring: { always: '-1' } },
    limitConfig({
      name: 'retention.bytes',
      fallback: '-1',
      failSafe: '-1',
      synonyms: ['log.retention.bytes'],
      documentation: 'Partition size above which the delete policy removes the oldest segments.',
    }),
  ),
  segmentBytes: ordinary(
    intConfig({
      name: 'segment.bytes',
      min: 1024,
      fallback: '1073741824',
      synonyms: ['log.segment.bytes'],
      documentation: 'Size at which the log rolls a new segment. Retention deletes whole segments.',
    }),
  ),
  segmentMs: ordinary(
    longConfig({
      name: 'segment.ms',
      min: 1,
      fallback: '604800000',
      synonyms: ['log.roll.ms', { name: 'log.roll.hours', factor: HOUR_MS }],
      documentation: 'Age at which the log rolls a segment that is not full.',
    }),
  ),
  // A refused batch would keep a lease from ending.
  maxMessageBytes: used(
    { whileRestoring: 'computed', internalTopic: { value: '8388608', from: 'issues numbers' } },
    intConfig({
      name: 'max.message.bytes',
      min: 0,
      fallback: '1048588',
      synonyms: ['message.max.bytes'],
      documentation: 'Maximum size of a record batch after compression.',
    }),
  ),
  minInsyncReplicas: ordinary(
    intConfig({
      name: 'min.insync.replicas',
      min: 1,
      fallback: '1',
      failSafe: '32767',
      synonyms: ['min.insync.replicas'],
      documentation:
        'Minimum ISR size for a write with acks=all. A topic’s own value cannot exceed its replication factor.',
    }),
  ),
  messageTimestampType: used(
    { whileRestoring: { always: 'CreateTime' } },
    wordConfig({
      name: 'message.timestamp.type',
      words: ['CreateTime', 'LogAppendTime'],
      fallback: 'CreateTime',
      synonyms: ['log.message.timestamp.type'],
      documentation: 'Whether records keep the producer’s timestamp or get the leader’s append time.',
    }),
  ),
  messageTimestampBeforeMaxMs: used(
    { whileRestoring: { always: INT64_MAX_TEXT } },
    longConfig({
      name: 'message.timestamp.before.max.ms',
      min: 0,
      fallback: INT64_MAX_TEXT,
      synonyms: ['log.message.timestamp.before.max.ms'],
      documentation: 'How far a CreateTime timestamp may be behind the broker’s clock.',
    }),
  ),
  messageTimestampAfterMaxMs: used(
    { whileRestoring: { always: INT64_MAX_TEXT } },
    longConfig({
      name: 'message.timestamp.after.max.ms',
      min: 0,
      fallback: '3600000',
      synonyms: ['log.message.timestamp.after.max.ms'],
      documentation: 'How far a CreateTime timestamp may be ahead of the broker’s clock.',
    }),
  ),
  uncleanLeaderElectionEnable: used(
    { internalTopic: { value: 'false', from: 'clean elections' } },
    booleanConfig({
      name: 'unclean.leader.election.enable',
      fallback: 'false',
      failSafe: 'false',
      synonyms: ['unclean.leader.election.enable'],
      documentation:
        'Whether an out-of-sync replica may become leader as a last resort, which can lose acknowledged records.',
    }),
  ),
  indexIntervalBytes: ordinary(
    intConfig({
      name: 'index.interval.bytes',
      min: 0,
      fallback: '4096',
      synonyms: ['log.index.interval.bytes'],
      documentation: 'Log bytes between two offset index entries.',
    }),
  ),
  segmentIndexBytes: ordinary(
    intConfig({
      name: 'segment.index.bytes',
      min: 4,
      fallback: '10485760',
      synonyms: ['log.index.size.max.bytes'],
      documentation: 'Maximum size of a segment’s index. The log rolls when the index is full.',
    }),
  ),
  fileDeleteDelayMs: ordinary(
    longConfig({
      name: 'file.delete.delay.ms',
      min: 0,
      fallback: '60000',
      synonyms: ['log.segment.delete.delay.ms'],
      documentation: 'Delay before the files of a deleted segment are removed from disk.',
    }),
  ),
  deleteRetentionMs: ordinary(
    longConfig({
      name: 'delete.retention.ms',
      min: 0,
      fallback: '86400000',
      failSafe: INT64_MAX_TEXT,
      synonyms: ['log.cleaner.delete.retention.ms'],
      documentation:
        'How long a tombstone is kept after its first compaction. A consumer that takes longer to read the log can miss the deletion.',
    }),
  ),
  minCleanableDirtyRatio: ordinary(
    doubleConfig({
      name: 'min.cleanable.dirty.ratio',
      min: 0,
      max: 1,
      fallback: '0.5',
      synonyms: ['log.cleaner.min.cleanable.ratio'],
      documentation: 'Uncompacted fraction of the cleanable log that triggers compaction.',
    }),
  ),
  minCompactionLagMs: ordinary(
    longConfig({
      name: 'min.compaction.lag.ms',
      min: 0,
      fallback: '0',
      failSafe: INT64_MAX_TEXT,
      synonyms: ['log.cleaner.min.compaction.lag.ms'],
      documentation: 'Minimum age of a record before it is compacted.',
    }),
  ),
  maxCompactionLagMs: ordinary(
    longConfig({
      name: 'max.compaction.lag.ms',
      min: 1,
      fallback: INT64_MAX_TEXT,
      synonyms: ['log.cleaner.max.compaction.lag.ms'],
      documentation:
        'Age of a record that triggers a segment roll and compaction, regardless of the dirty ratio.',
    }),
  ),
  compressionType: ordinary(
    wordConfig({
      name: 'compression.type',
      words: ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
      fallback: 'producer',
      synonyms: ['compression.type'],
      documentation:
        'Codec of stored batches. producer keeps the producer’s codec; otherwise the leader recompresses batches that use another one.',
    }),
  ),
  compressionGzipLevel: ordinary(
    defineConfig(
      {
        name: 'compression.gzip.level',
        fallback: '-1',
        synonyms: ['compression.gzip.level'],
        documentation: 'Level for compression.type=gzip; -1 is the codec’s default.',
      },
      'int',
      'a whole number from 1 to 9, or -1',
      (text) => (/^(-0*1|\+?0*[1-9])$/.test(text) ? Number(text) : undefined),
    ),
  ),
  compressionLz4Level: ordinary(
    intConfig({
      name: 'compression.lz4.level',
      min: 1,
      max: 17,
      fallback: '9',
      synonyms: ['compression.lz4.level'],
      documentation: 'Level for compression.type=lz4. 9 selects the fast compressor.',
    }),
  ),
  compressionZstdLevel: ordinary(
    intConfig({
      name: 'compression.zstd.level',
      min: -131_072,
      max: 22,
      fallback: '3',
      synonyms: ['compression.zstd.level'],
      documentation: 'Level for compression.type=zstd.',
    }),
  ),
  flushMessages: ordinary(
    longConfig({
      name: 'flush.messages',
      min: 1,
      fallback: INT64_MAX_TEXT,
      failSafe: '1',
      synonyms: ['log.flush.interval.messages'],
      documentation:
        'With durability=os, the number of unsynced records that forces an fsync. durability=disk always syncs before it acknowledges.',
    }),
  ),
  flushMs: ordinary(
    longConfig({
      name: 'flush.ms',
      min: 0,
      fallback: INT64_MAX_TEXT,
      failSafe: '0',
      synonyms: ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
      documentation: 'With durability=os, the age of unsynced records that forces an fsync.',
    }),
  ),
  segmentJitterMs: ordinary(
    longConfig({
      name: 'segment.jitter.ms',
      min: 0,
      fallback: '0',
      synonyms: ['log.roll.jitter.ms', { name: 'log.roll.jitter.hours', factor: HOUR_MS }],
      documentation:
        'Maximum random time subtracted from segment.ms, so that partitions do not all roll at once.',
    }),
  ),
  // Saved records carry the offsets and tokens of their time.
  conditionalAppendEnable: used(
    { whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'conditional.append.enable',
      fallback: 'false',
      documentation:
        'Whether a record with the header millrace-expected-offset is appended only at that offset. If false, the header is ignored.',
    }),
  ),
  keyConditionEnable: used(
    { whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'key.condition.enable',
      fallback: 'false',
      documentation:
        'Whether a record with the header millrace-key-unchanged-since is appended only if no record from that offset on has its key. If false, the header is ignored.',
    }),
  ),
  fencingLock: used(
    { whileRestoring: { ifSet: '' } },
    defineConfig(
      {
        name: 'fencing.lock',
        fallback: '',
        documentation:
          'The name of a lock. If set, every record needs the token of its holder in the header millrace-fencing-token.',
      },
      'string',
      'the name of a lock, or empty',
      (text) => text,
    ),
  ),
  // Old records may have the ID of a deleted version.
  validatesKeySchema: used(
    { whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'confluent.key.schema.validation',
      fallback: 'false',
      documentation:
        'Whether each key must start with a schema ID that is registered under the subject TOPIC-key. Null keys pass.',
    }),
  ),
  validatesValueSchema: used(
    { whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'confluent.value.schema.validation',
      fallback: 'false',
      documentation:
        'Whether each value must start with a schema ID that is registered under the subject TOPIC-value. Tombstones pass.',
    }),
  ),
  // These name brokers of the original cluster.
  leaderThrottledReplicas: used({ backup: 'not restored' }, throttledReplicasConfig('leader')),
  followerThrottledReplicas: used({ backup: 'not restored' }, throttledReplicasConfig('follower')),
  preallocate: ordinary(
    booleanConfig({
      name: 'preallocate',
      fallback: 'false',
      synonyms: ['log.preallocate'],
      isInert: true,
      documentation: 'No effect: segment files grow as they are written.',
    }),
  ),
  remoteStorageEnable: used(
    { backup: 'restored if there is a bucket', internalTopic: 'default' },
    defineConfig<string>(
      {
        name: 'remote.storage.enable',
        fallback: 'false',
        documentation:
          'Whether the topic is tiered: its records are copied to the bucket, and then may leave the disks.',
      },
      'boolean',
      'true or false',
      (text) => (/^(true|false)$/i.test(text) ? text.toLowerCase() : undefined),
    ),
  ),
  localRetentionMs: used(
    { backup: 'restored if there is a bucket', whileRestoring: 'computed' },
    longConfig({
      name: 'local.retention.ms',
      min: -2,
      fallback: '-2',
      synonyms: ['log.local.retention.ms'],
      documentation: 'How long a tiered topic keeps a copied segment on disk; -2 for retention.ms.',
    }),
  ),
  localRetentionBytes: used(
    { backup: 'restored if there is a bucket', whileRestoring: 'computed' },
    longConfig({
      name: 'local.retention.bytes',
      min: -2,
      fallback: '-2',
      synonyms: ['log.local.retention.bytes'],
      documentation:
        'Partition size on disk above which a tiered topic removes copied segments; -2 for retention.bytes.',
    }),
  ),
  remoteLogCopyDisable: used(
    { backup: 'restored if there is a bucket', internalTopic: 'default' },
    booleanConfig({
      name: 'remote.log.copy.disable',
      fallback: 'false',
      documentation: 'Stops the uploads of a tiered or compacted topic. Tiered records remain readable.',
    }),
  ),
  remoteLogDeleteOnDisable: used(
    { backup: 'restored if there is a bucket' },
    booleanConfig({
      name: 'remote.log.delete.on.disable',
      fallback: 'false',
      documentation:
        'Allows remote.storage.enable=false on a tiered topic, which deletes its records in the bucket.',
    }),
  ),
} satisfies Record<string, TopicConfigDefinition>)

/** The configs with how each is treated. */
export const TOPIC_CONFIGS: readonly TopicConfigDefinition[] = Object.values(topicConfigs.shape)

/** A topic's settings, parsed. Times in ms, sizes in bytes; -1 in the retention settings is "no limit". */
export type TopicConfig = ConfigOf<typeof topicConfigs.shape>
