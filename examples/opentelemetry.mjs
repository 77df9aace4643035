// Carries a trace from a producer to a consumer in the `traceparent` header, and prints the spans.
//
//   npm install @opentelemetry/api @opentelemetry/sdk-trace-node
//   node opentelemetry.mjs
import { tracingChannel } from 'node:diagnostics_channel'
import { context, propagation, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { startBroker } from 'millrace/testing'

/** Traces every Millrace client in this process. Copy this function into your application. */
function instrumentMillrace(tracer) {
  const spans = new WeakMap()
  const completion = {
    error(message) {
      spans.get(message)?.setStatus({ code: SpanStatusCode.ERROR, message: String(message.error) })
    },
    asyncEnd(message) {
      spans.get(message)?.end()
    },
  }

  function startSpan(message, operation, topic, kind, parent) {
    const attributes = { 'messaging.system': 'kafka', 'messaging.destination.name': topic }
    const span = tracer.startSpan(`${operation} ${topic}`, { kind, attributes }, parent)
    spans.set(message, span)
    return trace.setSpan(parent, span)
  }

  tracingChannel('millrace:send').subscribe({
    ...completion,
    start(message) {
      const active = startSpan(message, 'send', message.records[0].topic, SpanKind.PRODUCER, context.active())
      propagation.inject(active, message.headers)
    },
  })

  tracingChannel('millrace:process').subscribe({
    ...completion,
    start(message) {
      const { topic, headers } = message.record
      const carrier = Object.fromEntries(headers.map(({ key, value }) => [key, value?.toString()]))
      const parent = propagation.extract(ROOT_CONTEXT, carrier)
      const active = startSpan(message, 'process', topic, SpanKind.CONSUMER, parent)
      message.handler = context.bind(active, message.handler)
    },
  })
}

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
provider.register()
const tracer = trace.getTracer('shop')
instrumentMillrace(tracer)

const broker = await startBroker({ listens: false })
const client = broker.client()

await tracer.startActiveSpan('checkout', async (span) => {
  await client.producer().send({ topic: 'orders', value: 'one book' })
  span.end()
})

const stop = new AbortController()
const consumer = client.consumer({ group: 'billing', topics: ['orders'], from: 'beginning' })
await consumer.run(
  ({ headers }) => {
    for (const { key, value } of headers) console.log(`${key}: ${value}`)
    tracer.startSpan('charge').end()
    stop.abort()
  },
  { signal: stop.signal },
)

await client.close()
await broker.close()

await provider.forceFlush()
for (const span of exporter.getFinishedSpans()) {
  const { traceId, spanId } = span.spanContext()
  console.log(JSON.stringify({ name: span.name, traceId, spanId, parentId: span.parentSpanContext?.spanId }))
}
await provider.shutdown()
