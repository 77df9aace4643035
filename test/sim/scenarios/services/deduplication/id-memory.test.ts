/** The memory for IDs: how many fit, that they stay exact, and what a failover and health make of a full one. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { assessHealth } from '../../../../../src/health/assess-health.ts'
import { LogError } from '../../../../../src/log/log-error.ts'
import { deduplicationService } from '../../../../../src/services/deduplication/service.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'

/** A topic then has 100 IDs on each broker. Release 0.4.0 had room for 16 UUIDs. */
const SMALL_HEAP = { monitor: { heapLimitBytes: 8 * 6400 } }
const idOf = (index) => `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`

async function start(env, assignments) {
  const { create } = deduplicationService
  const spy = vi
    .spyOn(deduplicationService, 'create')
    .mockImplementation((own, node) => create({ ...own, ...env }, node))
  onTestFinished(() => spy.mockRestore())
  const cluster = await SimCluster.start({ brokers: assignments[0].length })
  const createTopic = (name) =>
    cluster.createTopic(name, { assignments, configs: { 'deduplication.window.ms': '30000' } })
  await createTopic('hooks')
  const client = cluster.client('app')
  const admin = client.admin()
  const producer = client.producer({ deliveryTimeoutMs: 12_000 })
  const send = (id, partition = 0, topic = 'hooks') => producer.send({ topic, partition, value: '' }, { id })
  return {
    cluster,
    createTopic,
    send: (...args) => cluster.run(send(...args)),
    fill: (from, count, ...place) =>
      cluster.run(Promise.all(Array.from({ length: count }, (_, at) => send(idOf(from + at), ...place)))),
    async health() {
      const logDirs = await cluster.run(admin.describeLogDirs())
      const facts = { cluster: { brokers: [] }, topics: [], reassignments: [], logDirs }
      const { status, findings, notes } = assessHealth(facts)
      return [status, ...[...findings, ...notes].map(({ message }) => message)]
    },
  }
}

it('names a topic before its memory for IDs is full, is degraded while it refuses, and recovers', async () => {
  const { cluster, send, fill, health } = await start(SMALL_HEAP, [[1]])
  await fill(0, 69)
  expect(await health()).toEqual(['healthy'])
  await fill(69, 31)
  expect(await health()).toEqual([
    'healthy',
    'Topic hooks has 100 of the 100 IDs that broker 1 can remember for it',
  ])
  await expect(send('one more')).rejects.toThrow('Cannot')
  expect(await send(idOf(0))).toMatchObject({ offset: 0, duplicate: true })
  expect(await health()).toEqual([
    'degraded',
    expect.stringContaining('Topic hooks refuses records with a new ID'),
  ])
  await cluster.pass(62_000)
  expect([await health(), (await send('one more')).offset]).toEqual([['healthy'], 100])
})

it('has memory for the IDs of a broker that fails', async () => {
  const { cluster, send, fill } = await start(SMALL_HEAP, [
    [1, 2, 3],
    [2, 3, 1],
  ])
  for (const partition of [0, 1]) await fill(0, 95, partition)
  await cluster.run(cluster.end(cluster.host(1), 'close'))
  for (const partition of [0, 1]) {
    expect(await send(idOf(7), partition)).toMatchObject({ offset: 7, duplicate: true })
    expect((await fill(95, 5, partition)).at(-1).offset).toBe(99)
  }
  expect([0, 1].map((index) => cluster.partition('hooks', index).leader)).toEqual([2, 2])
  await expect(send('one more')).rejects.toThrow('Cannot')
})

it('notes when several topics leave no memory for a failover', async () => {
  const { createTopic, fill, health } = await start(SMALL_HEAP, [[1, 2, 3]])
  await createTopic('other')
  await fill(0, 52)
  await fill(0, 48, 0, 'other')
  expect(await health()).not.toContainEqual(expect.stringContaining('over half'))
  await fill(48, 1, 0, 'other')
  expect(await health()).toContainEqual(expect.stringMatching(/over half .* topic hooks/))
})

it('J1: distinguishes IDs with the same fingerprint, in memory and in the log', async () => {
  // At the point 1, a fingerprint is the sum of the characters.
  const { cluster, send } = await start({ random: { below: () => 0 } }, [[1]])
  const offsetsOf = async (...ids) => {
    const offsets = []
    for (const id of ids) offsets.push((await send(id)).offset)
    return offsets
  }
  expect(await offsetsOf('abc', 'bca', 'cab', 'abc', 'cab', 'bca')).toEqual([0, 1, 2, 0, 2, 1])
  await cluster.restart(cluster.host(1), 'close')
  expect(await offsetsOf('bca', 'cba', 'abc', 'cba')).toEqual([1, 3, 0, 3])
})

it('J1: writes nothing while the original of a possible duplicate cannot be read', async () => {
  const { cluster, send, fill } = await start({}, [[1]])
  await fill(0, 3)
  await cluster.restart(cluster.host(1), 'close')
  await send('loads the table')
  const { log } = cluster.host(1).broker.view.partitions.lookupReplica('hooks', 0)
  const read = vi.spyOn(log, 'read').mockRejectedValue(new LogError('LOG_BUSY', 'Cannot read'))
  await expect(send(idOf(1))).rejects.toThrow('Cannot')
  expect((await send('new')).offset).toBe(4)
  read.mockRestore()
  expect(await send(idOf(1))).toMatchObject({ offset: 1, duplicate: true })
})
