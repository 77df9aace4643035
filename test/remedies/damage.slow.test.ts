/** The remedies for disks that fail, hang, lose files or corrupt them. Titles name them as index.test.ts describes. */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../src/env/sim/sim-disk.ts'
import { DIRECTORY } from '../../src/sim/sim-host.ts'
import { commandIn, LOG, OperatedCluster, RECORDS, section, SEGMENT } from './operated-cluster.ts'

const METADATA = `${DIRECTORY}/__cluster_metadata-0`
const ONE_IS_ENOUGH = { 'min.insync.replicas': 1 }
const recovery = (heading, words) => commandIn(section('recovery.md', heading), words)
const hasLogged = ({ said }, event) => said.some(({ fields }) => fields.event === event)

/** Flips a bit of the record `b`. A second call undoes it. */
function flipSecondRecord(cluster, id) {
  const disk = cluster.disk(id)
  disk.flipBit(SEGMENT, (2 * disk.contents(SEGMENT).length) / RECORDS.length - 2, 0)
}

it.each(['repaired', 'repaired after a reboot', 'replaced'])(
  '[I/O errors] the broker returns on a disk that is %s',
  async (remedy) => {
    const cluster = await OperatedCluster.start()
    const [host, disk] = [cluster.host(1), cluster.disk(1)]
    const repairs = [disk.fail({ kind: 'sync', path: (path) => path.startsWith(LOG) })]
    if (remedy !== 'repaired') repairs.push(disk.fail({ kind: 'remove', isSticky: true }))
    await cluster.write(['d'])
    await cluster.run(() => host.failure !== null)
    expect(hasLogged(cluster, 'log.directory_offline')).toBe(true)
    expect(hasLogged(cluster, 'log.failure_marker_failed')).toBe(remedy !== 'repaired')
    disk.evictionChance = remedy === 'repaired' ? 0 : 1
    cluster.kill(host, remedy === 'repaired' ? 'crash' : 'power cut')
    for (const repair of repairs) repair()
    if (remedy === 'replaced') cluster.wipe(host)
    cluster.start(1)
    await cluster.untilHealthy()
    await cluster.succeed('topic elect orders')
    expect([cluster.partition('orders').leader, await cluster.read()]).toEqual([1, [...RECORDS, 'd']])
  },
)

it.each(['recovers', 'is replaced'])(
  '[Stalled and slow disks] [broker-down] /readyz names a hung disk, and the broker returns when it %s',
  async (remedy) => {
    const cluster = await OperatedCluster.start()
    cluster.disk(1).stall()
    const writing = cluster.client('writer').producer().send({ topic: 'orders', value: 'd' })
    expect((await cluster.untilFinding('broker-down')).advice).toContain('/readyz')
    expect(cluster.host(1).broker.unreadiness().join()).toContain('disk')
    await cluster.run(writing)
    if (remedy === 'is replaced') {
      cluster.kill(cluster.host(1), 'power cut')
      cluster.wipe(cluster.host(1))
      cluster.start(1)
    }
    cluster.disk(1).unstall()
    await cluster.untilHealthy()
    expect(await cluster.read()).toEqual([...RECORDS, 'd'])
  },
)

it('[disk-stalled] [Stalled and slow disks] a single broker accepts records again when its disk responds', async () => {
  const cluster = await OperatedCluster.start([1], { brokers: 1 })
  cluster.disk(1).stall()
  const writing = cluster.client('writer').producer().send({ topic: 'orders', value: 'd' })
  await cluster.untilFinding('disk-stalled')
  cluster.disk(1).unstall()
  await cluster.untilHealthy()
  await cluster.run(writing)
  expect(await cluster.read()).toEqual([...RECORDS, 'd'])
})

it('[KAFKA_STORAGE_ERROR] health names the full disk, and writes resume when it has space', async () => {
  const cluster = await OperatedCluster.start([1], { brokers: 1 })
  const { freeBytes } = cluster.disk(1)
  cluster.disk(1).freeBytes = 0
  await cluster.untilFinding('disk-full')
  await expect(cluster.write(['x'], { deliveryTimeoutMs: 35_000 })).rejects.toThrow('KAFKA_STORAGE_ERROR')
  cluster.disk(1).freeBytes = freeBytes
  await cluster.untilHealthy()
  await cluster.write(['d'])
})

it('[Stalled and slow disks] a longer log.disk.timeout.ms accepts syncs that are always slow', async () => {
  const cluster = await OperatedCluster.start([1], { brokers: 1 })
  const stallsDuringWrite = async () => {
    const before = cluster.said.length
    cluster.disk(1).latency = { ...USUAL_LATENCY, sync: [25_000, 25_000] }
    await cluster.write(['d'])
    cluster.disk(1).latency = USUAL_LATENCY
    return hasLogged({ said: cluster.said.slice(before) }, 'log.disk_stalled')
  }
  expect(await stallsDuringWrite()).toBe(true)
  await cluster.stop(1)
  cluster.host(1).settings = { 'log.disk.timeout.ms': '60000' }
  cluster.start(1)
  await cluster.untilHealthy()
  expect(await stallsDuringWrite()).toBe(false)
})

it('[Acknowledgements are slow] they wait for the slowest disk that is in sync', async () => {
  const cluster = await OperatedCluster.start()
  const timeOfWrite = async (latency) => {
    cluster.disk(3).latency = latency
    const startMs = cluster.simulation.nowMs
    await cluster.write(['d'])
    return cluster.simulation.nowMs - startMs
  }
  expect(await timeOfWrite({ ...USUAL_LATENCY, sync: [200, 200] })).toBeGreaterThan(200)
  await cluster.pass(1000)
  expect(await timeOfWrite(USUAL_LATENCY)).toBeLessThan(100)
})

it.each(['another replica', 'a copy of the file', 'the records before the damage'])(
  '[Corruption] a log that fails the startup check continues with %s',
  async (source) => {
    const cluster = await OperatedCluster.start(source === 'another replica' ? [1, 2] : [1])
    // The recovery point must have passed the records, or the damage counts as a torn write.
    await cluster.pass(65_000)
    for (const id of [1, 2]) cluster.kill(cluster.host(id), 'power cut')
    flipSecondRecord(cluster, 1)
    cluster.start(1)
    if (source !== 'another replica') cluster.start(2)
    await cluster.run(() => cluster.host(1).broker !== null)
    await cluster.untilFinding('no-leader')
    if (source === 'another replica') cluster.start(2)
    else {
      await cluster.stop(1)
      const directory = cluster.copyOut(1)
      const inspect = (words) =>
        cluster.millrace(recovery('Corruption', words).replace('/var/lib/millrace', directory))
      expect(await inspect('verify')).toMatchObject({ code: 1, err: expect.stringContaining('orders-0') })
      expect((await inspect('dump')).out).toMatch(/\ba\b/)
      if (source === 'a copy of the file') flipSecondRecord(cluster, 1)
      cluster.start(1)
      await cluster.run(() => cluster.host(1).broker !== null)
    }
    const isLost = source === 'the records before the damage'
    if (isLost) await cluster.succeed(recovery('Corruption', 'topic elect'))
    await cluster.untilHealth(({ code }) => code <= Number(isLost))
    await cluster.write(['d'])
    expect(await cluster.read()).toEqual(isLost ? ['a', 'd'] : [...RECORDS, 'd'])
  },
)

it.each(['starting the other replica', 'a trim'])('[corrupt-segment] %s ends the finding', async (remedy) => {
  const cluster = await OperatedCluster.start(remedy === 'a trim' ? [1] : [1, 2], {}, ONE_IS_ENOUGH)
  // The restart empties the broker's cache.
  await cluster.stop(1)
  cluster.start(1)
  await cluster.untilHealthy()
  if (remedy !== 'a trim') await cluster.stop(2)
  flipSecondRecord(cluster, 1)
  const reader = cluster.client('reader')
  void reader
    .consumer({ topics: ['orders'], from: 'beginning' })
    [Symbol.asyncIterator]()
    .next()
    .catch(() => undefined)
  const { advice } = await cluster.untilFinding('corrupt-segment')
  await cluster.run(reader.close())
  if (remedy === 'a trim') await cluster.succeed(`${commandIn(advice, 'topic trim')} orders --before 2`)
  else cluster.start(2)
  await cluster.untilHealthy()
  expect(await cluster.read()).toEqual(remedy === 'a trim' ? ['c'] : RECORDS)
})

it.each(['00000000000000000000.log', 'quorum-state'])(
  '[Corrupt metadata] a node with a damaged %s fetches it again',
  async (name) => {
    const cluster = await OperatedCluster.start()
    await cluster.stop(3)
    cluster.disk(3).zero(`${METADATA}/${name}`, 0, 2 ** 20)
    cluster.start(3)
    await cluster.run(() => cluster.host(3).failure !== null)
    expect(await cluster.succeed(recovery('Corrupt metadata', 'quorum'))).toContain('leader')
    await cluster.stop(3)
    cluster.remove(3, METADATA)
    cluster.start(3)
    await cluster.untilHealthy()
    expect(await cluster.read()).toEqual(RECORDS)
  },
)

it('[set-aside-records] the records are copied to a topic, and deleting the file ends the finding', async () => {
  const cluster = await OperatedCluster.start([1, 2], {}, ONE_IS_ENOUGH)
  await cluster.stop(2)
  await cluster.write(['only on broker 1'])
  await cluster.stop(1)
  cluster.start(2)
  await cluster.run(() => cluster.host(2).broker !== null)
  await cluster.succeed('topic elect orders --unclean')
  cluster.start(1)
  const { message, advice } = await cluster.untilFinding('set-aside-records')
  const [path] = /\S+\.set-aside/.exec(message)
  const file = path.replace(DIRECTORY, cluster.copyOut(1))
  expect(await cluster.succeed(commandIn(advice, 'dump').replace('FILE', file))).toContain('only on broker 1')
  expect(await cluster.succeed(commandIn(advice, 'salvage'))).toContain('orders')
  const copy = commandIn(section('salvage.md', 'Copy records to a topic'), '--topic')
  await cluster.succeed(copy.replace('PATH', file))
  expect(await cluster.read('orders-lost')).toEqual(['only on broker 1'])
  cluster.remove(1, path)
  await cluster.untilHealthy()
})

it.each(['mounted', 'lost'])(
  '[lost-log] [Loss of the only replica] accepting the loss ends the finding when the volume is %s',
  async (fate) => {
    const cluster = await OperatedCluster.start([3])
    await cluster.stop(3)
    const volume = cluster.disk(3).backUp()
    cluster.wipe(cluster.host(3))
    cluster.start(3)
    const { advice } = await cluster.untilFinding('lost-log')
    await cluster.write(['meanwhile'])
    if (fate === 'mounted') {
      await cluster.stop(3)
      expect(await cluster.succeed(`dump --records ${cluster.copyOut(3)}/orders-0`)).toContain('meanwhile')
      cluster.disk(3).restore(volume)
      cluster.start(3)
      await cluster.untilHealth(({ findings }) => findings.map(({ name }) => name).join() === 'lost-log')
    }
    await cluster.succeed(commandIn(advice, 'topic elect'))
    await cluster.untilHealthy()
    expect(await cluster.read()).toEqual(fate === 'mounted' ? RECORDS : ['meanwhile'])
  },
)
