/**
 * Kafka's rules for topic names. They are checked wherever a name enters (a request, a metadata record, a
 * snapshot), since a name becomes part of a directory's name (faults.md X21).
 *
 * Names like `__proto__` are legal in Kafka and are ordinary here: names are only ever keys of a Map, never of an
 * object (X22).
 */
import type { Strictness } from './topic-config-use.ts'

/**
 * Longest name in characters. A partition's directory is `<topic>-<partition>`; file systems allow 255 bytes, which
 * leaves a dash and five digits (`PARTITIONS_PER_TOPIC_MAX` has five).
 */
export const TOPIC_NAME_LENGTH_MAX = 249

/** The metadata log's own directory is `__cluster_metadata-0`: a topic of this name would write into it. */
export const CLUSTER_METADATA_TOPIC = '__cluster_metadata'

export const CONSUMER_OFFSETS_TOPIC = '__consumer_offsets'
export const TRANSACTION_STATE_TOPIC = '__transaction_state'
export const KEYS_TOPIC = '__millrace_keys'
export const SCHEMAS_TOPIC = '__millrace_schemas'

interface InternalTopicRules {
  readonly strictness: Strictness
  /** Whether restore points include it. */
  readonly isInBucket: boolean
}

const RULES = {
  [CONSUMER_OFFSETS_TOPIC]: { strictness: 'compacted', isInBucket: true },
  // Not in restore points: a restored cluster has no open transactions, and its producers get new IDs.
  [TRANSACTION_STATE_TOPIC]: { strictness: 'clean elections', isInBucket: false },
  [KEYS_TOPIC]: { strictness: 'issues numbers', isInBucket: true },
  [SCHEMAS_TOPIC]: { strictness: 'issues numbers', isInBucket: true },
} satisfies Record<string, InternalTopicRules>

/** A service's topic must be one of these, and each needs an entry in transfer/state/kinds.ts. */
export type InternalTopicName = keyof typeof RULES

export const INTERNAL_TOPIC_RULES: ReadonlyMap<string, InternalTopicRules> = new Map(Object.entries(RULES))
export const INTERNAL_TOPICS: ReadonlySet<string> = new Set(Object.keys(RULES))

/** Whether the broker keeps its own state in a topic of this name. Clients see such topics marked as internal. */
export function isInternalTopic(name: string): boolean {
  return INTERNAL_TOPICS.has(name)
}

/** The internal topics added at feature level 3. Earlier releases let users create topics with these names. */
export const LEVEL_3_TOPICS: readonly string[] = [KEYS_TOPIC, SCHEMAS_TOPIC]

interface NamedTopic {
  readonly name: string
  readonly isUserTopic?: true
}

interface Topics {
  readonly topicsByName: Pick<ReadonlyMap<string, NamedTopic>, 'get'>
}

/** Whether an existing topic is internal. One of `LEVEL_3_TOPICS` may be a user's, and stays so until it is deleted. */
export function isInternal({ name, isUserTopic }: NamedTopic): boolean {
  return isInternalTopic(name) && isUserTopic !== true
}

/** Like `isInternal`, by name. The topic need not exist. */
export function isInternalIn({ topicsByName }: Topics, name: string): boolean {
  return isInternalTopic(name) && topicsByName.get(name)?.isUserTopic !== true
}

/** The cause and remedy for the error of a store whose topic name belongs to a user's topic. */
export function describeTakenName(name: InternalTopicName): string {
  return `it needs the name ${name}, which belongs to a topic that a user created on an earlier release. Copy that topic to another name, then delete it`
}

/**
 * Kafka's internal topics, and ours. No new user topic may take one of these names or collide with it. The rule applies only at
 * creation: an existing user topic named `__share_group_state` remains an ordinary topic.
 */
export const RESERVED_TOPIC_NAMES: readonly string[] = [
  CLUSTER_METADATA_TOPIC,
  CONSUMER_OFFSETS_TOPIC,
  TRANSACTION_STATE_TOPIC,
  '__share_group_state',
  KEYS_TOPIC,
  SCHEMAS_TOPIC,
]

/** @returns Why `name` cannot name a topic, as a sentence without its subject, or null when it can. */
export function findTopicNameProblem(name: string): string | null {
  if (name === '') return 'it is empty'
  if (name.length > TOPIC_NAME_LENGTH_MAX) {
    return `it has ${name.length} characters, at most ${TOPIC_NAME_LENGTH_MAX} are allowed`
  }
  if (name === '.' || name === '..') return 'it names a directory'
  if (!/^[a-zA-Z0-9._-]+$/.test(name))
    return 'only ASCII letters, digits, dots, underscores and dashes are allowed'
  if (name === CLUSTER_METADATA_TOPIC) return 'it is the name of the metadata log'
  return null
}

/**
 * The key in which topic names must differ. Metric names write a dot as an underscore, so `a.b` and `a_b` would share a metric.
 * Like Kafka, Millrace rejects the second such name.
 */
export function topicCollisionKey(name: string): string {
  return name.replaceAll('.', '_')
}
