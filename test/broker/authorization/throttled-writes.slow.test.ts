/** A producer that ignores `throttle_time_ms`, over real sockets, whose buffers can hide a close. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { Cluster } from '../../../src/testing.ts'
import { connect } from '../../compat/differential/wire.ts'
import { produceBody, recordsOf } from './support.ts'

const SOON = { timeout: 20_000 }

async function start(scheme, producerByteRate) {
  const cluster = await Cluster.start({ brokers: 1, settings: { 'quota.window.num': 2 } })
  onTestFinished(() => cluster.close())
  const admin = cluster.client().admin()
  await admin.createTopics([{ name: 't', partitions: 1 }])
  await admin.alterQuotas({ clientId: 'raw' }, { producerByteRate })
  const raw = await connect(`${scheme}://${cluster.bootstrap}`)
  const send = (bytes, count = 1, acks = 1) => {
    const body = { ...produceBody(['t'], recordsOf(bytes)), acks }
    for (let index = 0; index < count; index++) raw.tell('Produce', 12, body)
  }
  const storedCount = async () =>
    (await admin.listOffsets([{ topic: 't', partition: 0, at: 'latest' }]))[0].offset
  const connectionCount = async () => {
    const metrics = await (await fetch(`http://${cluster.bootstrap}/metrics`)).text()
    return Number(/^millrace_connections (\d+)/m.exec(metrics)[1])
  }
  return { raw, send, storedCount, connectionCount, url: `${scheme}://${cluster.bootstrap}` }
}

describe.each(['tcp', 'ws'])('a throttled producer over %s', (scheme) => {
  it.each([1000, 33_000, 60_000, 300_000])('is held back with requests of %i bytes', async (bytes) => {
    const { raw, send, storedCount } = await start(scheme, 1000)
    send(100_000)
    await raw.receive()
    for (let count = 0; count < 10; count++) {
      send(bytes)
      expect(await storedCount()).toBe(1)
    }
    raw.connection.close('done')
  })

  it.each([
    [1000, 200],
    [200_000, 5],
    [900_000, 30],
  ])('stores none of the writes that it abandons: %i bytes, %i times', async (bytes, count) => {
    const { raw, send, storedCount, connectionCount } = await start(scheme, 100_000)
    send(500_000)
    await raw.receive()
    await storedCount()
    const openCount = await connectionCount()
    send(bytes, count)
    for (let index = 0; index < 10; index++) await storedCount()
    raw.connection.close('timed out')
    await expect.poll(connectionCount, SOON).toBe(openCount - 1)
    expect(await storedCount()).toBe(1)
  })

  it('gets every response although it is probed', async () => {
    const { raw, send, storedCount } = await start(scheme, 3_000_000)
    send(1_000_000, 16)
    for (let index = 0; index < 16; index++) await raw.receive()
    expect(await storedCount()).toBe(16)
    raw.close()
  })

  it('gains no allowance for acks=0 with each new connection', async () => {
    const { raw, storedCount, url } = await start(scheme, 1000)
    raw.close()
    const body = { ...produceBody(['t'], recordsOf(50_000)), acks: 0 }
    for (let round = 0; round < 8; round++) {
      const next = await connect(url)
      for (let index = 0; index < 60; index++) next.tell('Produce', 12, body)
      next.close()
      for (let index = 0; index < 20; index++) await storedCount()
    }
    expect(await storedCount()).toSatisfy((count) => count >= 120 && count < 200)
  })

  it('stores large records with acks=0 after an orderly close', async () => {
    const { raw, send, storedCount } = await start(scheme, 1_000_000)
    send(400_000, 10, 0)
    raw.close()
    await expect.poll(storedCount, SOON).toBe(10)
  })
})
