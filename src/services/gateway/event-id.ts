/**
 * The format of the ID of a server-sent event. The ID holds the stream's position in every partition, so a client can
 * resume the stream on any broker. The ID grants no access, so it is not signed.
 *
 *   id       := "1" checksum since? ("~" topic)*  one `topic` for each topic name, in sorted order
 *   since    := "." seconds                  `EventId.sinceMs`, in base 36
 *   topic    := "" | topicId ("." position)* empty while the topic does not exist; one position per partition
 *   position := offset ("_" | "-") epoch + 1 in decimal; "_" if `Position.isExact`, and otherwise "-"
 *
 * The checksum is the CRC-32C of the sorted topic names, in base 36. As an example of a position, `42_6` means that the
 * next offset to read is 42, and that the record before it has leader epoch 5.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { GatewayError } from './gateway-error.ts'

/** A reader's position in one partition. */
export interface Position {
  /** The next offset to read. */
  readonly offset: number
  /**
   * The leader epoch of the record before `offset`, or -1 if unknown. A fetch sends this epoch to detect that
   * the log was truncated (KIP-320).
   */
  readonly epoch: number
  /**
   * Whether `epoch` was read from the record before `offset`. If false, `epoch` is only an estimate, such as
   * the current leader epoch in a ListOffsets response. The record's real epoch may then be lower.
   */
  readonly isExact: boolean
}

export interface TopicPosition {
  /** The topic ID. Empty if the topic does not exist. */
  readonly id: string
  readonly positions: readonly Position[]
}

export interface EventId {
  readonly topics: readonly TopicPosition[]
  /**
   * The wall time at which the client began to read, or null if unknown. It can have missed no tombstone until
   * `delete.retention.ms` later, however old the records are. Only a stream that is behind in compacted topics sends it.
   */
  readonly sinceMs: number | null
}

/**
 * The position at which a stream starts in a partition that was created after the stream began. If the
 * partition's first records are already deleted, the client gets a `reset` event for them.
 */
export const FIRST_POSITION: Position = { offset: 0, epoch: -1, isExact: false }

const PREFIX = /^(.*?)(?:\.([\da-z]{1,8}))?$/s
const TOPIC = /^([\w-]{22}(\.\d{1,16}[_-]\d{1,10})+)?$/

export function idPrefix(topics: readonly string[]): string {
  return `1${(crc32c(toBytes(topics.join())) >>> 0).toString(36)}`
}

export function formatSince(sinceMs: number): string {
  return `.${Math.floor(sinceMs / 1000).toString(36)}`
}

export function formatPosition({ offset, epoch, isExact }: Position): string {
  return `.${offset}${isExact ? '_' : '-'}${epoch + 1}`
}

/**
 * Parses an event ID into the positions in each of the stream's topics.
 *
 * @throws {GatewayError} If the ID is malformed, or belongs to a stream of other topics.
 */
export function parseEventId(text: string, topics: readonly string[]): EventId {
  const [head = '', ...parts] = text.split('~')
  const [, prefix, since] = PREFIX.exec(head)!
  if (parts.length === 0 || !parts.every((part) => TOPIC.test(part))) throw invalidId('is malformed')
  if (prefix !== idPrefix(topics) || parts.length !== topics.length)
    throw invalidId('belongs to a stream of other topics')
  const starts = parts.map((part) => {
    const [id = '', ...positions] = part.split('.')
    return { id, positions: positions.map(parsePosition) }
  })
  return { topics: starts, sinceMs: since === undefined ? null : 1000 * parseInt(since, 36) }
}

export function invalidId(cause: string): GatewayError {
  return new GatewayError(40002, `Cannot resume the stream: the event ID ${cause}. Connect without it`)
}

function parsePosition(text: string): Position {
  const [offset = 0, epoch = 0] = text.split(/[_-]/).map(Number)
  if (!Number.isSafeInteger(offset) || epoch > 2 ** 31) throw invalidId('is malformed')
  return { offset, epoch: epoch - 1, isExact: text.includes('_') }
}
