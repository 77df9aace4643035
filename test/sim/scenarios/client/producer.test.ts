/**
 * The project's own producer against real brokers, where what a broker does not know or does not say decides: a played
 * broker (test/client/) would do what its author believes that brokers do.
 */
import { describe, expect, it } from 'vitest'
import { HEDGE_PATIENCE_MS } from '../../../../src/client/client-options.ts'
import { seedFromEnv } from '../../../support/seed.ts'
import { readAll } from '../../support/cluster-clients.ts'
import { SimCluster, type Host } from '../../support/sim-cluster.ts'

const SEED = seedFromEnv('producer')
const APP = 'app'
const TOPIC = 'orders'

describe('An idempotent producer', () => {
  it('TX-1: keeps the order when the first batch to a partition is rejected and the second would be accepted', async () => {
    const cluster = await SimCluster.start({ seed: `${SEED} first batches` })
    await cluster.createTopic(TOPIC, { assignments: [[1, 2], [1, 3]] }) // prettier-ignore
    const [leader, follower] = cluster.hosts as [Host, Host]
    const producer = cluster.client(APP, { requestTimeoutMs: 60_000 }).producer({ lingerMs: 1 })
    await cluster.run(producer.send({ topic: TOPIC, partition: 1, value: 'connects' }))
    await cluster.run(cluster.end(follower, 'crash'))
    await cluster.run(() => cluster.partition(TOPIC).isr.length === 1)

    cluster.simulation.network.cut(leader.name, APP) // The refusal is on its way for long.
    const first = producer.send({ topic: TOPIC, partition: 0, value: 'first' })
    await cluster.pass(100)
    await cluster.run(cluster.revive(follower))
    await cluster.untilWhole()
    const second = producer.send({ topic: TOPIC, partition: 0, value: 'second' })
    await cluster.pass(100)
    cluster.simulation.network.heal()
    const deliveries = await cluster.run(Promise.all([first, second]))

    expect(deliveries.map(({ offset }) => offset)).toEqual([0, 1])
    const [log] = await cluster.run(readAll(cluster, [{ topic: TOPIC, partition: 0 }]))
    expect(log!.records.map(({ content }) => content)).toEqual(['first', 'second'])
  })
})

describe('Records without a key', () => {
  /** What an acknowledgement takes when nothing is wrong, at most. */
  const USUAL_MS = 200
  const SEND_EVERY_MS = 50

  it.each(['silence', 'a crash'] as const)(
    'NW-1: move to responsive brokers after %s of one broker, and return when it responds again',
    async (fault) => {
      // The broker is not replaced while the test runs: what waits for it waits long.
      const settings = { 'broker.session.timeout.ms': '300000' }
      const cluster = await SimCluster.start({ seed: `${SEED} ${fault}`, settings })
      const assignments = [1, 2, 3, 1, 2, 3].map((id) => [id])
      await cluster.createTopic(TOPIC, { assignments, configs: { 'min.insync.replicas': '1' } })
      const producer = cluster.client(APP, { requestTimeoutMs: 10_000 }).producer()
      /** Sends a record now and then, and returns by partition how many were acknowledged in the usual time. */
      const send = async (durationMs: number) => {
        const partitions: number[] = []
        let count = 0
        for (let passedMs = 0; passedMs < durationMs; passedMs += SEND_EVERY_MS, count++) {
          const dueMs = cluster.simulation.nowMs + USUAL_MS
          void producer.send({ topic: TOPIC, value: `${passedMs}` }).then(({ partition }) => {
            if (cluster.simulation.nowMs <= dueMs) partitions.push(partition)
          })
          await cluster.pass(SEND_EVERY_MS)
        }
        await cluster.pass(USUAL_MS)
        return { partitions: new Set(partitions), lateCount: count - partitions.length }
      }
      const host = cluster.controller === cluster.host(3) ? cluster.host(2) : cluster.host(3)
      expect(await send(2_000)).toMatchObject({ lateCount: 0 })

      if (fault === 'silence') cluster.simulation.network.partition([host.name], [APP])
      else await cluster.run(cluster.end(host, 'crash'))
      await send(2 * HEDGE_PATIENCE_MS)
      const { lateCount, partitions } = await send(30_000)
      if (fault === 'silence') cluster.simulation.network.heal()
      else await cluster.run(cluster.revive(host))
      await cluster.untilWhole()
      await send(5_000)
      const afterwards = await send(5_000)

      expect(lateCount).toBe(0)
      expect(partitions.size).toBe(4)
      expect(afterwards.lateCount).toBe(0)
      expect(afterwards.partitions.size).toBe(6)
      await cluster.run(producer.close())
    },
  )
})
