/**
 * The ID of an event: all that another broker needs to resume a stream. It grants nothing, so it is not signed.
 *
 *   id       := "1" checksum ("~" topic)*        CRC-32C of the sorted topic names, in base 36; one topic for each name
 *   topic    := "" | topicId ("." position)*     empty while the topic does not exist; one position for each partition
 *   position := offset ("_" | "-") epoch + 1     decimal; "_" if the epoch is exact
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { GatewayError } from './gateway-error.ts'

export interface Position {
  /** The next offset to read. */
  readonly offset: number
  /** The leader epoch of the record before it, by which a truncation is detected (KIP-320); -1 if unknown. */
  readonly epoch: number
  /** False if that record was not read: its epoch may then be lower. */
  readonly isExact: boolean
}

export interface TopicPosition {
  /** Empty if the topic does not exist. */
  readonly id: string
  readonly positions: readonly Position[]
}

/** Of a partition that was created after the stream began. If its first records are gone, that is a gap. */
export const FIRST_POSITION: Position = { offset: 0, epoch: -1, isExact: false }

const TOPIC = /^([\w-]{22}(\.\d{1,16}[_-]\d{1,10})+)?$/

export function idPrefix(topics: readonly string[]): string {
  return `1${(crc32c(toBytes(topics.join())) >>> 0).toString(36)}`
}

export function formatPosition({ offset, epoch, isExact }: Position): string {
  return `.${offset}${isExact ? '_' : '-'}${epoch + 1}`
}

/** @throws {GatewayError} */
export function parseEventId(text: string, topics: readonly string[]): TopicPosition[] {
  const [prefix, ...parts] = text.split('~')
  if (parts.length === 0 || !parts.every((part) => TOPIC.test(part))) throw invalidId('is malformed')
  if (prefix !== idPrefix(topics) || parts.length !== topics.length)
    throw invalidId('belongs to a stream of other topics')
  return parts.map((part) => {
    const [id = '', ...positions] = part.split('.')
    return { id, positions: positions.map(parsePosition) }
  })
}

export function invalidId(cause: string): GatewayError {
  return new GatewayError(40002, `Cannot resume the stream: the event ID ${cause}. Connect without it`)
}

function parsePosition(text: string): Position {
  const [offset = 0, epoch = 0] = text.split(/[_-]/).map(Number)
  if (!Number.isSafeInteger(offset) || epoch > 2 ** 31) throw invalidId('is malformed')
  return { offset, epoch: epoch - 1, isExact: text.includes('_') }
}
