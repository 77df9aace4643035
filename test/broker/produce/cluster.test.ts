/** Asynchronous validation in a simulated cluster: forwarding and failover keep the order of records. */
import { beforeAll, expect, it } from 'vitest'
import { loadCodec } from '../../../src/records/compression/codec-set.ts'
import { SimCluster } from '../../sim/support/sim-cluster.ts'
import { GatewayCluster } from '../../sim/support/gateway.ts'
import { fetchRequest, makeBatch, produceRequest, valuesOf } from '../support/batches.ts'

let lz4
beforeAll(async () => {
  lz4 = await loadCodec('lz4')
})

it('keeps the order of pipelined requests that another broker forwards', async () => {
  const cluster = await GatewayCluster.start()
  await cluster.createTopic('t', { assignments: [[1, 2, 3]] })
  const client = await cluster.webSocket(cluster.host(2))
  const large = makeBatch({ values: ['x'.repeat(1_200_000)], codec: lz4 })
  const calls = [large, makeBatch(), large, makeBatch()].map((batch) =>
    client.call('Produce', 9, produceRequest({ name: 't' }, batch)),
  )
  const results = await cluster.run(Promise.all(calls))
  expect(results.map(({ responses }) => responses[0].partitionResponses[0].baseOffset)).toEqual([0, 1, 2, 3])
})

it.each(['crash', 'close'])(
  'stores recompressed records once and in order through a leader %s',
  async (how) => {
    const cluster = await SimCluster.start()
    await cluster.createTopic('t', {
      assignments: [[1, 2, 3]],
      configs: { 'compression.type': 'uncompressed' },
    })
    const producer = cluster.client('producer').producer({ compression: 'lz4' })
    const values = Array.from({ length: 60 }, (_, index) => `${index} `.repeat(50))
    const sent = []
    for (const value of values) {
      sent.push(producer.send({ topic: 't', value }))
      await cluster.pass(1)
      if (sent.length === 30) await cluster.restart(cluster.host(1), how)
    }
    await cluster.run(Promise.all(sent))
    const reader = await cluster.rawClient(cluster.leader('t'))
    const { responses } = await cluster.run(reader.call('Fetch', 12, fetchRequest({ name: 't' })))
    expect(valuesOf(responses[0].partitions[0].records).map(({ value }) => value)).toEqual(values)
  },
)
