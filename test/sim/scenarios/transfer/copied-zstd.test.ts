/** A mirror or a restore copies a zstd frame whose window is smaller than its content. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { BackupClient } from '../../../../src/client/backup/backup-client.ts'
import { BrokerLink } from '../../../../src/client/cluster/broker-link.ts'
import { FEATURES, MILLRACE_VERSION } from '../../../../src/metadata/features.ts'
import { readBatchHeader } from '../../../../src/records/batch-header.ts'
import { CodecSet } from '../../../../src/records/compression/codec-set.ts'
import { decodeRecords } from '../../../../src/records/record-reader.ts'
import { fetchRequest, START_MS } from '../../../broker/support/batches.ts'
import { rawBatch, rawZstdFrame } from '../../../records/support/raw-batch.ts'
import { start as startMirrorWorld } from '../../support/mirror-steps.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const WINDOW_POSITION = 61 + 5
const [SMALL_WINDOW, FITTING_WINDOW] = [6 << 3, (6 << 3) + 5]
const VALUE = 'x'.repeat(100_000)
const decoders = new CodecSet({ canWrite: false })

// Loading takes real time, which must not be part of a simulation.
beforeAll(() => decoders.load('zstd'))

async function start(level) {
  const cluster = new SimCluster({ brokers: 1 })
  const host = cluster.host(1)
  host.features = new Map([[MILLRACE_VERSION, { min: 1, max: level }]])
  await cluster.begun()
  await cluster.createTopic('t', { assignments: [[1]] })
  const backups = new BackupClient(cluster.client('restore'))
  return {
    restore: ({ value = VALUE, window = SMALL_WINDOW } = {}) => {
      const codec = { id: 4, compress: (bytes) => rawZstdFrame(bytes, window) }
      const range = { topic: 't', partition: 0, startOffset: 0, endOffset: 1, logStartOffset: 0 }
      const batches = [rawBatch(START_MS, [{ value }], { codec })]
      return cluster.run(backups.restoreBatches({ ...range, batches }))
    },
    stored: async () => {
      const { responses } = await cluster.call(host, 'Fetch', 12, fetchRequest({ name: 't' }, { offset: 0 }))
      const { records } = responses[0].partitions[0]
      const values = [...decodeRecords(records, decoders)].map(({ value }) => Buffer.from(value).toString())
      return { window: records[WINDOW_POSITION], values }
    },
    finalize: async () => {
      host.features = FEATURES
      await cluster.restart(host, 'close')
      await cluster.untilWhole()
      const featureUpdates = [{ feature: MILLRACE_VERSION, maxVersionLevel: 7 }]
      expect((await cluster.call(host, 'UpdateFeatures', 2, { featureUpdates })).errorCode).toBe(0)
      await cluster.pass(1000)
    },
  }
}

it.each([
  [6, SMALL_WINDOW],
  [7, FITTING_WINDOW],
])('at level %i, stores the batch once with the window descriptor %i', async (level, window) => {
  const { restore, stored } = await start(level)
  await restore()
  await restore()
  await expect(restore({ value: 'y'.repeat(100_000) })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  expect(await stored()).toEqual({ window, values: [VALUE] })
})

it('recognizes a repeated batch that was stored before the upgrade was finalized', async () => {
  const { restore, stored, finalize } = await start(6)
  await restore()
  await finalize()
  await restore()
  expect(await stored()).toEqual({ window: SMALL_WINDOW, values: [VALUE] })
})

it('recognizes a corrected batch before it has seen that the upgrade is finalized', async () => {
  const { restore, stored } = await start(6)
  await restore({ window: FITTING_WINDOW })
  await restore()
  expect(await stored()).toEqual({ window: FITTING_WINDOW, values: [VALUE] })
})

it.each([
  ['this release', true, FITTING_WINDOW],
  ['an earlier release', false, SMALL_WINDOW],
])('a mirror process of %s continues after such a batch when it restarts', async (_, isNew, window) => {
  const world = await startMirrorWorld()
  const { east, west } = world
  const { request } = BrokerLink.prototype
  const spy = vi.spyOn(BrokerLink.prototype, 'request').mockImplementation(function (api, body, ...rest) {
    const isOld = api === 'MirrorBatches' && !isNew
    return request.call(this, api, isOld ? { ...body, ignoresWindows: false } : body, ...rest)
  })
  onTestFinished(() => spy.mockRestore())
  const codec = { id: 4, compress: (bytes) => rawZstdFrame(bytes, SMALL_WINDOW) }
  const batch = rawBatch(START_MS, [{ value: VALUE }], { codec })
  // The batch bypasses validation, as if the source were Kafka.
  east.leader('t').broker.view.partitions.lookup('t', 0).appendAsLeader(batch, readBatchHeader(batch))
  const first = world.follow()
  await world.pass(5000)
  await first.stop()
  await world.send(east, 't', ['next'])
  const second = world.follow()
  await world.pass(5000)
  expect(second.status.partitions).toMatchObject([{ lagRecords: 0, isStuck: false }])
  const { responses } = await west.call(west.host(1), 'Fetch', 12, fetchRequest({ name: 't' }, { offset: 0 }))
  const { records, highWatermark } = responses[0].partitions[0]
  expect([records[WINDOW_POSITION], highWatermark]).toEqual([window, 2])
})
