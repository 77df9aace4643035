/**
 * The error with which every operation of the client fails. `code` is stable: the protocol's error name if a broker
 * returned the error (such as `UNKNOWN_TOPIC_OR_PARTITION`), and otherwise a `ClientErrorCode`. A message states the
 * operation, the cause and, if there is one, the remedy.
 */
import { brandErrorClass } from '../base/error-brand.ts'
import { errorByCode } from '../protocol/errors.ts'
import type { ErrorName } from '../protocol/errors.ts'

/** Codes of errors that the client itself detects. Errors from a broker use Kafka's names. */
export type ClientErrorCode =
  /** No bootstrap broker, or not the partition's leader, is reachable. */
  | 'CLIENT_CANNOT_CONNECT'
  /** The connection closed before the response arrived. */
  | 'CLIENT_DISCONNECTED'
  /** A response, metadata or buffer space did not become available in time. */
  | 'CLIENT_TIMED_OUT'
  /** The caller's `AbortSignal`; its reason is the `cause`. */
  | 'CLIENT_ABORTED'
  /** The client, producer or consumer was closed. */
  | 'CLIENT_CLOSED'
  /** An option, a record or another argument is invalid. */
  | 'CLIENT_BAD_ARGUMENT'
  /** The broker and the client have no version of a request in common. */
  | 'CLIENT_UNSUPPORTED_BY_BROKER'
  /** A record was not acknowledged in `deliveryTimeoutMs`; it may or may not be in the log. */
  | 'CLIENT_DELIVERY_TIMED_OUT'
  /** A response was lost, and so was the broker's producer state; the batch may or may not be in the log. */
  | 'CLIENT_DELIVERY_UNKNOWN'
  /** The log was truncated below the consumer's position, or the topic was recreated. */
  | 'CLIENT_LOG_TRUNCATED'
  /** A fetched batch has an invalid checksum, framing or compression. */
  | 'CLIENT_CORRUPT_BATCH'
  /** A codec cannot be loaded here; in a page, its Content-Security-Policy may forbid it. */
  | 'CLIENT_CODEC_UNAVAILABLE'
  /** A serializer or deserializer threw; its error is the `cause`. */
  | 'CLIENT_BAD_FORMAT'
  /** The consumer was removed from its group after a handler or session timeout, so it cannot commit. */
  | 'CLIENT_NOT_A_MEMBER'
  /** A response violates the protocol. */
  | 'CLIENT_PROTOCOL_VIOLATED'

/** The topic, partition and offset that an error is about. */
export interface ErrorLocation {
  readonly topic?: string | undefined
  readonly partition?: number | undefined
  readonly offset?: number | undefined
}

/** Options of the `ClientError` constructor. */
export interface ClientErrorOptions extends ErrorOptions, ErrorLocation {
  readonly retriable?: boolean | undefined
  readonly failures?: readonly ItemFailure[] | undefined
}

/** One failed item of a call that takes several. */
export interface ItemFailure {
  /** Name of the topic, `topic-partition`, or the resource. */
  readonly item: string
  readonly error: ClientError
}

/** The error of every client operation. Match its `code`; the wording of `message` may change. */
export class ClientError extends Error {
  static {
    brandErrorClass(this, 'ClientError')
  }

  override readonly name = 'ClientError'
  /** A `CLIENT_*` code, or Kafka's name for a broker's error, such as `UNKNOWN_TOPIC_OR_PARTITION`. */
  readonly code: ClientErrorCode | ErrorName
  /** Whether the same call may succeed later. */
  readonly retriable: boolean
  /** For a call with several items, those that failed; the others succeeded. Otherwise empty. */
  readonly failures: readonly ItemFailure[]
  /** The topic that the error is about, if any. With several `failures`, that of the first. */
  declare readonly topic?: string
  /** The partition that the error is about, if any. */
  declare readonly partition?: number
  /** The offset of the record, batch or position that the error is about, if any. */
  declare readonly offset?: number

  constructor(code: ClientErrorCode | ErrorName, message: string, options: ClientErrorOptions = {}) {
    super(message, options)
    this.code = code
    this.retriable = options.retriable ?? false
    this.failures = options.failures ?? []
    if (options.topic !== undefined) this.topic = options.topic
    if (options.partition !== undefined) this.partition = options.partition
    if (options.offset !== undefined) this.offset = options.offset
  }
}

/**
 * Converts a broker's error code into a `ClientError`.
 *
 * @param attempted - The operation that failed, such as `Cannot create topic 'events'`.
 * @param detail - The broker's error message, if it sent one.
 */
export function brokerError(
  attempted: string,
  errorCode: number,
  detail: string | null = null,
  location: ErrorLocation = {},
): ClientError {
  const { name, retriable, description } = errorByCode(errorCode)
  const told = detail === null || detail === '' ? description : withoutAttempt(detail, attempted)
  const hint = name === 'INVALID_CONFIG' && isUnknownOwnConfig(told) ? '. This setting needs Millrace' : ''
  return new ClientError(name, `${attempted}: ${told} (${name})${hint}`, {
    retriable,
    ...locationOf(location),
  })
}

/** The topic and group configs that Kafka 4.3 lacks. */
const OWN_CONFIGS: ReadonlySet<string> = new Set([
  'durability',
  'conditional.append.enable',
  'key.condition.enable',
  'fencing.lock',
  'key.placement',
  'deduplication.window.ms',
  'retention.share.groups',
  'share.retry.backoff.ms',
  'share.retry.backoff.max.ms',
  'share.not.before.enable',
  'share.key.order.enable',
  'share.adaptive.prefetch.enable',
  'share.paused',
  'share.rate.limit.records',
  'share.rate.limit.interval.ms',
  'errors.deadletterqueue.topic.name',
  'errors.deadletterqueue.copy.record.enable',
])

/** Recognizes the words in which Kafka rejects one of them. */
function isUnknownOwnConfig(message: string): boolean {
  return OWN_CONFIGS.has(/^Unknown (?:topic|group) config name: (.*)$/.exec(message)?.[1] ?? '')
}

/** A broker's message may name the same attempt, with double quotes. */
function withoutAttempt(detail: string, attempted: string): string {
  const prefix = `${attempted.replaceAll("'", '"')}: `
  return detail.startsWith(prefix) ? detail.slice(prefix.length) : detail
}

/** The error for a required codec that cannot be loaded. */
export function codecError(attempted: string, cause: Error, location: ErrorLocation = {}): ClientError {
  return new ClientError('CLIENT_CODEC_UNAVAILABLE', `${attempted}: ${cause.message}`, {
    cause,
    ...locationOf(location),
  })
}

export function abortedError(attempted: string, signal: AbortSignal): ClientError {
  return new ClientError('CLIENT_ABORTED', `${attempted}: aborted`, { cause: signal.reason })
}

export function throwIfAborted(signal: AbortSignal | undefined, attempted: string): void {
  if (signal?.aborted === true) throw abortedError(attempted, signal)
}

/** Throws one error for all failed items, with the code of the first; returns when there are none. */
export function throwFailures(attempted: string, failures: readonly ItemFailure[]): void {
  const first = failures[0]
  if (first === undefined) return
  if (failures.length === 1) {
    const { code, message, retriable } = first.error
    throw new ClientError(code, message, {
      retriable,
      failures,
      cause: first.error,
      ...locationOf(first.error),
    })
  }
  const all = failures.map(({ item, error }) => `${item}: ${error.message}`).join('; ')
  const retriable = failures.every(({ error }) => error.retriable)
  throw new ClientError(first.error.code, `${attempted}: ${failures.length} failed: ${all}`, {
    retriable,
    failures,
    cause: first.error,
    ...locationOf(first.error),
  })
}

/** Picks the location fields of a record, batch, partition or error. */
export function locationOf({ topic, partition, offset }: ErrorLocation): ErrorLocation {
  return { topic, partition, offset }
}

/** Copies an error that several partitions share, such as a failed request, for one of them. */
export function errorAt(error: ClientError, location: ErrorLocation): ClientError {
  const { code, message, retriable, cause } = error
  return new ClientError(code, message, { retriable, cause, ...locationOf(location) })
}

/** What was thrown, as an `Error`. */
export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** Whether a send failed because its batch exceeds a size limit. */
export function isTooLarge(error: unknown): boolean {
  return error instanceof ClientError && ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'].includes(error.code)
}
