/**
 * The rows of the tables in docs/reference/kafka-differences.md and docs/development/kafka-comparison.md,
 * by ID, as patterns for the lines that comparison.ts reports. Keep a
 * pattern narrow: name the step and both values. The suite fails if a pattern matches nothing.
 */
export const DELIBERATE = {
  'missing-apis': [
    /^ApiVersions \| valid \| apiKeys\/8[3-9] \| .* -> absent$/,
    /^ApiVersions \| valid \| apiKeys\/80\/maxVersion \| 1 -> 0$/,
    /^FindCoordinator \| malformed share key \| .* \| INVALID_REQUEST -> UNSUPPORTED_VERSION$/,
  ],
  'transactional-acks': [/^Produce \| transactional with acks=1 \| .* \| NONE -> INVALID_REQUIRED_ACKS$/],
  'fenced-init': [
    /^InitProducerId \| fenced instance, open transaction \| errorCode \| CONCURRENT_TRANSACTIONS -> (PRODUCER_FENCED|INVALID_PRODUCER_EPOCH)$/,
  ],
  extensions: [
    /^ApiVersions \| valid \| apiKeys\/(10\d\d|110[01]) \| absent -> .*$/,
    /^.*\/configs\/(durability|conditional\.append\.enable|key\.condition\.enable|fencing\.lock|deduplication\.window\.ms|key\.placement|retention\.share\.groups|confluent\.(key|value)\.schema\.validation) \| absent -> .*$/,
  ],
  'newer-configs': [
    /^.*\/configs\/((log\.)?remote\.copy\.lag|max\.decompressed|errors\.deadletterqueue)\.[a-z.]+ \| absent -> .*$/,
  ],
  features: [
    /^ApiVersions \| valid \| \w+Features\/[\w.]+ \| (.* -> absent|absent -> .*millrace.*)$/,
    /^ApiVersions \| valid \| supportedFeatures\/(transaction|share).version(\/minVersion \| 0 -> [12]| \| absent -> .*)$/,
  ],
  'internal-topics': [
    /^(CreateTopics \| internal name|CreatePartitions \| offsets topic) \| .* \| NONE -> INVALID_TOPIC_EXCEPTION$/,
  ],
  'metadata-log-name': [
    /^Metadata \| unknown topics \| topics\/__cluster_metadata\/errorCode \| UNKNOWN_TOPIC_OR_PARTITION -> INVALID_TOPIC_EXCEPTION$/,
  ],
  'partition-limit': [
    /^CreateTopics \| a million partitions \| .* \| POLICY_VIOLATION -> INVALID_PARTITIONS$/,
  ],
  'automatic-creation': [/^Metadata \| automatic creation \| .* \| UNKNOWN_TOPIC_OR_PARTITION -> NONE$/],
  'lenient-configs': [
    /^IncrementalAlterConfigs \| (segment.bytes=1024|cleanup.policy=delete,) \| .* \| INVALID_CONFIG -> NONE$/,
  ],
  'strict-broker-configs': [
    /^IncrementalAlterConfigs \| broker (x=1|\S+=localhost:100) \| .* \| NONE -> INVALID_(CONFIG|REQUEST)$/,
  ],
  'broker-config-error': [
    /^IncrementalAlterConfigs \| broker \S+=\w+ \| .* \| INVALID_REQUEST -> INVALID_CONFIG$/,
  ],
  'default-synonyms': [/^DescribeConfigs \| .*\/synonyms\/\S+ \| absent -> .*"source":5}$/],
  'specific-errors': [
    /^Produce \| (wrong offset deltas|garbage payload) .* \| UNKNOWN_SERVER_ERROR -> INVALID_RECORD$/,
    /^Produce \| unknown codec \| .* \| UNKNOWN_SERVER_ERROR -> UNSUPPORTED_COMPRESSION_TYPE$/,
    /^IncrementalAlterConfigs \| unknown operation \| .* \| UNKNOWN_SERVER_ERROR -> INVALID_REQUEST$/,
    /^ShareFetch \| unknown topic \| errorCode \| UNKNOWN_SERVER_ERROR -> NONE$/,
  ],
  'strict-batches': [
    /^Produce \| (wrong offset deltas \(none\)|delete horizon flag \S+|bytes after the batch) \| .* \| NONE -> INVALID_RECORD$/,
    /^Fetch \| (wrong offset deltas \(none\)|delete horizon flag \S+|bytes after the batch) \| .* -> (0|absent)$/,
    /^Produce \| negative epoch \| .* \| INVALID_PRODUCER_EPOCH -> INVALID_RECORD$/,
  ],
  'lenient-batches': [
    /^Produce \| base offset 5 .* \| INVALID_RECORD -> NONE$/,
    /^Fetch \| base offset 5 .* \| (0 -> 3|absent -> {"baseOffset":0,.*)$/,
    /^Produce \| larger than a segment \| .* \| RECORD_LIST_TOO_LARGE -> NONE$/,
  ],
  'duplicate-append-time': [/^Produce \| (duplicate.*|step \d+ \w+) \| \S+\/logAppendTimeMs \| T0\S+ -> -1$/],
  'deleted-max-timestamp': [/^ListOffsets \| partly deleted, time -3 \| .* \| (3 -> 4|T0\+202 -> T0\+201)$/],
  'large-integers': [/^OffsetFetch \| offset 2\^53\+1 \| \S+\/committedOffset \| \d+ -> 9007199254740992$/],
  'empty-group': [/^DeleteGroups \| unknown group \| .* \| NONE -> GROUP_ID_NOT_FOUND$/],
  'sync-without-protocol': [
    /^SyncGroup \| null protocol \| errorCode \| INCONSISTENT_GROUP_PROTOCOL -> NONE$/,
  ],
  'epochs-without-partitions': [
    /^ConsumerGroupHeartbeat \| new group, empty subscription \| memberEpoch \| 1 -> 2$/,
    /^ConsumerGroupDescribe \| empty \| groups\/g\/assignmentEpoch \| 5 -> 6$/,
  ],
  'rebalance-heartbeats': [/^ConsumerGroupHeartbeat \| .* \| heartbeatIntervalMs \| 5000 -> \d{3}$/],
  'repeated-assignment': [
    /^ConsumerGroupHeartbeat \| a repeats after a lost response \| assignment \| null -> .*"\[0\]".*$/,
  ],
  'voter-changes': [
    /^AddRaftVoter \| no listeners \| errorCode \| INVALID_REQUEST -> REQUEST_TIMED_OUT$/,
    /^RemoveRaftVoter \| (negative voter ID|unknown voter) \| errorCode \| \w+ -> VOTER_NOT_FOUND$/,
  ],
  'leader-hint': [/^Fetch \| broker without a replica \| \S+\/currentLeader\/\w+ \| -1 -> [01]$/],
  'newer-fetched-epoch': [/^Fetch \| last fetched epoch 2 \| .* \| OFFSET_OUT_OF_RANGE -> NONE$/],
}
