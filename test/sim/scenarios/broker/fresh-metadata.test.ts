/**
 * What a client is told after a broker died. Its requests of one connection are answered in order, so it hears who leads now
 * right after the answer that had to wait for the change.
 */
import { expect, it } from 'vitest'
import { makeBatch, produceRequest } from '../../../broker/support/batches.ts'
import type { RawClient } from '../../../support/raw-client.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

it('S3: a client that waited for a dead broker is not sent back to that broker', async () => {
  const cluster = await SimCluster.start({
    seed: 'asked while it waited',
    settings: { 'replica.lag.time.max.ms': '5000' },
  })
  const [dead, ...others] = cluster.hosts
  // Each of the others leads one partition, and waits for the dead one there.
  await cluster.createTopic('events', {
    assignments: [
      [1, 2, 3],
      [2, 3, 1],
      [3, 1, 2],
    ],
  })
  const clients: RawClient[] = []
  for (const host of others) clients.push(await cluster.rawClient(host))
  await cluster.run(cluster.end(dead!, 'crash'))

  const answers = clients.map(async (client, index) => {
    const produced = client.call(
      'Produce',
      9,
      produceRequest({ name: 'events', partition: index + 1 }, makeBatch()),
    )
    const described = client.call('Metadata', 9, { topics: [{ name: 'events' }] })
    const { responses } = await produced
    const { brokers, topics } = await described
    return {
      errorCode: responses[0]!.partitionResponses[0]!.errorCode,
      brokers: brokers.map(({ nodeId }) => nodeId),
      leaders: topics[0]!.partitions.map(({ leaderId }) => leaderId),
    }
  })

  for (const { errorCode, brokers, leaders } of await cluster.run(Promise.all(answers))) {
    expect([errorCode, brokers]).toEqual([0, [2, 3]])
    expect([2, 3]).toContain(leaders[0])
  }
})
