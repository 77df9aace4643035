/** What the command needs beyond the public surface. The package does not export this file, so anything here may change. */
export { TOPIC_CONFIGS } from './metadata/topic-config.ts'
export {
  CONSUMER_OFFSETS_TOPIC,
  KEYS_TOPIC,
  LEVEL_3_TOPICS,
  SCHEMAS_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from './metadata/topic-name.ts'
export type { InternalTopicName } from './metadata/topic-name.ts'
export { KEY_BYTES_MAX, KEY_RESOURCE_PREFIX, VALUE_BYTES_MAX } from './protocol/key-limits.ts'
export { isOffsetCondition } from './records/append-conditions.ts'
