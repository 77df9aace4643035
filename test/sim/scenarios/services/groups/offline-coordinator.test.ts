/** Listings, backups and mirrors while a partition of a coordinators' topic has no leader. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { Coordinators } from '../../../../../src/broker/coordinator/coordinators.ts'
import { BackupClient } from '../../../../../src/client/backup/backup-client.ts'
import { findActiveGroups, readPositions } from '../../../../../src/mirror/positions.ts'
import { backUp } from '../../../../../src/transfer/backup/back-up.ts'
import { BackupReader } from '../../../../../src/transfer/backup/backup-reader.ts'
import { memoryDirectory } from '../../../support/copy-world.ts'
import { NEVER } from '../../../support/mirror-steps.ts'
import { numbered, sendEach } from '../../../support/records.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'

const IDS = numbered('id', 9)
const SETTINGS = {
  'offsets.topic.num.partitions': '3',
  'offsets.topic.replication.factor': '1',
  'transaction.state.log.num.partitions': '3',
  'transaction.state.log.replication.factor': '1',
  'transaction.state.log.min.isr': '1',
}

/** Broker 3 is down, with a third of the groups and transactional IDs. */
async function start(hasTransactions = false) {
  const cluster = await SimCluster.start({ seed: 'offline coordinator', settings: SETTINGS })
  await cluster.createTopic('t', { assignments: [[1, 2]] })
  await sendEach(cluster, 't', ['a'])
  const client = cluster.client('operator')
  const admin = client.admin()
  for (const id of IDS) {
    await cluster.run(admin.alterGroupOffsets(id, [{ topic: 't', partition: 0, offset: 1 }]))
    if (!hasTransactions) continue
    const transaction = await cluster.run(client.producer({ transactionalId: id }).beginTransaction())
    await cluster.run(transaction.abort())
  }
  const gapIn = (topic) => ({
    topic,
    partitions: [0, 1, 2].filter((index) => cluster.partition(topic, index).leader === null),
    message: expect.stringContaining(topic),
  })
  const save = async (options) => {
    const notes = []
    const reporter = { note: async (text) => void notes.push(text), progress: () => ({ advance() {} }) }
    const directory = memoryDirectory()
    await backUp(reporter, client, directory, { groups: true, ...options }, NEVER)
    return { notes, manifest: (await BackupReader.open(directory)).manifest }
  }
  await cluster.run(cluster.end(cluster.host(3), 'close'))
  await cluster.pass(1000)
  return { cluster, client, admin, gapIn, save }
}

it.each([true, false])(
  'listings report their missing partitions (brokers report their coverage: %s)',
  async (isReported) => {
    if (!isReported) {
      const spy = vi.spyOn(Coordinators.prototype, 'coverage', 'get').mockReturnValue({})
      onTestFinished(() => spy.mockRestore())
    }
    const { cluster, admin, gapIn } = await start(true)
    const gaps = []
    const options = { onIncomplete: (gap) => gaps.push(gap) }
    const list = async () => [
      (await cluster.run(admin.listGroups(options))).length,
      (await cluster.run(admin.describeQueues(null, options))).length,
      (await cluster.run(admin.listTransactions(options))).length,
    ]
    expect(await list()).toEqual([6, 0, 6])
    expect(gaps.splice(0)).toEqual(
      ['__consumer_offsets', '__consumer_offsets', '__transaction_state'].map(gapIn),
    )
    for (const call of [
      () => admin.listGroups(),
      () => admin.describeQueues(null),
      () => admin.listTransactions(),
    ])
      await expect(cluster.run(call())).rejects.toMatchObject({
        code: 'COORDINATOR_NOT_AVAILABLE',
        retriable: true,
        message: expect.stringMatching(/^Cannot list \w+: partition.* no leader/),
      })

    await cluster.run(cluster.revive(cluster.host(3)))
    await cluster.untilWhole()
    await cluster.pass(1000)
    expect([await list(), gaps]).toEqual([[9, 0, 9], []])
  },
)

it('a backup fails unless it may be partial or needs no groups, and waits for a leader that returns', async () => {
  const { cluster, save } = await start()
  await expect(cluster.run(save({}), 60_000)).rejects.toThrow(/__consumer_offsets has no leader/)
  const partial = await cluster.run(save({ allowPartial: true }))
  expect(partial.manifest.groups).toHaveLength(6)
  expect([partial.notes, partial.manifest.omissions]).toEqual(
    Array(2).fill([expect.stringContaining('__consumer_offsets has no leader')]),
  )
  expect((await cluster.run(save({ groups: false }))).notes).toEqual([])

  const saving = save({})
  await cluster.pass(5000)
  await cluster.run(cluster.revive(cluster.host(3)))
  const { notes, manifest } = await cluster.run(saving)
  expect([notes, manifest.groups.length, manifest.omissions]).toEqual([[], 9, undefined])
})

it('a backup starts over if the state of a queue was unavailable in a topic that it saves', async () => {
  const { cluster, save } = await start()
  const lacking = (topic) => ({
    groups: [],
    gap: null,
    denied: [],
    unavailable: [{ groupId: 'q', unavailable: [{ topic, partition: 0 }] }],
  })
  const spy = vi.spyOn(BackupClient.prototype, 'readAvailablePositions')
  onTestFinished(() => spy.mockRestore())
  spy.mockResolvedValue(lacking('other')).mockResolvedValueOnce(lacking('t'))
  expect((await cluster.run(save({}))).notes).toEqual([expect.stringMatching(/^Starting over: .*"q"/)])
  spy.mockResolvedValue(lacking('t'))
  await expect(cluster.run(save({}))).rejects.toThrow('"q" are unavailable')
})

it('a mirror does not treat partial lists of positions or active groups as complete', async () => {
  const { cluster, client } = await start()
  const topics = new Set(['t'])
  const { groups, isComplete, findings } = await cluster.run(readPositions(client, topics, {}))
  expect([groups.length, isComplete, findings.map(({ code }) => code)]).toEqual([
    6,
    false,
    ['position-unreadable'],
  ])
  await expect(cluster.run(findActiveGroups(client, topics, {}))).rejects.toMatchObject({
    code: 'COORDINATOR_NOT_AVAILABLE',
  })
})
