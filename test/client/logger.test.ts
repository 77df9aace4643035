import pino from 'pino'
import { expect, it } from 'vitest'
import { Client } from '../../src/index.ts'
import { Cluster, startBroker } from '../../src/testing.ts'

/** Makes the client log `client.event_listener_failed`. */
async function provokeWarning(client) {
  client.on('connect', () => Promise.reject(new RangeError('out of ink')))
  await client.admin().listTopics()
}

it.each(['new Client', 'broker.client'])(
  'a pino logger keeps the event and the error, with %s',
  async (how) => {
    const lines = []
    const logger = pino({ level: 'silent' }, { write: (line) => lines.push(JSON.parse(line)) }).child({
      app: 'shop',
    })
    await using broker = await startBroker({ listens: false })
    await using client =
      how === 'new Client' ? new Client({ bootstrap: broker.url, logger }) : broker.client({ logger })
    logger.level = 'warn'
    await provokeWarning(client)
    expect(lines[0]).toMatchObject({
      app: 'shop',
      event: 'client.event_listener_failed',
      msg: expect.stringContaining('its listener threw'),
      err: { type: 'RangeError', message: 'out of ink', stack: expect.any(String) },
    })
  },
)

it("a logger with winston's levels gets the message first", async () => {
  const calls = []
  const log = (...args) => calls.push(args)
  const logger = { levels: { error: 0, warn: 1 }, debug: log, info: log, warn: log, error: log }
  await using broker = await startBroker({ listens: false })
  await provokeWarning(broker.client({ logger }))
  expect(calls[0]).toMatchObject([expect.any(String), { error: expect.any(RangeError) }])
})

it.each([
  ['broker', () => startBroker({ listens: false })],
  ['cluster', () => Cluster.start({ brokers: 1, listens: false })],
])('a test %s closes its clients quietly, even if a handler hangs', async (_name, start) => {
  const broker = await start()
  const events = []
  const log = (_message, { event }) => events.push(event)
  const options = { bootstrap: undefined, logger: { debug() {}, info() {}, warn: log, error: log } }
  const [client, stuck] = [broker.client(options), broker.client(options)]
  const producer = client.producer()
  await producer.send({ topic: 't', value: 'v' })
  const consumer = client.consumer({ topics: ['t'] })
  let release
  const member = stuck.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
  let running
  await new Promise(
    (started) => (running = member.run(() => new Promise((resolve) => started((release = resolve))))),
  )
  events.length = 0
  await broker.close()
  expect(consumer.isClosed).toBe(true)
  await expect(producer.send({ topic: 't', value: null })).rejects.toMatchObject({ code: 'CLIENT_CLOSED' })
  release()
  running.catch(() => undefined)
  await new Promise((resolve) => stuck.on('connectError', resolve))
  expect(events).toEqual([])
})
