/** Records that were deleted on request (KIP-107) are gone for good: whoever leads next does not bring them back (docs/development/faults.md R12). */
import { expect, it } from 'vitest'
import { readAll } from '../../support/cluster-clients.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const PLACE = { topic: 'orders', partition: 0 }
const BEFORE = 5

it('R12, RP-11: a deletion is not acknowledged until every replica that may lead next has applied it', async () => {
  const cluster = await SimCluster.start({ seed: 'deleted', brokers: 5 })
  await cluster.createTopic(PLACE.topic, { assignments: [[1, 2, 3]] })
  const client = cluster.client('administrator')
  const producer = client.producer()
  for (let count = 0; count < 2 * BEFORE; count++) await cluster.run(producer.send({ ...PLACE, value: 'x' }))
  // One of the two stays eligible: with a single replica in sync nothing is committed that it lacks.
  cluster.simulation.network.partition(['b2', 'b3'], ['b1', 'b4', 'b5'])
  await cluster.run(() => cluster.partition(PLACE.topic).isr.join() === '1')
  expect(cluster.partition(PLACE.topic).eligibleLeaderReplicas).toHaveLength(1)

  const deletions = [{ ...PLACE, before: BEFORE }]
  const removed = client.admin().deleteRecords(deletions, { timeoutMs: 2000 })
  await expect(cluster.run(removed)).rejects.toMatchObject({ code: 'REQUEST_TIMED_OUT' })

  cluster.kill(cluster.host(1), 'crash')
  cluster.simulation.network.heal()
  await cluster.run(() => cluster.leader(PLACE.topic) !== null && cluster.leader(PLACE.topic)!.id !== 1)
  await cluster.run(() => cluster.partition(PLACE.topic).isr.length === 2)
  await cluster.run(cluster.client('another').admin().deleteRecords(deletions))
  const [left] = await cluster.run(readAll(cluster, [PLACE]))
  expect(left!.records[0]!.offset).toBe(BEFORE)
})
