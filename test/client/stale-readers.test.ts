/** Readers that can no longer know that their state is right refuse to serve it. */
import { describe, expect, it } from 'vitest'
import { text } from '../../src/client.ts'
import { SimCluster } from '../sim/support/sim-cluster.ts'

describe('a table of a compacted topic', () => {
  async function start(retentionMs, settings = {}) {
    const cluster = await SimCluster.start({
      brokers: 1,
      settings: { 'log.cleaner.backoff.ms': '500', 'log.retention.check.interval.ms': '500', ...settings },
    })
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '1024',
      'min.cleanable.dirty.ratio': '0',
      'delete.retention.ms': String(retentionMs),
    }
    await cluster.createTopic('t', { partitions: 1, replicationFactor: 1, configs })
    const producer = cluster.client('writer').producer()
    const send = (key, value) => cluster.run(producer.send({ topic: 't', key, value }))
    const { network } = cluster.simulation
    await send('gone', '1')
    const app = cluster.client('app')
    const table = app.table({ topic: 't', value: text })
    await cluster.run(table.ready())
    const churn = async () => {
      for (let count = 0; count < 20; count++) {
        await send('filler', 'x'.repeat(600))
        await cluster.pass(1000)
      }
    }
    const cutOff = async (work) => {
      network.partition(
        ['app'],
        cluster.hosts.map(({ name }) => name),
      )
      await work()
      network.heal()
      await cluster.pass(60_000)
    }
    const missDeletion = () => cutOff(() => send('gone', null).then(churn))
    return { cluster, app, table, churn, cutOff, missDeletion }
  }

  it('fails after it was behind for longer than delete.retention.ms, and a new one loads', async () => {
    const { cluster, app, table, missDeletion } = await start(2000)
    await missDeletion()
    expect(() => table.get('gone')).toThrow('may have missed a deletion')
    const next = app.table({ topic: 't' })
    await cluster.run(next.ready())
    expect([next.has('gone'), next.has('filler')]).toEqual([false, true])
  })

  it('continues after a long idle time and a shorter outage', async () => {
    const { cluster, table, missDeletion } = await start(100_000)
    await cluster.pass(120_000)
    await missDeletion()
    expect([table.has('gone'), table.has('filler')]).toEqual([false, true])
  })

  it('continues after a short outage if it may not describe the configs', async () => {
    const { cluster, app, table, missDeletion } = await start(100_000, {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    })
    const acl = { principal: 'User:*', resourceType: 'TOPIC', resourceName: 't' }
    await cluster.run(app.admin().createAcls(['READ', 'WRITE'].map((operation) => ({ ...acl, operation }))))
    await expect(cluster.run(app.admin().describeConfigs([{ type: 'topic', name: 't' }]))).rejects.toThrow()
    await missDeletion()
    expect([table.has('gone'), table.has('filler')]).toEqual([false, true])
  })

  it('continues after a long outage in which nothing was removed, and while it follows', async () => {
    const { cluster, table, churn, cutOff } = await start(2000)
    await cutOff(() => cluster.pass(20_000))
    await churn()
    expect([table.get('gone'), table.size]).toEqual(['1', 2])
  })
})
