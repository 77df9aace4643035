import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { beforeEach, expect, it } from 'vitest'
import { silentLogger, text } from '../../src/index.ts'
import { enableOpenTelemetry } from '../../src/opentelemetry.ts'
import { startBroker } from '../../src/testing.ts'

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })

beforeEach(() => {
  exporter.reset()
  provider.register()
  enableOpenTelemetry()
  const disable = enableOpenTelemetry()
  return () => [disable(), trace.disable(), context.disable(), propagation.disable()]
})

const spansNamed = (name) => exporter.getFinishedSpans().filter((span) => span.name === name)

it.each(['consumer', 'queue'])('traces a record from its send to the handler of a %s', async (kind) => {
  await using broker = await startBroker({ listens: false })
  const client = broker.client({ clientId: 'shop', logger: silentLogger })
  await client.producer().send({ topic: 't', partition: 0, key: 'ada', value: 'v' })
  const stop = new AbortController()
  const loop = client[kind]({ group: 'g', topics: ['t'], from: 'beginning', key: text })
  const handle = async () => {
    await Promise.resolve()
    trace.getTracer('test').startSpan('charge').end()
    stop.abort()
    throw new RangeError('declined')
  }
  await loop.run(handle, { signal: stop.signal }).catch(() => undefined)
  await provider.forceFlush()
  const [[send, ...others], [process], [charge]] = ['send t', 'process t', 'charge'].map(spansNamed)
  const common = {
    'messaging.system': 'kafka',
    'messaging.client.id': 'shop',
    'messaging.destination.name': 't',
    'messaging.destination.partition.id': '0',
    'messaging.kafka.offset': 0,
    'messaging.kafka.message.key': 'ada',
  }
  const operation = (name) => ({ 'messaging.operation.name': name, 'messaging.operation.type': name })
  expect(others).toEqual([])
  expect([send.kind, send.attributes]).toEqual([SpanKind.PRODUCER, { ...common, ...operation('send') }])
  expect([process.kind, process.status, process.attributes]).toEqual([
    SpanKind.CONSUMER,
    { code: SpanStatusCode.ERROR, message: 'declined' },
    { ...common, ...operation('process'), 'messaging.consumer.group.name': 'g', 'error.type': 'RangeError' },
  ])
  expect(process.parentSpanContext.spanId).toBe(send.spanContext().spanId)
  expect(charge.parentSpanContext.spanId).toBe(process.spanContext().spanId)
})

it('links the span of a batch to the sends of its records', async () => {
  await using broker = await startBroker({ listens: false })
  const client = broker.client({ logger: silentLogger })
  const producer = client.producer()
  await producer.send({ topic: 't', value: 'a' })
  await producer.sendAll(['b', 'c'].map((value) => ({ topic: 't', value })))
  const stop = new AbortController()
  const handle = async () => {
    await Promise.resolve()
    trace.getTracer('test').startSpan('insert').end()
    stop.abort()
  }
  const consumer = client.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
  await consumer.runBatches(handle, { recordsMax: 3, lingerMs: 60_000, signal: stop.signal })
  await provider.forceFlush()
  const [sends, [process], [insert]] = ['send t', 'process t', 'insert'].map(spansNamed)
  expect(process.attributes).toMatchObject({
    'messaging.batch.message_count': 3,
    'messaging.consumer.group.name': 'g',
  })
  expect(new Set(process.links.map((link) => link.context.spanId))).toEqual(
    new Set(sends.map((send) => send.spanContext().spanId)),
  )
  expect([process.links.length, insert.parentSpanContext.spanId]).toEqual([2, process.spanContext().spanId])
})

it('describes batches and failed sends, and ends the spans in progress when it is turned off', async () => {
  await using broker = await startBroker({ listens: false })
  const producer = broker.client().producer()
  await expect(producer.send({ topic: 'a', value: 5 })).rejects.toThrow()
  const disable = enableOpenTelemetry({ tracerProvider: provider })
  const sending = producer.sendAll([
    { topic: 'a', value: 'v' },
    { topic: 'b', value: 'v' },
  ])
  disable()
  await sending
  await producer.send({ topic: 'a', value: 'v' })
  await provider.forceFlush()
  expect(exporter.getFinishedSpans().map(({ name, attributes }) => [name, attributes])).toMatchObject([
    ['send a', { 'error.type': 'CLIENT_BAD_ARGUMENT' }],
    ['send', { 'messaging.batch.message_count': 2 }],
  ])
})
