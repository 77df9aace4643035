/** Connection limits, request memory and the worker thread, on real sockets. */
import { connect } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, expect, it } from 'vitest'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { NodeWorker } from '../../../src/env/node/node-worker.ts'
import { startBrokerOn } from '../../../src/node/start-broker.ts'
import { loadCodec } from '../../../src/records/compression/codec-set.ts'
import { rawBatch } from '../../records/support/raw-batch.ts'
import { RawClient } from '../../support/raw-client.ts'
import { produceRequest } from '../support/batches.ts'

const MIB = 2 ** 20
const { network } = nodeEnv()
let broker
let lines
afterEach(() => broker.kill())

async function start(settings = {}, recordsWorker = undefined) {
  lines = []
  const entries = Object.entries({ listeners: 'any://127.0.0.1:0', ...settings })
  const flags = new Map(entries.map(([flag, value]) => [flag, { value, flag }]))
  const options = { flags, ephemeral: true, logTo: (line) => lines.push(line) }
  broker = await startBrokerOn(options, false, (env) => ({ ...env, recordsWorker }))
  const admin = await open()
  await admin.call('Metadata', 4, { topics: [{ name: 't' }] })
  return admin
}

async function open(scheme = 'tcp') {
  const options = { timeoutMs: 60_000, messageBytesMax: MIB, sendHighWaterBytes: MIB }
  return new RawClient(await network.connect(`${scheme}://127.0.0.1:${broker.listeners[0].port}`, options))
}

const canConnect = () =>
  open()
    .then((client) => client.call('ApiVersions', 0, {}))
    .then(
      () => true,
      () => false,
    )
const queuedBytes = () => Number(/^millrace_request_bytes (\d+)$/m.exec(broker.metrics())[1])

async function configure(admin, settings) {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value, configOperation: 0 }))
  const { responses } = await admin.call('IncrementalAlterConfigs', 1, {
    resources: [{ resourceType: 4, resourceName: '', configs }],
    validateOnly: false,
  })
  expect(responses[0].errorCode).toBe(0)
}

async function produce(client, batch) {
  const { responses } = await client.call(
    'Produce',
    9,
    produceRequest({ name: 't' }, batch, { timeoutMs: 600_000 }),
  )
  return responses[0].partitionResponses[0]
}

it.each(['max.connections', 'max.connections.per.ip'])('raises and lowers %s at run time', async (name) => {
  const admin = await start({ [name]: '1' })
  expect(await canConnect()).toBe(false)
  await configure(admin, { [name]: '100' })
  expect(await canConnect()).toBe(true)
  await configure(admin, { [name]: '3' })
  expect([await canConnect(), await canConnect()]).toEqual([true, false])
})

it('prefers an override to max.connections.per.ip', async () => {
  const admin = await start({ 'connection.handshake.timeout.ms': '600000' })
  await configure(admin, { 'max.connections.per.ip': '0', 'max.connections.per.ip.overrides': '127.0.0.1:2' })
  expect([await canConnect(), await canConnect()]).toEqual([true, false])
  // A socket that sends nothing is rejected too.
  await new Promise((resolve) =>
    connect(broker.listeners[0].port, '127.0.0.1').on('error', resolve).on('close', resolve),
  )
})

it.each(['tcp', 'ws'])(
  'stops reading %s producers at queued.max.request.bytes, and loses nothing',
  async (scheme) => {
    let unblock
    const result = new Promise((resolve) => (unblock = resolve))
    const admin = await start({ 'queued.max.request.bytes': String(2 * MIB) }, { run: () => result })
    const batch = rawBatch(0, [{ value: Buffer.alloc(MIB / 2) }], { attributes: 1 })
    const clients = await Promise.all(Array.from({ length: 40 }, () => open(scheme)))
    const calls = clients.map((client) => produce(client, batch))

    while (queuedBytes() < 2 * MIB) await nextTurn()
    for (let turn = 0; turn < 50; turn++) await admin.call('ApiVersions', 0, {})
    const peak = queuedBytes()
    unblock({ kind: 'valid', maxTimestamp: 0, uncompressedBytes: 0, recompressed: null })

    expect((await Promise.all(calls)).filter(({ errorCode }) => errorCode === 0)).toHaveLength(40)
    expect(peak).toBeLessThan(3 * MIB)
  },
)

it.each([
  ['on the worker thread', 'records-worker.js', 0],
  ['on the event loop if the worker thread cannot start', 'missing.js', 1],
])('validates large batches %s', async (_where, file, warningCount) => {
  const client = await start(
    {},
    new NodeWorker(() => new URL(`../../../dist/src/node/${file}`, import.meta.url)),
  )
  const codec = await loadCodec('zstd')
  const large = { value: Buffer.alloc(2 * MIB) }
  const batches = [[large], [large, { offsetDelta: 7 }], [{}]].map((records) =>
    rawBatch(0, records, { codec }),
  )
  expect(await Promise.all(batches.map((batch) => produce(client, batch)))).toMatchObject([
    { baseOffset: 0 },
    { baseOffset: -1, recordErrors: [{ batchIndex: 1 }] },
    { baseOffset: 1 },
  ])
  expect(lines.filter((line) => line.includes('broker.records_worker_failed'))).toHaveLength(warningCount)
})
