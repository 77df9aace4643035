/** Replication throttles during a reassignment, in virtual time. */
import { describe, expect, it } from 'vitest'
import { makeBatch, produceRequest } from '../../../broker/support/batches.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const BATCH_BYTES = 10_000
const BATCHES = 40

describe.each([
  ['leader', '0:1'],
  ['follower', '0:2,0:3'],
])('%s throttle', (side, listed) => {
  const RATE = `${side}.replication.throttled.rate`
  const REPLICAS = `${side}.replication.throttled.replicas`

  /** A partition on brokers 1 and 2 that is gaining a replica on broker 3. */
  async function startMove(rate, replicas = listed) {
    const cluster = await SimCluster.start({ seed: `throttle ${side}` })
    const call = (api, version, body) => cluster.call(cluster.host(1), api, version, body)
    const alter = async (resourceType, resourceName, name, value) => {
      const configs = [{ name, configOperation: value === null ? 1 : 0, value }]
      const { responses } = await call('IncrementalAlterConfigs', 1, {
        resources: [{ resourceType, resourceName, configs }],
        validateOnly: false,
      })
      expect(responses[0].errorMessage).toBeNull()
    }
    const produce = async (count) => {
      for (let index = 0; index < count; index++) {
        const batch = makeBatch({ values: ['x'.repeat(BATCH_BYTES)] })
        const { responses } = await call(
          'Produce',
          11,
          produceRequest({ name: 't' }, batch, { timeoutMs: 500 }),
        )
        expect(responses[0].partitionResponses[0].errorCode).toBe(0)
      }
    }
    await cluster.createTopic('t', { assignments: [[1, 2]] })
    await produce(BATCHES)
    await alter(4, '', RATE, String(rate))
    await alter(2, 't', REPLICAS, replicas)
    await call('AlterPartitionReassignments', 0, {
      timeoutMs: 5000,
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, replicas: [1, 2, 3] }] }],
    })
    const copied = () => cluster.host(3).broker.view.logs.get('t', 0).logEndOffset
    const expectInSyncAfter = async (ms) => {
      await cluster.pass(ms)
      expect(cluster.partition('t').isr).toHaveLength(3)
    }
    return { cluster, alter, produce, copied, expectInSyncAfter }
  }

  it('copies at the configured rate', async () => {
    const { cluster, copied, expectInSyncAfter } = await startMove(2 * BATCH_BYTES)
    await cluster.pass(10_000)
    expect(copied()).toBeGreaterThanOrEqual(18)
    expect(copied()).toBeLessThanOrEqual(26)
    await expectInSyncAfter(11_000)
  })

  it('R17: never delays in-sync replicas', async () => {
    const { cluster, produce, copied } = await startMove(0, '*')
    await produce(10)
    await cluster.pass(3000)
    expect(cluster.partition('t').isr).toEqual([1, 2])
    expect(copied()).toBe(0)
  })

  it('still applies after a restart', async () => {
    const { cluster, copied } = await startMove(0, '*')
    for (const id of [1, 2, 3]) await cluster.restart(cluster.host(id), 'close')
    await cluster.pass(3000)
    expect(copied()).toBe(0)
  })

  it.each([
    ['the rate is raised', [4, '', RATE, '10000000']],
    ['the rate is removed', [4, '', RATE, null]],
    ['only other replicas are listed', [2, 't', REPLICAS, '1:1,1:3,0:9']],
  ])('R17: resumes at once when %s', async (_when, change) => {
    const { cluster, alter, copied, expectInSyncAfter } = await startMove(1)
    await cluster.pass(2000)
    expect(copied()).toBeLessThan(5)
    await alter(...change)
    await expectInSyncAfter(2000)
  })
})
