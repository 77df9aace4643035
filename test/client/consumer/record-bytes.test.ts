import { expect, it } from 'vitest'
import { loadCodec } from '../../../src/records/compression/codec-set.ts'
import { buildEndTransactionMarker } from '../../../src/records/control-batch.ts'
import { startBroker } from '../../../src/testing.ts'
import { ScriptedBroker } from '../scripted-broker.ts'
import { logRules, ScriptedLog } from '../scripted-log.ts'
import { text } from '../../../src/client/serde.ts'

it.each(['none', 'lz4'])('returns Buffers on Node, whose slice() still copies (%s)', async (compression) => {
  await using broker = await startBroker({ listens: false })
  await using client = broker.client()
  await client.producer({ compression }).send({ topic: 't', key: 'k', value: 'grüße', headers: { h: 'v' } })
  const { value: record } = await client
    .consumer({ topics: ['t'], from: 'beginning' })
    .records()
    .next()
  expect([record.key, record.value, record.headers[0].value].map(String)).toEqual(['k', 'grüße', 'v'])
  expect(Buffer.isBuffer(record.value)).toBe(true)
  expect(record.value).toBeInstanceOf(Uint8Array)
  expect(record.value).toEqual(Buffer.from('grüße'))
  expect(record.value.slice().fill(0).buffer.byteLength).toBe(7)
  expect(record.value.subarray(1, -1).slice(1).fill(0).buffer.byteLength).toBe(4)
  expect(record.value.toString()).toBe('grüße')
})

it.each([
  [
    'a control batch',
    (log) =>
      log.appendBatch(
        buildEndTransactionMarker({
          producerId: 1,
          producerEpoch: 0,
          verdict: 'commit',
          coordinatorEpoch: 0,
          timestampMs: 0,
        }),
      ),
  ],
  [
    'an aborted batch',
    (log) => {
      log.aborted = [{ producerId: 1, firstOffset: 0 }]
      return log.append(['x'], { producerId: 1, producerEpoch: 0, baseSequence: 0, isTransactional: true })
    },
  ],
  [
    'an empty batch',
    (log) => {
      const header = log.append(['x']).batches[0].slice(0, 61)
      new DataView(header.buffer).setInt32(8, 49) // batch length
      new DataView(header.buffer).setInt32(57, 0) // record count
      log.batches = [header]
      return log
    },
  ],
])('loads the codec of a batch that follows %s', async (_name, begin) => {
  const value = 'a'.repeat(200)
  const log = begin(new ScriptedLog()).append([value], { codec: await loadCodec('lz4') })
  const broker = new ScriptedBroker(logRules([log], () => undefined))
  await broker.listen()
  const consumer = broker
    .client()
    .consumer({ topics: ['t'], from: 0, value: text, checksCrc: false, isolation: 'read_committed' })
  expect((await broker.settled(consumer.records().next())).value).toMatchObject({ offset: 1, value })
})
