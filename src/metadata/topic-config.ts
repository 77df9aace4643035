/**
 * Every setting a topic can have. The typed `TopicConfig`, the checks of CreateTopics and AlterConfigs,
 * DescribeConfigs and docs/reference/configuration.md all come from this table.
 *
 * Keys, defaults and synonyms are Kafka's, so that tools find what they look for; `durability` and those for conditional writes
 * and queues are ours. Ranges are Kafka's or wider.
 */
import { RETAINING_GROUPS_MAX } from '../queue-model/queue-configs.ts'
import { QUEUE_OWNER_CONFIG } from '../queue-model/queue-topics.ts'
import {
  booleanConfig,
  ConfigTable,
  defineConfig,
  doubleConfig,
  intConfig,
  limitConfig,
  listConfig,
  longConfig,
  splitList,
  wordConfig,
  type ConfigOf,
} from './config-table.ts'
import { throttledReplicasConfig } from './config-throttles.ts'
import { used, type TopicConfigDefinition } from './topic-config-use.ts'

const HOUR_MS = 3_600_000
const MINUTE_MS = 60_000

const INT64_MAX_TEXT = '9223372036854775807'

export const topicConfigs = new ConfigTable('topic', {
  // Internal topics from which unique numbers such as lock tokens and schema IDs are issued need `disk`, because a lost write
  // would let a number repeat.
  durability: used(
    { copy: 'initially', internalTopic: { value: 'disk', from: 'issues numbers' } },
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
    {
      copy: 'effective',
      whileRestoring: { always: 'delete' },
      internalTopic: { value: 'compact', from: 'compacted' },
    },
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
    { copy: 'effective', whileRestoring: { always: '-1' } },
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
    { copy: 'effective', whileRestoring: { always: '-1' } },
    limitConfig({
      name: 'retention.bytes',
      fallback: '-1',
      failSafe: '-1',
      synonyms: ['log.retention.bytes'],
      documentation: 'Partition size above which the delete policy removes the oldest segments.',
    }),
  ),
  segmentBytes: used(
    { copy: 'if set' },
    intConfig({
      name: 'segment.bytes',
      min: 1024,
      fallback: '1073741824',
      synonyms: ['log.segment.bytes'],
      documentation: 'Size at which the log rolls a new segment. Retention deletes whole segments.',
    }),
  ),
  segmentMs: used(
    { copy: 'if set' },
    longConfig({
      name: 'segment.ms',
      min: 1,
      fallback: '604800000',
      synonyms: ['log.roll.ms', { name: 'log.roll.hours', factor: HOUR_MS }],
      documentation: 'Age at which the log rolls a segment that is not full.',
    }),
  ),
  // Internal topics from which lock tokens or schema IDs are issued need a large `max.message.bytes`, because a lock's lease
  // could not end if the batch that records its end were rejected.
  maxMessageBytes: used(
    {
      copy: 'effective',
      whileRestoring: 'computed',
      internalTopic: { value: '8388608', from: 'issues numbers' },
    },
    intConfig({
      name: 'max.message.bytes',
      min: 0,
      fallback: '1048588',
      synonyms: ['message.max.bytes'],
      documentation: 'Maximum size of a record batch after compression.',
    }),
  ),
  minInsyncReplicas: used(
    { copy: 'initially' },
    intConfig({
      name: 'min.insync.replicas',
      min: 1,
      fallback: '1',
      failSafe: '32767',
      synonyms: ['min.insync.replicas'],
      documentation:
        'Minimum ISR size for a write with acks=all. Unless set, it is 2 for a partition with three replicas on three machines. A value above the replication factor acts as that factor, and health notes it.',
    }),
  ),
  messageTimestampType: used(
    { copy: 'effective', whileRestoring: { always: 'CreateTime' } },
    wordConfig({
      name: 'message.timestamp.type',
      words: ['CreateTime', 'LogAppendTime'],
      fallback: 'CreateTime',
      synonyms: ['log.message.timestamp.type'],
      documentation: 'Whether records keep the producer’s timestamp or get the leader’s append time.',
    }),
  ),
  messageTimestampBeforeMaxMs: used(
    { copy: 'effective', whileRestoring: { always: INT64_MAX_TEXT } },
    longConfig({
      name: 'message.timestamp.before.max.ms',
      min: 0,
      fallback: INT64_MAX_TEXT,
      synonyms: ['log.message.timestamp.before.max.ms'],
      documentation: 'How far a CreateTime timestamp may be behind the broker’s clock.',
    }),
  ),
  messageTimestampAfterMaxMs: used(
    { copy: 'effective', whileRestoring: { always: INT64_MAX_TEXT } },
    longConfig({
      name: 'message.timestamp.after.max.ms',
      min: 0,
      fallback: '3600000',
      synonyms: ['log.message.timestamp.after.max.ms'],
      documentation: 'How far a CreateTime timestamp may be ahead of the broker’s clock.',
    }),
  ),
  uncleanLeaderElectionEnable: used(
    { copy: 'initially', internalTopic: { value: 'false', from: 'clean elections' } },
    booleanConfig({
      name: 'unclean.leader.election.enable',
      fallback: 'false',
      failSafe: 'false',
      synonyms: ['unclean.leader.election.enable'],
      documentation:
        'Whether an out-of-sync replica may become leader as a last resort, which can lose acknowledged records.',
    }),
  ),
  indexIntervalBytes: used(
    { copy: 'if set' },
    intConfig({
      name: 'index.interval.bytes',
      min: 0,
      fallback: '4096',
      synonyms: ['log.index.interval.bytes'],
      documentation: 'Log bytes between two offset index entries.',
    }),
  ),
  segmentIndexBytes: used(
    { copy: 'if set' },
    intConfig({
      name: 'segment.index.bytes',
      min: 4,
      fallback: '10485760',
      synonyms: ['log.index.size.max.bytes'],
      documentation: 'Maximum size of a segment’s index. The log rolls when the index is full.',
    }),
  ),
  fileDeleteDelayMs: used(
    { copy: 'if set' },
    longConfig({
      name: 'file.delete.delay.ms',
      min: 0,
      fallback: '60000',
      synonyms: ['log.segment.delete.delay.ms'],
      documentation: 'Delay before the files of a deleted segment are removed from disk.',
    }),
  ),
  deleteRetentionMs: used(
    { copy: 'effective' },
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
  minCleanableDirtyRatio: used(
    { copy: 'if set' },
    doubleConfig({
      name: 'min.cleanable.dirty.ratio',
      min: 0,
      max: 1,
      fallback: '0.5',
      synonyms: ['log.cleaner.min.cleanable.ratio'],
      documentation: 'Uncompacted fraction of the cleanable log that triggers compaction.',
    }),
  ),
  minCompactionLagMs: used(
    { copy: 'effective' },
    longConfig({
      name: 'min.compaction.lag.ms',
      min: 0,
      fallback: '0',
      failSafe: INT64_MAX_TEXT,
      synonyms: ['log.cleaner.min.compaction.lag.ms'],
      documentation: 'Minimum age of a record before it is compacted.',
    }),
  ),
  maxCompactionLagMs: used(
    { copy: 'effective' },
    longConfig({
      name: 'max.compaction.lag.ms',
      min: 1,
      fallback: INT64_MAX_TEXT,
      synonyms: ['log.cleaner.max.compaction.lag.ms'],
      documentation:
        'Age of a record that triggers a segment roll and compaction, regardless of the dirty ratio.',
    }),
  ),
  compressionType: used(
    { copy: 'effective' },
    wordConfig({
      name: 'compression.type',
      words: ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
      fallback: 'producer',
      synonyms: ['compression.type'],
      documentation:
        'Codec of stored batches. producer keeps the producer’s codec; otherwise the leader recompresses batches that use another one.',
    }),
  ),
  compressionGzipLevel: used(
    { copy: 'if set' },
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
  compressionLz4Level: used(
    { copy: 'if set' },
    intConfig({
      name: 'compression.lz4.level',
      min: 1,
      max: 17,
      fallback: '9',
      synonyms: ['compression.lz4.level'],
      documentation: 'Level for compression.type=lz4. 9 selects the fast compressor.',
    }),
  ),
  compressionZstdLevel: used(
    { copy: 'if set' },
    intConfig({
      name: 'compression.zstd.level',
      min: -131_072,
      max: 22,
      fallback: '3',
      synonyms: ['compression.zstd.level'],
      documentation: 'Level for compression.type=zstd.',
    }),
  ),
  flushMessages: used(
    { copy: 'if set' },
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
  flushMs: used(
    { copy: 'if set' },
    longConfig({
      name: 'flush.ms',
      min: 0,
      fallback: INT64_MAX_TEXT,
      failSafe: '0',
      synonyms: ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
      documentation: 'With durability=os, the age of unsynced records that forces an fsync.',
    }),
  ),
  segmentJitterMs: used(
    { copy: 'if set' },
    longConfig({
      name: 'segment.jitter.ms',
      min: 0,
      fallback: '0',
      synonyms: ['log.roll.jitter.ms', { name: 'log.roll.jitter.hours', factor: HOUR_MS }],
      documentation:
        'Maximum random time subtracted from segment.ms, so that partitions do not all roll at once.',
    }),
  ),
  // Conditional append and fencing are off during a restore, because saved records carry the expected offsets and lock tokens
  // from when they were first written.
  conditionalAppendEnable: used(
    { copy: 'if set', whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'conditional.append.enable',
      fallback: 'false',
      documentation:
        'Whether a record with the header millrace-expected-offset is appended only at that offset. If false, the header is ignored.',
    }),
  ),
  keyConditionEnable: used(
    { copy: 'if set', whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'key.condition.enable',
      fallback: 'false',
      documentation:
        'Whether a record with the header millrace-key-unchanged-since is appended only if no record from that offset on has its key. If false, the header is ignored.',
    }),
  ),
  fencingLock: used(
    { copy: 'if set', whileRestoring: { ifSet: '' } },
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
  // Ignored during a restore, because a backup can hold keys from before the topic rejected misplaced keys or had its current
  // partition count.
  keyPlacement: used(
    { copy: 'if set', whileRestoring: { ifSet: 'ignore' }, internalTopic: 'default' },
    wordConfig({
      name: 'key.placement',
      words: ['warn', 'refuse', 'ignore'],
      fallback: 'warn',
      documentation:
        "What happens to a record whose key is in another partition than Java's partitioner chooses. warn: cluster health names the topic, if the record has an ID or is a job of an ordered queue. refuse: its batch is rejected.",
    }),
  ),
  // Deduplication is off during a restore, because a backup can hold the same record ID twice, written more than a deduplication
  // window apart.
  deduplicationWindowMs: used(
    { copy: 'if set', whileRestoring: { ifSet: '0' }, internalTopic: 'default' },
    intConfig({
      name: 'deduplication.window.ms',
      min: 0,
      fallback: '0',
      documentation:
        'How long a partition refuses a second record with the same header millrace-deduplication-id. With 0, the header is ignored.',
    }),
  ),
  retentionShareGroups: used(
    { copy: 'if set', internalTopic: 'default' },
    defineConfig<readonly string[]>(
      {
        name: 'retention.share.groups',
        fallback: '',
        documentation:
          'Queues whose unfinished jobs retention.ms does not delete. retention.bytes and DeleteRecords still do.',
      },
      'list',
      `at most ${RETAINING_GROUPS_MAX} group IDs, separated by commas`,
      (text) => {
        const groupIds = splitList(text)
        return groupIds.length > RETAINING_GROUPS_MAX || groupIds.includes('') ? undefined : groupIds
      },
    ),
  ),
  // Never copied, because the mark permits deletion, and a restored or mirrored topic was not created by the queue.
  queueOwner: used(
    { copy: 'never', internalTopic: 'default' },
    defineConfig(
      {
        name: QUEUE_OWNER_CONFIG,
        fallback: '',
        documentation:
          'The queue that created the topic. queue delete --with-data deletes only topics with this mark. Backups and mirrors do not copy it.',
      },
      'string',
      'the name of a queue, or empty',
      (text) => text,
    ),
  ),
  // Off during a restore, because old records may have the ID of a deleted schema version.
  validatesKeySchema: used(
    { copy: 'if set', whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'confluent.key.schema.validation',
      fallback: 'false',
      documentation:
        'Whether each key must start with a schema ID that is registered under the subject TOPIC-key. Null keys pass.',
    }),
  ),
  validatesValueSchema: used(
    { copy: 'if set', whileRestoring: { ifSet: 'false' } },
    booleanConfig({
      name: 'confluent.value.schema.validation',
      fallback: 'false',
      documentation:
        'Whether each value must start with a schema ID that is registered under the subject TOPIC-value. Tombstones pass.',
    }),
  ),
  // Never copied, because these lists name brokers of the original cluster.
  leaderThrottledReplicas: used({ copy: 'never' }, throttledReplicasConfig('leader')),
  followerThrottledReplicas: used({ copy: 'never' }, throttledReplicasConfig('follower')),
  preallocate: used(
    { copy: 'if set' },
    booleanConfig({
      name: 'preallocate',
      fallback: 'false',
      synonyms: ['log.preallocate'],
      isInert: true,
      documentation: 'No effect: segment files grow as they are written.',
    }),
  ),
  remoteStorageEnable: used(
    { copy: 'with a bucket', internalTopic: 'default' },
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
    { copy: 'with a bucket', whileRestoring: 'computed' },
    longConfig({
      name: 'local.retention.ms',
      min: -2,
      fallback: '-2',
      synonyms: ['log.local.retention.ms'],
      documentation: 'How long a tiered topic keeps a copied segment on disk; -2 for retention.ms.',
    }),
  ),
  localRetentionBytes: used(
    { copy: 'with a bucket', whileRestoring: 'computed' },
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
    { copy: 'with a bucket', internalTopic: 'default' },
    booleanConfig({
      name: 'remote.log.copy.disable',
      fallback: 'false',
      documentation: 'Stops the uploads of a tiered or compacted topic. Tiered records remain readable.',
    }),
  ),
  remoteLogDeleteOnDisable: used(
    { copy: 'with a bucket' },
    booleanConfig({
      name: 'remote.log.delete.on.disable',
      fallback: 'false',
      documentation:
        'Allows remote.storage.enable=false on a tiered topic, which deletes its records in the bucket.',
    }),
  ),
  remoteCopyLagMs: used(
    { copy: 'if set' },
    longConfig({
      name: 'remote.copy.lag.ms',
      min: -1,
      fallback: '0',
      synonyms: ['log.remote.copy.lag.ms'],
      isInert: true,
      documentation: 'No effect: closed segments are uploaded without delay.',
    }),
  ),
  remoteCopyLagBytes: used(
    { copy: 'if set' },
    longConfig({
      name: 'remote.copy.lag.bytes',
      min: -1,
      fallback: '-1',
      synonyms: ['log.remote.copy.lag.bytes'],
      isInert: true,
      documentation: 'No effect: closed segments are uploaded without delay.',
    }),
  ),
  deadLetterGroupEnable: used(
    { copy: 'if set' },
    booleanConfig({
      name: 'errors.deadletterqueue.group.enable',
      fallback: 'false',
      isInert: true,
      documentation: 'No effect: a user who may write to a topic may make it a dead-letter topic.',
    }),
  ),
  maxDecompressedMessageBytes: used(
    { copy: 'if set' },
    intConfig({
      name: 'max.decompressed.message.bytes',
      min: 104_857_600,
      fallback: '2147483639',
      synonyms: ['max.decompressed.message.bytes'],
      isInert: true,
      documentation:
        'No effect: a batch may decompress to at most 100 MiB. A lower limit would not be enforced, and is rejected.',
    }),
  ),
} satisfies Record<string, TopicConfigDefinition>)

/** All topic config definitions, each with its `TopicConfigUse`. */
export const TOPIC_CONFIGS: readonly TopicConfigDefinition[] = Object.values(topicConfigs.shape)

/** A topic's settings, parsed. Times in ms, sizes in bytes; -1 in the retention settings is "no limit". */
export type TopicConfig = ConfigOf<typeof topicConfigs.shape>
