/** A mirror or a restore copies a zstd frame whose window is smaller than its content. */
import { beforeAll, expect, it } from 'vitest'
import { BackupClient } from '../../../../src/client/backup/backup-client.ts'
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

async function start() {
  const cluster = new SimCluster({ brokers: 1 })
  const host = cluster.host(1)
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
    /** Stores the batch with its small window, as a restore did before feature level 7. */
    storeUncorrected: () => {
      const codec = { id: 4, compress: (bytes) => rawZstdFrame(bytes, SMALL_WINDOW) }
      const batch = rawBatch(START_MS, [{ value: VALUE }], { codec })
      host.broker.view.partitions.lookup('t', 0).appendAsLeader(batch, readBatchHeader(batch))
      return cluster.pass(1000)
    },
  }
}

it('stores the batch once, with a window that fits', async () => {
  const { restore, stored } = await start()
  await restore()
  await restore()
  await expect(restore({ value: 'y'.repeat(100_000) })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  expect(await stored()).toEqual({ window: FITTING_WINDOW, values: [VALUE] })
})

it('recognizes a repeated batch that an earlier release stored uncorrected', async () => {
  const { restore, stored, storeUncorrected } = await start()
  await storeUncorrected()
  await restore()
  expect(await stored()).toEqual({ window: SMALL_WINDOW, values: [VALUE] })
})

it('a mirror process continues after such a batch when it restarts', async () => {
  const world = await startMirrorWorld()
  const { east, west } = world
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
  expect([records[WINDOW_POSITION], highWatermark]).toEqual([FITTING_WINDOW, 2])
})
