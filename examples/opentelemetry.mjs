// Carries a trace from a producer to a consumer in the `traceparent` header, and prints the spans.
//
//   npm install @opentelemetry/api @opentelemetry/sdk-trace-node
//   node opentelemetry.mjs
import { trace } from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { enableOpenTelemetry } from 'millrace/opentelemetry'
import { startBroker } from 'millrace/testing'

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
provider.register()
enableOpenTelemetry()
const tracer = trace.getTracer('shop')

const broker = await startBroker({ listens: false })
const client = broker.client()

await tracer.startActiveSpan('checkout', async (span) => {
  await client.producer().send({ topic: 'orders', value: 'one book' })
  span.end()
})

const stop = new AbortController()
const consumer = client.consumer({ group: 'billing', topics: ['orders'] })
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
