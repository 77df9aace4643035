import { execFile } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../src/testing.ts'

function listen(name, listener) {
  subscribe(name, listener)
  onTestFinished(() => void unsubscribe(name, listener))
}

it("adds a subscriber's headers without changing the caller's records", async () => {
  await using broker = await startBroker({ listens: false })
  await using client = broker.client({ clientId: 'traced' })
  const seen = new Set()
  listen('tracing:millrace:send:start', ({ headers }) => (headers.trace = 'new'))
  listen('tracing:millrace:send:error', ({ error }) => seen.add(error.code))
  listen('millrace:connect', ({ clientId }) => seen.add(clientId))
  listen('millrace:receive', ({ batch }) => seen.add(batch.topic))
  const producer = client.producer()
  const record = (headers) =>
    Object.freeze({ topic: 't', partition: 0, value: null, headers: Object.freeze(headers) })
  await producer.send(record(undefined))
  await producer.sendAll([
    record([
      ['a', '1'],
      ['a', '2'],
    ]),
    record({ trace: 'own' }),
  ])
  await expect(producer.send(record('text'))).rejects.toThrow('its headers')
  const lines = []
  for await (const { headers } of client.consumer({ topics: ['t'], from: 0, untilEnd: true }))
    lines.push(headers.map(({ key, value }) => `${key}=${value}`).join())
  expect(lines).toEqual(['trace=new', 'a=1,a=2,trace=new', 'trace=own'])
  expect([...seen]).toEqual(expect.arrayContaining(['traced', 'CLIENT_BAD_ARGUMENT', 't']))
})

it('the OpenTelemetry example carries traceparent from producer to consumer', async () => {
  const example = join(import.meta.dirname, '../../examples/opentelemetry.mjs')
  const { stdout } = await promisify(execFile)(process.execPath, [example])
  const [header, ...lines] = stdout.trim().split('\n')
  const spans = Object.fromEntries(lines.map((line) => JSON.parse(line)).map((span) => [span.name, span]))
  const { traceId, spanId } = spans.checkout
  expect(spans['send orders']).toMatchObject({ traceId, parentId: spanId })
  expect(header).toBe(`traceparent: 00-${traceId}-${spans['send orders'].spanId}-01`)
  expect(spans['process orders']).toMatchObject({ traceId, parentId: spans['send orders'].spanId })
  expect(spans.charge).toMatchObject({ traceId, parentId: spans['process orders'].spanId })
})
