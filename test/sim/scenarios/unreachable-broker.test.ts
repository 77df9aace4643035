/** Listings and backups while a broker sends heartbeats, but no client or broker can connect to it. */
import { expect, it } from 'vitest'
import { backUp } from '../../../src/transfer/backup/back-up.ts'
import { BackupReader } from '../../../src/transfer/backup/backup-reader.ts'
import { memoryDirectory } from '../support/copy-world.ts'
import { NEVER } from '../support/mirror-steps.ts'
import { numbered, sendEach } from '../support/records.ts'
import { SESSION_MS, SimCluster } from '../support/sim-cluster.ts'

const SETTINGS = { 'offsets.topic.num.partitions': '3', 'transaction.state.log.num.partitions': '3' }
const IDS = numbered('id', 9)
const CALL = { timeoutMs: 15_000 }

async function start(ids) {
  const cluster = await SimCluster.start({ seed: 'unreachable broker', settings: SETTINGS })
  await cluster.createTopic('t', { partitions: 3 })
  await sendEach(cluster, 't', ['a'])
  const client = cluster.client('operator')
  const admin = client.admin()
  for (const id of ids) {
    await cluster.run(admin.alterGroupOffsets(id, [{ topic: 't', partition: 0, offset: 1 }]))
    const transaction = await cluster.run(client.producer({ transactionalId: id }).beginTransaction())
    await cluster.run(transaction.abort())
  }
  const victim = cluster.hosts.find((host) => host !== cluster.controller)
  const block = (names) => {
    for (const name of names.filter((each) => each !== victim.name)) {
      cluster.simulation.network.reset(name, victim.name)
      cluster.simulation.network.dropInbound(name, victim.name)
    }
  }
  return { cluster, client, admin, victim, block }
}

it.each([
  ['with groups and transactions', IDS],
  ['before their topics exist', []],
])('S3: listings and a backup are complete after the takeover, %s', async (_name, ids) => {
  const { cluster, client, admin, victim, block } = await start(ids)
  block(['b1', 'b2', 'b3', 'operator'])
  await cluster.pass(6 * SESSION_MS)
  expect(cluster.image.brokers.get(victim.id).isFenced).toBe(false)

  expect((await cluster.run(admin.listGroups(CALL))).map(({ groupId }) => groupId)).toEqual(ids)
  const transactions = await cluster.run(admin.listTransactions(CALL))
  expect(transactions.map(({ transactionalId }) => transactionalId)).toEqual(ids)
  const notes = []
  const reporter = { note: async (text) => void notes.push(text), progress: () => ({ advance() {} }) }
  const directory = memoryDirectory()
  await cluster.run(backUp(reporter, client, directory, { groups: true }, NEVER))
  const { manifest } = await BackupReader.open(directory)
  expect(manifest.groups.map(({ groupId }) => groupId)).toEqual(ids)
  expect(notes).toEqual([])
})

it('listings fail rather than omit a coordinator that only the client cannot reach', async () => {
  const { cluster, admin, victim, block } = await start(IDS)
  block(['operator'])
  const failures = [{ item: `broker ${victim.id}` }]
  await expect(cluster.run(admin.listGroups(CALL))).rejects.toMatchObject({ failures })
  await expect(cluster.run(admin.listTransactions(CALL))).rejects.toMatchObject({ retriable: true })
})
