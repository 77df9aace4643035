/**
 * Turns the client's tracing channels into OpenTelemetry spans, which follow the semantic conventions for messaging and for Kafka.
 * It shares only those channels with the client, so it covers every client in the process, from whichever package or bundle.
 */
import { checkOptions } from '../client/check-options.ts'
import {
  context,
  propagation,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
  type Attributes,
  type Context,
  type Link,
  type Span,
  type Tracer,
  type TracerProvider,
} from '@opentelemetry/api'
import { PACKAGE_VERSION } from '../base/build-info.ts'
import type { ProcessBatchTrace, ProcessTrace } from '../client/group/loops/process-tracing.ts'
import type { Delivery } from '../client/producer/producer-options.ts'
import type { SendTrace } from '../client/producer/send-tracing.ts'
import { observeTraces } from '../env/node/observe-traces.ts'

/** Options of `enableOpenTelemetry`. */
export interface OpenTelemetryOptions {
  /** Default: the global provider, which may be registered later. */
  readonly tracerProvider?: TracerProvider | undefined
}

/** The default limit of OpenTelemetry's SDK on the links of a span. */
const LINKS_MAX = 128

const decoder = new TextDecoder()
let disableCurrent: (() => void) | null = null

/**
 * Traces every Millrace client in this process: a `send` span for each `send` or `sendAll`, and a `process` span for each call of
 * a handler. The trace context travels in the records' headers. A second call replaces the first.
 *
 * @returns A function that turns tracing off. Spans in progress still end.
 */
export function enableOpenTelemetry(options: OpenTelemetryOptions = {}): () => void {
  checkOptions('the options of enableOpenTelemetry', options, { tracerProvider: true })
  disableCurrent?.()
  const tracer = (options.tracerProvider ?? trace).getTracer('millrace', PACKAGE_VERSION)
  const stops = [
    subscribe('millrace:send', (message) => startSend(tracer, message as SendTrace), noteDelivery),
    subscribe('millrace:process', (message) => startProcess(tracer, message as ProcessTrace)),
    subscribe('millrace:processBatch', (message) => startBatch(tracer, message as ProcessBatchTrace)),
  ]
  return (disableCurrent = () => {
    for (const stop of stops) stop()
  })
}

function subscribe(
  name: string,
  start: (message: object) => Span,
  onResult?: (span: Span, result: unknown) => void,
): () => void {
  return observeTraces(name, (message) => {
    const span = start(message)
    return (outcome) => {
      if ('error' in outcome) noteError(span, outcome.error)
      else onResult?.(span, outcome.result)
      span.end()
    }
  })
}

function startSend(tracer: Tracer, { clientId, records, headers, startsTrace }: SendTrace): Span {
  const first = records[0]!
  const topic = records.every((record) => record.topic === first.topic) ? first.topic : undefined
  const attributes = {
    ...operationAttributes('send', clientId, topic),
    ...(records.length === 1 ? recordAttributes(first) : { 'messaging.batch.message_count': records.length }),
  }
  const name = topic === undefined ? 'send' : `send ${topic}`
  const parent = startsTrace === true ? ROOT_CONTEXT : context.active()
  const span = tracer.startSpan(name, { kind: SpanKind.PRODUCER, attributes }, parent)
  propagation.inject(trace.setSpan(parent, span), headers)
  return span
}

function noteDelivery(span: Span, result: unknown): void {
  if (Array.isArray(result)) return // `sendAll` returns offset ranges, not a single delivery.
  const { partition, offset } = result as Delivery
  span.setAttribute('messaging.destination.partition.id', String(partition))
  if (offset >= 0) span.setAttribute('messaging.kafka.offset', offset)
}

function startProcess(tracer: Tracer, message: ProcessTrace): Span {
  const { clientId, group, record } = message
  const attributes = {
    ...operationAttributes('process', clientId, record.topic),
    ...recordAttributes(record),
    'messaging.consumer.group.name': group,
    'messaging.destination.partition.id': String(record.partition),
    'messaging.kafka.offset': record.offset,
  }
  const parent = extractContext(record.headers)
  const span = tracer.startSpan(`process ${record.topic}`, { kind: SpanKind.CONSUMER, attributes }, parent)
  message.handler = context.bind(trace.setSpan(parent, span), message.handler)
  return span
}

/** A batch has no single parent, so its span begins a trace, and links to the spans that sent its records. */
function startBatch(tracer: Tracer, message: ProcessBatchTrace): Span {
  const { clientId, group, records } = message
  const first = records[0]!
  const topic = records.every((record) => record.topic === first.topic) ? first.topic : undefined
  const attributes = {
    ...operationAttributes('process', clientId, topic),
    'messaging.consumer.group.name': group,
    'messaging.batch.message_count': records.length,
  }
  const links = new Map<string, Link>()
  for (const { headers } of records) {
    const sent = headers.length === 0 ? undefined : trace.getSpanContext(extractContext(headers))
    if (sent !== undefined && links.set(sent.traceId + sent.spanId, { context: sent }).size >= LINKS_MAX)
      break
  }
  const options = { kind: SpanKind.CONSUMER, attributes, links: [...links.values()] }
  const span = tracer.startSpan(topic === undefined ? 'process' : `process ${topic}`, options, ROOT_CONTEXT)
  message.handler = context.bind(trace.setSpan(ROOT_CONTEXT, span), message.handler)
  return span
}

/**
 * Extracts the trace context from a record's headers. It ignores the active context, which belongs to the code that
 * started the loop.
 */
function extractContext(headers: ProcessTrace['record']['headers']): Context {
  return propagation.extract(ROOT_CONTEXT, headers, {
    keys: () => headers.map(({ key }) => key),
    get(_headers, name) {
      const value = headers.findLast(({ key }) => key === name)?.value
      return value ? decoder.decode(value) : undefined
    },
  })
}

function operationAttributes(operation: string, clientId: string, topic: string | undefined): Attributes {
  return {
    'messaging.system': 'kafka',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    'messaging.client.id': clientId,
    ...(topic !== undefined && { 'messaging.destination.name': topic }),
  }
}

/**
 * The span attributes for a record's key and tombstone flag. As the semantic conventions require, a key without an unambiguous
 * text form is left out.
 */
function recordAttributes({ key, value }: { readonly key?: unknown; readonly value?: unknown }): Attributes {
  return {
    ...(typeof key === 'string' && { 'messaging.kafka.message.key': key }),
    ...((value ?? null) === null && { 'messaging.kafka.message.tombstone': true }),
  }
}

/**
 * Records an error on a span. It accepts any value, because a handler can throw anything, and an exception in this subscriber
 * would end the process.
 */
function noteError(span: Span, error: unknown): void {
  const { code, name, message, stack } = Object(error) as Partial<Record<string, unknown>>
  const type = [code, name].find(isText) ?? '_OTHER'
  const text = [message, error].find(isText) ?? type
  span.setAttribute('error.type', type)
  span.recordException({ name: type, message: text, ...(isText(stack) && { stack }) })
  span.setStatus({ code: SpanStatusCode.ERROR, message: text })
}

function isText(value: unknown): value is string {
  return typeof value === 'string'
}
