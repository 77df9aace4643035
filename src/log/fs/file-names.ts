/**
 * Names of files and directories in a data directory, following Kafka.
 *
 *   <20 digits>.journal                       the write-ahead journal; the digits order its files
 *   <topic>-<partition>/                      one log
 *   <topic>-<partition>.<32 hex>-delete/      a deleted log whose files await removal
 *   <topic>-<partition>.<32 hex>-stray/       a log that no topic of the cluster claims
 *     <20 digits>.log .index .timeindex       a segment; the digits are its base offset
 *     <20 digits>.txnindex                    the aborted transactions that end in the segment, if any
 *     <20 digits>.snapshot                    the producer state at that offset
 *     <20 digits>.log.cleaned                 a segment that compaction is writing, or left unfinished
 *     <20 zeros>.index.cleaned                the scratch file of a compaction pass: `spilled-keys.ts`
 *     <20 digits>.log.swap                    a segment that takes the place of others: `segment-swap.ts`
 *     *.set-aside                             bytes that recovery or a truncation removed: `set-aside-name.ts`
 *     .millrace_incomplete                    the log may have lost synced records
 *     .millrace_level_<n>                   in a stray: the feature level at which it was set aside
 *     *.tmp                                   an unfinished atomic write; `.deleted`: Kafka's leftovers
 *
 * A topic's name never becomes a path unless `isSafeTopicName` holds, even if a higher layer has validated it (docs/development/faults.md X21).
 */
import { assert } from '../../base/assert.ts'

export const LOG_SUFFIX = '.log'
export const OFFSET_INDEX_SUFFIX = '.index'
export const TIME_INDEX_SUFFIX = '.timeindex'
export const TRANSACTION_INDEX_SUFFIX = '.txnindex'
export const SNAPSHOT_SUFFIX = '.snapshot'
export const JOURNAL_SUFFIX = '.journal'
export const SET_ASIDE_SUFFIX = '.set-aside'
export const TEMPORARY_SUFFIX = '.tmp'
/** Appended to `.log`: see `segment-swap.ts`. */
export const CLEANED_SUFFIX = '.cleaned'
export const SWAP_SUFFIX = '.swap'
export const DELETED_DIRECTORY_SUFFIX = '-delete'
export const STRAY_DIRECTORY_SUFFIX = '-stray'

export const EPOCH_CHECKPOINT = 'leader-epoch-checkpoint'
export const PARTITION_METADATA = 'partition.metadata'
export const RECOVERY_POINT_CHECKPOINT = 'recovery-point-offset-checkpoint'
export const HIGH_WATERMARK_CHECKPOINT = 'replication-offset-checkpoint'
export const LOG_START_CHECKPOINT = 'log-start-offset-checkpoint'
export const CLEANER_CHECKPOINT = 'cleaner-offset-checkpoint'
export const TIMESTAMP_CHECKPOINT = 'timestamp-offset-checkpoint'
export const META_PROPERTIES = 'meta.properties'
export const CLEAN_SHUTDOWN = '.kafka_cleanshutdown'
export const NO_FAILURE = '.millrace_no_failure'
/**
 * The file that stores the default retention size that this broker last confirmed with another node
 * (services/retention/confirmed-size.ts).
 */
export const CONFIRMED_RETENTION = '.millrace_confirmed_retention'
export const RESERVE_FILE = '.millrace_reserve'
export const INCOMPLETE_MARKER = '.millrace_incomplete'
export const IMAGE_USERS_MARKER = '.millrace_image_users'
export const STRAY_LEVEL_PREFIX = '.millrace_level_'

/** Kafka's name of the metadata log's topic. Its directory is in the data directory, but the quorum opens it. */
export const METADATA_TOPIC = '__cluster_metadata'

/**
 * Suffixes of leftover files, which are removed when a log is opened, after interrupted swaps are completed
 * (docs/development/faults.md D7).
 */
export const LEFTOVER_SUFFIXES: readonly string[] = [
  TEMPORARY_SUFFIX,
  '.deleted',
  CLEANED_SUFFIX,
  SWAP_SUFFIX,
]

const OFFSET_DIGITS = 20
const NAME_LENGTH_MAX = 255
const TOPIC_NAME = /^[a-zA-Z0-9._-]{1,249}$/
const LOG_DIRECTORY_NAME = /^(.+)-(0|[1-9]\d{0,9})$/
const DELETED_DIRECTORY_NAME = /^[\w.-]+-\d+\.[0-9a-f]{32}-delete$/
const MOVED_DIRECTORY_NAME = /\.([0-9a-f]{32})-(?:delete|stray)$/
const STRAY_DIRECTORY_NAME = /^(.+)\.[0-9a-f]{32}-stray$/
const OFFSET_FILE_NAME = /^(\d{20})(\.log|\.index|\.timeindex|\.txnindex|\.snapshot)$/
const JOURNAL_NAME = /^(\d{20})\.journal$/

/** Matches the broker's files that are named after an offset, including the metadata log's snapshots. */
const OWN_OFFSET_FILE_NAME =
  /^\d{20}(\.(log|index|timeindex|txnindex|snapshot|journal)|-\d{10}\.checkpoint|-\d{20}\.[\w.-]+\.set-aside)$/
const OWN_FILE_NAMES: ReadonlySet<string> = new Set([
  EPOCH_CHECKPOINT,
  PARTITION_METADATA,
  RECOVERY_POINT_CHECKPOINT,
  HIGH_WATERMARK_CHECKPOINT,
  LOG_START_CHECKPOINT,
  CLEANER_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
  META_PROPERTIES,
  CLEAN_SHUTDOWN,
  NO_FAILURE,
  CONFIRMED_RETENTION,
  RESERVE_FILE,
  INCOMPLETE_MARKER,
  IMAGE_USERS_MARKER,
  'quorum-state',
])

/** Whether a broker writes files of this name. Files of any other name belong to the user. */
export function isOwnFileName(name: string): boolean {
  return OWN_FILE_NAMES.has(name) || OWN_OFFSET_FILE_NAME.test(name)
}

/** Whether an interrupted operation of a broker leaves a file of this name. */
export function isLeftoverName(name: string): boolean {
  return LEFTOVER_SUFFIXES.some(
    (suffix) => name.endsWith(suffix) && isOwnFileName(name.slice(0, -suffix.length)),
  )
}

/** @param suffix - One of the suffixes above. */
export function offsetFileName(offset: number, suffix: string): string {
  return offset.toString().padStart(OFFSET_DIGITS, '0') + suffix
}

/** The offset and suffix of a name made by `offsetFileName`, or null for any other name. */
export function parseOffsetFileName(
  name: string,
): { readonly offset: number; readonly suffix: string } | null {
  const match = OFFSET_FILE_NAME.exec(name)
  if (match === null) return null
  const offset = Number(match[1])
  return Number.isSafeInteger(offset) ? { offset, suffix: match[2]! } : null
}

/** The sequence number of a journal file, or null for any other name. */
export function parseJournalName(name: string): number | null {
  const sequence = Number(JOURNAL_NAME.exec(name)?.[1])
  return Number.isSafeInteger(sequence) ? sequence : null
}

export function isSafeTopicName(topic: string): boolean {
  return TOPIC_NAME.test(topic) && topic !== '.' && topic !== '..'
}

export function logDirectoryName(topic: string, partition: number): string {
  assert(isSafeTopicName(topic), `Cannot use ${JSON.stringify(topic)} as a directory name`)
  return `${topic}-${partition}`
}

/** The topic and partition of a log's directory, or null for any other name. */
export function parseLogDirectoryName(
  name: string,
): { readonly topic: string; readonly partition: number } | null {
  const match = LOG_DIRECTORY_NAME.exec(name)
  if (match === null || isDeletedDirectoryName(name)) return null
  const partition = Number(match[2])
  return isSafeTopicName(match[1]!) && partition < 2 ** 31 ? { topic: match[1]!, partition } : null
}

/** The name to which a deleted log's directory is renamed. @param unique - 32 hex digits that make the name unique. */
export function deletedDirectoryName(topic: string, partition: number, unique: string): string {
  const tail = `-${partition}.${unique}${DELETED_DIRECTORY_SUFFIX}`
  return topic.slice(0, NAME_LENGTH_MAX - tail.length) + tail
}

/**
 * The directory name of a stray log: one that belongs to no known topic and is kept for the operator. @param unique - 32 hex
 * digits that make the name unique.
 */
export function strayDirectoryName(topic: string, partition: number, unique: string): string {
  const tail = `-${partition}.${unique}${STRAY_DIRECTORY_SUFFIX}`
  return topic.slice(0, NAME_LENGTH_MAX - tail.length) + tail
}

/** The topic and partition in the directory name of a stray log, or null for any other name. A very long topic name is truncated. */
export function parseStrayDirectoryName(name: string): ReturnType<typeof parseLogDirectoryName> {
  return parseLogDirectoryName(STRAY_DIRECTORY_NAME.exec(name)?.[1] ?? '')
}

/** Whether `name` is the renamed directory of this partition, after a deletion or as a stray. */
export function isMovedAway(name: string, topic: string, partition: number): boolean {
  const unique = MOVED_DIRECTORY_NAME.exec(name)?.[1]
  if (unique === undefined) return false
  return (
    name === deletedDirectoryName(topic, partition, unique) ||
    name === strayDirectoryName(topic, partition, unique)
  )
}

export function isDeletedDirectoryName(name: string): boolean {
  return DELETED_DIRECTORY_NAME.test(name)
}

/** 32 random hex digits, for the name of a deleted or stray directory. */
export function uniqueDigits(random: { below(limit: number): number }): string {
  let text = ''
  while (text.length < 32) text += random.below(0x10000).toString(16).padStart(4, '0')
  return text
}
