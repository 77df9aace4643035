/** How long a deleted topic stays in the bucket without any setting. */
import { expect, it } from 'vitest'
import { flagsOf, loadBrokerConfig } from '../../../../../src/broker/config/broker-config.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'

const ENABLED = { 'remote.log.storage.system.enable': 'true' }

it('a deleted topic can be restored ten intervals later', async () => {
  const settings = {
    ...ENABLED,
    'remote.log.storage.url': 's3://bucket/cluster',
    'default.replication.factor': 1,
    'min.insync.replicas': 1,
  }
  const cluster = new SimCluster({ seed: 'default retention', brokers: 1, settings })
  await cluster.begun()
  const client = cluster.client('operator')
  const admin = client.admin()
  await cluster.createTopic('t', { configs: { 'remote.storage.enable': 'true' } })
  await cluster.run(client.producer().send({ topic: 't', value: 'v' }))
  await cluster.run(admin.createRestorePoint())
  await cluster.run(admin.deleteTopics(['t']))
  await cluster.pass(600_000)
  const { topics } = await cluster.run(admin.restoreFromBucket({ topics: ['t'] }))
  expect(topics[0].partitions[0].endOffset).toBe(1)
})

it.each([
  [{}, 0],
  [{ 'remote.log.restore.point.retention.ms': '5000' }, 5000],
])('a bucket on the disk of the broker keeps only the points that %j asks for', (given, expected) => {
  const flags = flagsOf({ ...ENABLED, ...given })
  expect(loadBrokerConfig({ flags }).restorePointRetentionMs).toBe(expected)
})
