/** The remedies for writes, groups, queues, the bucket and mirrors. Titles name them as index.test.ts describes. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { sleep } from '../../src/base/wait.ts'
import { TransactionSession } from '../../src/client/producer/transaction/transaction-session.ts'
import { deduplicationService } from '../../src/services/deduplication/service.ts'
import { MirrorWorld } from '../sim/support/mirror-world.ts'
import { commandIn, OperatedCluster, RECORDS, SEGMENT } from './operated-cluster.ts'

const ONE = { brokers: 1 }
const BUCKET = { 'remote.log.storage.system.enable': 'true', 'remote.log.storage.url': 's3://bucket/cluster' }
const TIERED = { 'remote.storage.enable': true }

it('[MESSAGE_TOO_LARGE] a higher max.message.bytes lets the record in', async () => {
  const cluster = await OperatedCluster.start([1], ONE)
  const large = 'x'.repeat(2 * 2 ** 20)
  await expect(cluster.write([large])).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
  await cluster.succeed('topic alter orders --config max.message.bytes=3000000')
  await cluster.write([large])
  expect((await cluster.read()).at(-1)).toHaveLength(large.length)
})

it('[POLICY_VIOLATION] the halves of a request that is too large succeed', async () => {
  const cluster = await OperatedCluster.start([1], ONE)
  const topics = ['one', 'two'].map((name) => ({ name, partitions: 6000 }))
  const validate = (some) =>
    cluster.use((client) => client.admin().createTopics(some, { validateOnly: true }))
  await expect(validate(topics)).rejects.toMatchObject({ code: 'POLICY_VIOLATION' })
  for (const topic of topics) expect(await validate([topic])).toMatchObject([topic])
})

it('MillraceConsumerGroupStalled: group describe names the member that is behind', async () => {
  const cluster = await OperatedCluster.start([1], ONE)
  const { clock } = cluster.simulation.env('slow-worker')
  const group = cluster
    .client('slow-worker')
    .consumer({ group: 'billing', topics: ['orders'], from: 'beginning' })
  void group.run(({ offset }) => sleep(clock, offset === 0 ? 0 : 60_000))
  await cluster.pass(20_000)
  expect((await cluster.millrace('group describe billing', { isTty: false })).out).toMatch(
    /orders\t0\t1\t0\t3\t2\tslow-worker/,
  )
})

it('[A group rebalances repeatedly] a longer handlerTimeoutMs lets a slow handler finish', async () => {
  const cluster = await OperatedCluster.start([1], ONE)
  const { clock } = cluster.simulation.env('worker')
  const attemptsWith = async (group, handlerTimeoutMs) => {
    const client = cluster.client('worker')
    const offsets = []
    void client
      .consumer({ group, topics: ['orders'], from: 'beginning', handlerTimeoutMs })
      .run(({ offset }) => {
        offsets.push(offset)
        return sleep(clock, offset === 0 ? 310_000 : 0)
      })
    await cluster.run(() => offsets.length >= 2, 400_000)
    await cluster.run(client.close(), 400_000)
    return offsets.slice(0, 2)
  }
  expect(await attemptsWith('default', undefined)).toEqual([0, 0])
  expect(await attemptsWith('patient', 600_000)).toEqual([0, 1])
})

it('[OFFSET_OUT_OF_RANGE] a group continues after group seek', async () => {
  const cluster = await OperatedCluster.start([1], ONE)
  await cluster.use((client) =>
    client.admin().alterGroupOffsets('billing', [{ topic: 'orders', partition: 0, offset: 0 }]),
  )
  await cluster.succeed('topic trim orders --before 2')
  const firstOffset = () =>
    cluster.use(async (client) => {
      for await (const { offset } of client.consumer({ group: 'billing', topics: ['orders'] })) return offset
    })
  await expect(firstOffset()).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  await cluster.succeed('topic alter orders --config retention.ms=30d')
  await cluster.succeed('group seek billing --to-earliest')
  expect(await firstOffset()).toBe(2)
})

it('[stuck-transaction] aborting a hanging transaction lets read_committed consumers advance', async () => {
  const settings = { 'transaction.partition.verification.enable': 'false' }
  const cluster = await OperatedCluster.start([1], { ...ONE, settings })
  // A faulty client, which writes without adding the partition.
  const spy = vi.spyOn(TransactionSession.prototype, 'addPartitions').mockResolvedValue()
  onTestFinished(() => spy.mockRestore())
  const producer = cluster.client('faulty').producer({ transactionalId: 'billing', transactionProtocol: 1 })
  await cluster.run(producer.beginTransaction().then((tx) => tx.send({ topic: 'orders', value: 'open' })))
  await cluster.write(['d'])
  const { advice } = await cluster.untilFinding('stuck-transaction')
  expect(await cluster.succeed(commandIn(advice, 'list --stuck'))).toContain('orders')
  await cluster.succeed(commandIn(advice, 'transaction abort'))
  await cluster.untilHealthy()
  expect(await cluster.read('orders --isolation read_committed')).toEqual([...RECORDS, 'd'])
})

it('[stuck-transaction] restoring the replicas ends a transaction that could not be aborted', async () => {
  const settings = { 'transaction.state.log.num.partitions': '1' }
  const cluster = await OperatedCluster.start([1, 2], { settings })
  const producer = cluster.client('gone').producer({ transactionalId: 'billing' })
  await cluster.run(producer.beginTransaction().then((tx) => tx.send({ topic: 'orders', value: 'open' })))
  await cluster.write(['d'])
  cluster.simulation.node('gone').crash()
  await cluster.stop(2)
  await cluster.pass(120_000)
  expect((await cluster.untilFinding('stuck-transaction')).advice).toMatch(/^Restore the leaders/)
  cluster.start(2)
  await cluster.untilHealthy()
  expect(await cluster.read('orders --isolation read_committed')).toEqual([...RECORDS, 'd'])
})

it.each([
  ['missing', ['topic create missing --config retention.ms=-1']],
  [
    'other',
    ['topic create other --config retention.ms=-1', 'queue configure jobs --dead-letter-topic other'],
  ],
])('[dead-letter-failure] failed jobs reach the topic %s', async (topic, remedy) => {
  const cluster = await OperatedCluster.start([1], ONE)
  await cluster.succeed('queue create jobs --topic orders --from beginning --delivery-limit 1')
  await cluster.succeed('queue configure jobs --dead-letter-topic missing')
  void cluster
    .client('worker')
    .queue({ group: 'jobs', topics: ['orders'] })
    .run(() => Promise.reject(new Error('failed')))
  await cluster.untilFinding('dead-letter-failure')
  expect(await cluster.succeed('queue describe jobs')).toMatch(/missing.*does not exist/)
  for (const line of remedy) await cluster.succeed(line)
  await cluster.untilHealthy()
  expect((await cluster.read(topic)).sort()).toEqual(RECORDS)
})

it.each(['a shorter window', 'a larger heap'])(
  '[id-memory-full] %s makes room for new IDs',
  async (remedy) => {
    // Room for 100 IDs.
    let heapLimitBytes = 51_200
    const { create } = deduplicationService
    const spy = vi
      .spyOn(deduplicationService, 'create')
      .mockImplementation((env, node) => create({ ...env, monitor: { heapLimitBytes } }, node))
    onTestFinished(() => spy.mockRestore())
    const cluster = await OperatedCluster.start([1], ONE, { 'deduplication.window.ms': 3_600_000 })
    const send = (ids) =>
      cluster.use((client) => {
        const producer = client.producer({ deliveryTimeoutMs: 35_000 })
        return Promise.all(ids.map((id) => producer.send({ topic: 'orders', value: '' }, { id: `id ${id}` })))
      })
    await send([...Array(100).keys()])
    await expect(send(['new'])).rejects.toThrow('Cannot')
    await cluster.untilFinding('id-memory-full')
    if (remedy === 'a shorter window')
      await cluster.succeed('topic alter orders --config deduplication.window.ms=10s')
    else {
      await cluster.stop(1)
      heapLimitBytes *= 4
      cluster.start(1)
    }
    await cluster.untilHealthy()
    expect(await send(['new'])).toMatchObject([{ offset: 103 }])
  },
)

it.each(['outage', 'denied', 'missing'] as const)(
  '[remote-storage] [upload-lag] uploads catch up after the bucket state %s',
  async (state) => {
    const cluster = await OperatedCluster.start([1], { ...ONE, settings: BUCKET }, TIERED)
    cluster.simulation.bucket.setFaults({ state })
    await cluster.write(['d'])
    await cluster.pass(660_000)
    await cluster.untilFinding('remote-storage')
    await cluster.untilFinding('upload-lag')
    cluster.simulation.bucket.heal()
    await cluster.untilHealthy()
  },
)

it('[upload-lag] uploads catch up when the open transaction is aborted', async () => {
  const cluster = await OperatedCluster.start([1], { ...ONE, settings: BUCKET }, TIERED)
  const producer = cluster
    .client('slow')
    .producer({ transactionalId: 'billing', transactionTimeoutMs: 900_000 })
  await cluster.run(producer.beginTransaction().then((tx) => tx.send({ topic: 'orders', value: 'open' })))
  await cluster.pass(660_000)
  const { advice } = await cluster.untilFinding('upload-lag')
  expect(await cluster.succeed(commandIn(advice, 'transaction list'))).toContain('billing')
  await cluster.succeed('transaction abort billing')
  await cluster.untilHealthy()
})

it('[upload-lag] uploads catch up when remote.log.manager.copy.max.bytes.per.second is raised', async () => {
  const name = 'remote.log.manager.copy.max.bytes.per.second'
  const cluster = await OperatedCluster.start([1], { ...ONE, settings: BUCKET }, TIERED)
  await cluster.succeed(`cluster config --config ${name}=100`)
  for (let round = 0; round < 3; round++) {
    await cluster.write(['x'.repeat(500_000)])
    await cluster.pass(300_000)
  }
  expect((await cluster.untilFinding('upload-lag')).advice).toContain(name)
  await cluster.succeed(`cluster config --config ${name}=100000000`)
  await cluster.untilHealthy()
})

it.each(['putting it back', 'a trim'])(
  '[remote-storage] %s ends the finding about a corrupt object',
  async (remedy) => {
    const configs = { ...TIERED, 'local.retention.ms': 1000 }
    const cluster = await OperatedCluster.start([1], { ...ONE, settings: BUCKET }, configs)
    const { bucket } = cluster.simulation
    const url = BUCKET['remote.log.storage.url']
    await cluster.run(() => cluster.disk(1).find(SEGMENT) === null, 1_800_000)
    await cluster.write(['d'])
    const key = bucket.keys(url).find((each) => each.includes('orders') && !each.includes('manifest'))
    const stored = bucket.read(url, key)
    bucket.corrupt(url, key, 70)
    const reader = cluster.client('reader')
    void reader
      .consumer({ topics: ['orders'], from: 'beginning' })
      [Symbol.asyncIterator]()
      .next()
      .catch(() => undefined)
    const { advice } = await cluster.untilFinding('remote-storage')
    await cluster.run(reader.close())
    if (remedy === 'a trim') await cluster.succeed(`${commandIn(advice, 'topic trim')} orders --before 3`)
    else bucket.write(url, key, stored)
    expect(await cluster.read()).toEqual(remedy === 'a trim' ? ['d'] : [...RECORDS, 'd'])
    await cluster.untilHealthy()
  },
)

it('[remote-storage] a broker without the bucket is restarted with its settings', async () => {
  const cluster = await OperatedCluster.start([1, 2, 3], { settings: BUCKET }, TIERED)
  const restart = async (settings) => {
    await cluster.stop(1)
    await cluster.run(cluster.revive(cluster.host(1), settings))
  }
  await restart({ 'remote.log.storage.system.enable': 'false' })
  await cluster.succeed('topic elect orders')
  await cluster.write(['d'])
  await cluster.pass(300_000)
  expect((await cluster.untilFinding('remote-storage')).advice).toContain('Broker 1 has no bucket')
  await restart({})
  await cluster.untilHealthy()
})

async function startMirror() {
  const world = new MirrorWorld()
  world.east = await OperatedCluster.start([1], ONE)
  world.simulation = world.east.simulation
  const settings = { 'cluster.id': 'simulated-cluster-0002' }
  world.west = new OperatedCluster({
    ...ONE,
    settings,
    beside: { simulation: world.simulation, prefix: 'w' },
  })
  await world.west.begun()
  const instance = world.follow()
  await world.pass(20_000)
  return { world, instance, source: world.east, target: world.west }
}

it.each(['starting an instance', 'deleting the status'])(
  '[mirror-inactive] %s ends the finding',
  async (remedy) => {
    const { world, instance, target } = await startMirror()
    instance.node.crash()
    const { advice } = await target.untilFinding('mirror-inactive')
    if (remedy === 'starting an instance') world.follow()
    else await target.succeed(commandIn(advice, 'kv delete'))
    await target.untilHealthy()
  },
)

it('[mirror-errors] mirror status names the remedy for a recreated source topic, which ends the finding', async () => {
  const { source, target } = await startMirror()
  await source.succeed('topic delete orders --yes')
  await source.succeed('topic create orders --partitions 1')
  await source.write(['new'])
  await source.pass(20_000)
  const { advice } = await target.untilFinding('mirror-errors')
  const { out, err } = await target.millrace(commandIn(advice, 'mirror status'))
  await target.succeed(`${commandIn(out + err, 'mirror resync')} dr --source b1:9092`)
  // The old records are set aside, which is a finding of its own.
  const { message } = await target.untilFinding('set-aside-records')
  target.remove(1, /\S+\.set-aside/.exec(message)[0])
  await target.untilHealthy()
  await target.pass(20_000)
  expect(await target.read()).toEqual(['new'])
})

it('log.journal_no_space: the journal is used again once there is space', async () => {
  const cluster = await OperatedCluster.start([1], ONE)
  await cluster.succeed('topic create busy --partitions 32')
  const disk = cluster.disk(1)
  const { freeBytes } = disk
  const records = Array.from({ length: 32 }, (_, partition) => ({ topic: 'busy', partition, value: 'x' }))
  const producer = cluster.client('writer').producer()
  const write = async () => {
    for (let round = 0; round < 10; round++) await producer.sendAll(records)
  }
  const isJournalWrite = (kind, path) => kind === 'append' && path.endsWith('.journal')
  disk.onOperation = (_, kind, path) => {
    if (isJournalWrite(kind, path)) disk.freeBytes = 0
  }
  const writing = write()
  await cluster.untilLogged('log.journal_no_space')
  let journalWrites = 0
  disk.onOperation = (_, kind, path) => void (journalWrites += Number(isJournalWrite(kind, path)))
  disk.freeBytes = freeBytes
  await cluster.run(writing)
  await cluster.untilHealthy()
  await cluster.pass(10_000)
  await cluster.run(write())
  expect(journalWrites).toBeGreaterThan(0)
  expect(await cluster.read('busy')).toHaveLength(640)
})
