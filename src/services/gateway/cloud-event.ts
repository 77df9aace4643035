/**
 * Converts the attributes of a CloudEvent in an HTTP request to the headers and the key of a Kafka record.
 *
 * @see CloudEvents 1.0, HTTP Protocol Binding section 3, and Kafka Protocol Binding section 3.
 */
import type { HttpRequest } from '../../env/index.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { headerBytes } from './request-input.ts'

const HTTP_PREFIX = 'ce-'
const KAFKA_PREFIX = 'ce_'

export interface CloudEvent {
  /**
   * True in the binary content mode of CloudEvents: the attributes are HTTP headers, and the body is the
   * event's data, of any media type.
   */
  readonly isBinary: boolean
  readonly headers: readonly RecordHeader[]
  /** The record key, taken from the CloudEvents extension attribute `partitionkey`. */
  readonly key: Uint8Array | null
}

/**
 * The record headers for each event of a CloudEvents batch. Each event is stored as if it had been posted
 * alone, in structured content mode.
 */
export const BATCHED_EVENT: CloudEvent = {
  isBinary: false,
  headers: [{ key: 'content-type', value: headerBytes('application/cloudevents+json') }],
  key: null,
}

/**
 * Reads the CloudEvent attributes from the request's headers. Returns null if the request is not a
 * CloudEvent.
 */
export function findCloudEvent({ headers }: HttpRequest): CloudEvent | null {
  const type = headers.get('content-type')
  const stored: RecordHeader[] = type === undefined ? [] : [{ key: 'content-type', value: headerBytes(type) }]
  if (/^application\/cloudevents/i.test(type ?? '')) return { isBinary: false, headers: stored, key: null }
  if (!headers.has(`${HTTP_PREFIX}specversion`)) return null
  for (const [name, value] of headers)
    if (name.startsWith(HTTP_PREFIX))
      stored.push({ key: KAFKA_PREFIX + name.slice(HTTP_PREFIX.length), value: decode(value) })
  const key = stored.find((header) => header.key === `${KAFKA_PREFIX}partitionkey`)?.value ?? null
  return { isBinary: true, headers: stored, key }
}

/**
 * Decodes the value of a `ce-` header: removes the quotes, and then one round of percent-encoding. A percent
 * sign without two hex digits is kept, because several SDKs do not encode their values.
 */
function decode(value: string): Uint8Array {
  const unquoted = /^"((?:[^"\\]|\\.)*)"$/.exec(value)?.[1]?.replace(/\\(.)/g, '$1') ?? value
  return headerBytes(
    unquoted.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))),
  )
}
