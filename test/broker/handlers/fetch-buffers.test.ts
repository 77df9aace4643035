/** Fetch reads into pooled buffers, which must not be reused while a response refers to them. Real sockets and files. */
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { BufferPool } from '../../../src/base/buffer-pool.ts'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { SocketConnection } from '../../../src/env/node/socket-connection.ts'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { Client, startBroker } from '../../../src/index.ts'
import { RawClient } from '../../support/raw-client.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { fetchRequest, type FetchOptions } from '../support/batches.ts'

const authority = await createAuthority()
const identity = await issueCertificate(authority, 'CN=broker', { hosts: ['127.0.0.1'] })
/** 16 MiB in each topic, which is more than the socket buffers hold. */
const RECORD_COUNT = 32
const VALUE_BYTES = 2 ** 19
const LONG = { timeout: 120_000 }

afterEach(() => void vi.restoreAllMocks())

async function start(scheme: string, usesTls: boolean) {
  const broker = await startBroker({
    flags: flagsOf({
      listeners: 'PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0',
      'log.dir': temporaryDirectory('fetch-buffers'),
      'fetch.max.bytes': 2 ** 26,
      'log.tail.cache.bytes': 0,
      'ssl.keystore.key': identity.key,
      'ssl.keystore.certificate.chain': identity.cert,
    }),
    logTo: () => undefined,
  })
  onTestFinished(() => broker.close({ handsOver: false }))
  const client = new Client({ bootstrap: `127.0.0.1:${broker.listeners[0]!.port}` })
  for (const topic of ['a', 'b']) {
    await client.admin().createTopics([{ name: topic, partitions: 1 }])
    const value = Buffer.alloc(VALUE_BYTES, topic)
    await client.producer().sendAll(Array.from({ length: RECORD_COUNT }, () => ({ topic, value })))
  }
  await client.close()
  const connect = async () => {
    const url = `${scheme}://127.0.0.1:${broker.listeners[usesTls ? 1 : 0]!.port}`
    const tls = usesTls ? { ca: authority.cert } : undefined
    const bounds = { timeoutMs: 30_000, messageBytesMax: 2 ** 26, sendHighWaterBytes: 2 ** 20 }
    const raw = new RawClient(await nodeEnv().network.connect(url, { ...bounds, tls }))
    onTestFinished(() => raw.connection.close('test finished'))
    await raw.call('ApiVersions', 0, {})
    return raw
  }
  const [takes, puts] = [vi.spyOn(BufferPool.prototype, 'take'), vi.spyOn(BufferPool.prototype, 'put')]
  const fast = await connect()
  const expected = { a: await read(fast, 'a'), b: await read(fast, 'b') }
  await expect.poll(() => puts.mock.calls.length, LONG).toBe(takes.mock.calls.length)
  return {
    broker,
    fast,
    expected,
    puts,
    leasedCount: () => takes.mock.calls.length - puts.mock.calls.length,
    /** Fetches topic `a` without reading the response. */
    async stall() {
      const slow = await connect()
      const sent = vi.spyOn(SocketConnection.prototype, 'whenSent').mockClear()
      slow.connection.pause()
      const reading = read(slow, 'a')
      reading.catch(() => undefined)
      await expect.poll(() => sent.mock.calls.length, LONG).toBe(1)
      return { slow, reading }
    },
  }
}

async function read(client: RawClient, name: string, options: FetchOptions = {}): Promise<Buffer> {
  const response = await client.call(
    'Fetch',
    12,
    fetchRequest({ name }, { partitionMaxBytes: 2 ** 25, ...options }),
  )
  return Buffer.concat([response.responses[0]!.partitions[0]!.records!].flat())
}

describe.each([
  ['tcp', false],
  ['tcp', true],
  ['ws', false],
  ['ws', true],
])('Pooled fetch buffers over %s, TLS %s', (scheme, usesTls) => {
  it('R9: are reused only after a slow or closing connection has sent them', async () => {
    const { broker, fast, expected, puts, leasedCount, stall } = await start(scheme, usesTls)
    expect(expected.a.length).toBeGreaterThan(RECORD_COUNT * VALUE_BYTES)
    expect(puts).toHaveBeenCalled()
    const overwrite = async () => expect((await read(fast, 'b')).equals(expected.b)).toBe(true)

    const first = await stall()
    await overwrite()
    first.slow.connection.resume()
    expect((await first.reading).equals(expected.a)).toBe(true)
    await expect.poll(leasedCount, LONG).toBe(0)

    const dropped = await stall()
    const droppedCount = leasedCount()
    expect(droppedCount).toBeGreaterThan(0)
    dropped.slow.connection.close('gone')
    await overwrite()
    await overwrite()
    await expect.poll(leasedCount, LONG).toBe(droppedCount)

    const last = await stall()
    await overwrite()
    const closing = broker.close({ handsOver: false })
    await fast.closed
    last.slow.connection.resume()
    expect((await last.reading).equals(expected.a)).toBe(true)
    await closing
  })
})

it('returns the buffers of an attempt that found fewer than minBytes', async () => {
  const { fast, expected, leasedCount } = await start('tcp', false)
  const records = await read(fast, 'a', { minBytes: 2 ** 25, maxWaitMs: 200 })
  expect(records.equals(expected.a)).toBe(true)
  await expect.poll(leasedCount, LONG).toBe(0)
})
