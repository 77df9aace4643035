/**
 * Parses the URL and the headers of a POST into the options that determine how its body becomes records. This
 * happens before the body is read.
 */
import type { HttpRequest } from '../../env/index.ts'
import { BATCHED_EVENT, findCloudEvent, type CloudEvent } from './cloud-event.ts'
import { badRequest, GatewayError } from './gateway-error.ts'
import { parseQuery } from './request-input.ts'
import { parseWebhook, type WebhookOptions } from './webhook.ts'

/**
 * The format of a request body:
 * - `json` and `binary`: the formats of the Confluent REST Proxy, with an array of records.
 * - `plain`: one JSON value.
 * - `lines`: one JSON value on each line.
 * - `batch`: a JSON array of CloudEvents.
 * - `raw`: any bytes, stored as one record.
 */
export type BodyFormat = 'plain' | 'lines' | 'batch' | 'raw' | 'json' | 'binary'

export interface ProduceOptions {
  readonly format: BodyFormat
  readonly query: URLSearchParams
  readonly webhook: WebhookOptions
  readonly event: CloudEvent | null
  /** The media type from Content-Type, in lower case and without parameters. */
  readonly type: string
  /**
   * Whether the body must be decompressed with gzip, either to store its content or to read the deduplication
   * ID from it.
   */
  readonly needsDecompression: boolean
  /** Whether the record's value is the body exactly as it was sent, even if it is compressed. */
  readonly keepsEncoding: boolean
}

/**
 * Parses the query parameters and headers of a POST.
 *
 * @throws {GatewayError} If they are invalid or contradict each other.
 */
export function parseProduceOptions(request: HttpRequest): ProduceOptions {
  const { headers } = request
  const { query, webhook } = parseUrl(request)
  const type = (headers.get('content-type') ?? '').split(';')[0]!.trim().toLowerCase()
  const isEnvelope = type.startsWith('application/vnd.kafka')
  const isBatch =
    webhook.handshake === 'cloudevents' &&
    !query.has('body') &&
    type.startsWith('application/cloudevents-batch')
  if (isBatch && type !== 'application/cloudevents-batch+json')
    throw new GatewayError(
      41501,
      'Cannot read the request: a batch of CloudEvents must be application/cloudevents-batch+json. To store another as one record, add body=raw to the URL',
    )
  const event = isEnvelope ? null : isBatch ? BATCHED_EVENT : findCloudEvent(request)
  const isOpaqueEvent = event !== null && (event.isBinary || !type.endsWith('+json'))
  const format = query.has('body') || isOpaqueEvent ? 'raw' : isBatch ? 'batch' : formatOf(type)
  const hasIdField = webhook.idFields.length > 0
  if (hasIdField && isEnvelope && format !== 'raw')
    throw badRequest("idField does not apply to the REST Proxy's formats. Use idHeader")
  const encoding = (headers.get('content-encoding') ?? 'identity').toLowerCase()
  const keepsEncoding = webhook.keptHeaders.includes('content-encoding')
  if (keepsEncoding && format !== 'raw') throw badRequest('keep=content-encoding needs body=raw')
  const needsDecompression = encoding !== 'identity' && (!keepsEncoding || hasIdField)
  if (needsDecompression && encoding !== 'gzip' && encoding !== 'x-gzip')
    throw new GatewayError(
      41501,
      'Cannot read the request: Content-Encoding must be gzip. To store another as it is, add body=raw&keep=content-encoding to the URL',
    )
  return { format, query, webhook, event, type, needsDecompression, keepsEncoding }
}

/**
 * Parses the query string of a produce URL.
 *
 * @throws {GatewayError} If a parameter is unknown or invalid.
 */
export function parseUrl(request: HttpRequest): Pick<ProduceOptions, 'query' | 'webhook'> {
  const query = parseQuery(
    // Ignore the `bodySHA256` parameter that Twilio appends to the URL. A consumer can compute the hash from
    // the record's value.
    (request.query ?? '').replace(/&bodySHA256=[\da-f]{64}$/, ''),
    ['key', 'partition', 'notBefore', 'body', 'handshake'],
    ['header', 'keep', 'idHeader', 'idField'],
  )
  const webhook = parseWebhook(query)
  if ((query.get('body') ?? 'raw') !== 'raw') throw badRequest('body must be raw, or absent')
  return { query, webhook }
}

/**
 * Maps a media type to a body format. Any other type is rejected, including all types that an HTML form can
 * send. Such a body is accepted if the URL has `body=raw`, in which case this function is not called.
 */
function formatOf(type: string): BodyFormat {
  if (/^application\/vnd\.kafka\.json\.v[12]\+json$/.test(type)) return 'json'
  if (/^application\/vnd\.kafka(\.binary)?\.v[12]\+json$/.test(type)) return 'binary'
  if (/^application\/(?!vnd\.kafka)([\w.-]+\+)?json$/.test(type)) return 'plain'
  if (/^application\/(x-)?(ndjson|jsonl|jsonlines)$/.test(type)) return 'lines'
  throw new GatewayError(
    41501,
    'Cannot read the request: Content-Type must be application/json, application/x-ndjson, application/vnd.kafka.json.v2+json or application/vnd.kafka.binary.v2+json. To store any other body, add body=raw to the URL',
  )
}
