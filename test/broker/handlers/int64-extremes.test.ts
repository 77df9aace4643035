/** Offsets and timestamps beyond 2^53, with the results of Apache Kafka 4.3.0. */
import { expect, it } from 'vitest'
import { encodeRequest } from '../../../src/protocol/frame.ts'
import { fetchRequest, makeBatch, produceRequest } from '../support/batches.ts'
import { nameOf, SimBroker } from '../support/sim-broker.ts'

const topicsWith = (fields) => [{ name: 't', partitions: [{ partitionIndex: 0, ...fields }] }]

it.each([
  [2 ** 63, '7fffffffffffffff'],
  [2 ** 53, '0020000000000000'],
  [-(2 ** 63), '8000000000000000'],
])('responds to %d (0x%s)', async (value, hex) => {
  const host = await SimBroker.start()
  await host.createTopic('t')
  await host.call('Produce', 9, produceRequest({ name: 't' }, makeBatch()))
  const fetch = fetchRequest({ name: 't' }, { offset: value })
  expect(Buffer.concat(encodeRequest('Fetch', 12, 1, null, fetch)).toString('hex')).toContain(hex)

  const fetched = await host.call('Fetch', 12, fetch)
  expect(nameOf(fetched.responses[0].partitions[0].errorCode)).toBe('OFFSET_OUT_OF_RANGE')
  const listed = await host.call('ListOffsets', 7, {
    replicaId: -1,
    topics: topicsWith({ timestamp: value }),
  })
  const { errorCode, offset } = listed.topics[0].partitions[0]
  expect([nameOf(errorCode), offset]).toEqual([value < 0 ? 'UNSUPPORTED_VERSION' : 'NONE', -1])
  const deleted = await host.call('DeleteRecords', 2, {
    timeoutMs: 1000,
    topics: topicsWith({ offset: value }),
  })
  expect(nameOf(deleted.topics[0].partitions[0].errorCode)).toBe('OFFSET_OUT_OF_RANGE')
  const producer = { transactionalId: null, transactionTimeoutMs: 1, producerId: value, producerEpoch: 0 }
  expect((await host.call('InitProducerId', 4, producer)).errorCode).toBe(0)
})
