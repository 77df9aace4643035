/** A replica that is away while the others remove a tombstone (docs/development/faults.md ST-17). */
import { expect, it } from 'vitest'
import { BackupClient } from '../../../../src/client/backup/backup-client.ts'
import { filterBatch } from '../../../../src/records/batch-filter.ts'
import { CodecSet } from '../../../../src/records/compression/codec-set.ts'
import { namesIn } from '../../generator/damage-policy.ts'
import { numbered } from '../../support/records.ts'
import { DIRECTORY, SimCluster } from '../../support/sim-cluster.ts'

const CONFIGS = {
  'cleanup.policy': 'compact',
  'segment.bytes': '1024',
  'min.cleanable.dirty.ratio': '0',
  'delete.retention.ms': '500',
}
const SETTINGS = {
  'log.cleaner.backoff.ms': '100',
  'log.tail.cache.bytes': '0',
  'replica.fetch.max.bytes': '200',
}

async function start(seed: string) {
  const cluster = await SimCluster.start({ seed, settings: SETTINGS })
  await cluster.createTopic('table', { assignments: [[1, 2, 3]], configs: CONFIGS })
  const client = cluster.client('writer')
  const producer = client.producer()
  const write = (entries: Record<string, string | null>) =>
    cluster.run(
      producer.sendAll(Object.entries(entries).map(([key, value]) => ({ topic: 'table', key, value }))),
    )
  const churn = async (count = 30) => {
    for (let index = 0; index < count; index++) {
      await write({ churn: 'x'.repeat(300) })
      await cluster.pass(100)
    }
  }
  const lead = async () => {
    await cluster.untilWhole()
    await cluster.run(client.admin().electLeaders([{ topic: 'table', partition: 0 }]))
    await cluster.run(() => cluster.partition('table').leader === 1)
  }
  const keys = async () => {
    const held = new Set<string>()
    const read = async () => {
      for await (const { key, value } of client.consumer({
        topics: ['table'],
        from: 'beginning',
        untilEnd: true,
      }))
        held[value === null ? 'delete' : 'add'](Buffer.from(key).toString())
    }
    await cluster.run(read())
    return [...held].sort()
  }
  const holds = (id: number, text: string, suffix = '.log') =>
    namesIn(cluster.host(id), 'table-0').some(
      (name) =>
        name.endsWith(suffix) &&
        Buffer.from(cluster.host(id).node.disk.contents(`${DIRECTORY}/table-0/${name}`)).includes(text),
    )
  const refetchCount = () =>
    cluster.said.filter(({ fields }) => fields['event'] === 'replication.tombstone_missed').length
  await write({ revoked: 'granted' })
  for (const key of ['a', 'b', 'c']) await write({ [key]: 'x'.repeat(300) })
  return { cluster, client, write, churn, lead, keys, holds, refetchCount }
}

it.each([
  ['alone in its batch', {}],
  ['beside a record that stays', { stays: 'x' }],
])(
  'ST-17: a replica that missed a tombstone %s refetches once, and keeps its old records aside',
  async (name, others) => {
    const { cluster, write, churn, lead, keys, holds, refetchCount } = await start(name)
    await cluster.run(cluster.end(cluster.host(1), 'close'))
    await write({ revoked: null, ...others })
    await churn()
    expect(holds(2, 'revoked')).toBe(false)
    await cluster.run(cluster.revive(cluster.host(1)))
    await lead()
    expect(await keys()).toEqual(['a', 'b', 'c', 'churn', ...Object.keys(others)])
    expect(refetchCount()).toBe(1)
    expect(holds(1, 'granted', '.set-aside')).toBe(true)
  },
)

it('ST-17: a replica that has fetched every removed tombstone does not refetch', async () => {
  const { cluster, write, churn, lead, holds, refetchCount } = await start('nothing missed')
  await write({ revoked: null })
  await churn()
  // A follower, so that the leader epoch stays and one run of removed batches spans its log end offset.
  await cluster.run(cluster.end(cluster.host(3), 'close'))
  await churn()
  expect(holds(1, 'revoked')).toBe(false)
  await cluster.run(cluster.revive(cluster.host(3)))
  await lead()
  expect(refetchCount()).toBe(0)
})

it('ST-17: a leader keeps a tombstone for a follower that is copying its log', async () => {
  const { cluster, write, churn, lead, keys, holds, refetchCount } = await start('interrupted copy')
  const more = numbered('more', 10)
  for (const key of more) await write({ [key]: 'x'.repeat(300) })
  const host = cluster.host(1)
  await cluster.run(cluster.end(host, 'close'))
  cluster.wipe(host)
  void cluster.revive(host)
  const { leaderState } = cluster.leader('table').broker.view.partitions.lookup('table', 0)
  const position = leaderState.position(1)
  await cluster.run(() => position.durableEndOffset === 0 && position.endOffset > 0)
  host.node.pause()
  await write({ revoked: null })
  await churn()
  expect(holds(2, 'revoked')).toBe(true)
  host.node.resume()
  await lead()
  expect(await keys()).toEqual(['a', 'b', 'c', 'churn', ...more])
  expect(refetchCount()).toBe(0)
  await churn()
  expect([1, 2, 3].filter((id) => holds(id, 'revoked'))).toEqual([])
})

it('ST-17: a follower that is in sync does not refetch for a restored batch that lost a tombstone elsewhere', async () => {
  const { cluster, client, keys, refetchCount } = await start('restored')
  const backups = new BackupClient(client)
  const record = { offset: 4, timestamp: 1, key: Buffer.from('d'), value: Buffer.from('x'), headers: [] }
  const [batch] = await cluster.run(backups.buildBatches([record], 'none'))
  const marked = filterBatch(
    batch,
    new CodecSet(),
    () => true,
    null,
    () => true,
  ).batch
  const range = { topic: 'table', partition: 0, startOffset: 4, endOffset: 5, logStartOffset: 0 }
  await cluster.run(backups.restoreBatches({ ...range, batches: [marked] }))
  expect(await keys()).toContain('d')
  expect(refetchCount()).toBe(0)
})
