/** A mirror without flags: a topic waits for cuts only from its first transaction on (docs/development/faults.md MR5). */
import { expect, it } from 'vitest'
import { MirrorWorld } from '../../support/mirror-world.ts'

const DEFAULT = { isConsistent: undefined }
const LARGE = 'x'.repeat(100_000)

async function start() {
  const world = await MirrorWorld.start({ brokers: 1 })
  await world.run(
    world.admin(world.east).createTopics(['debits', 'credits', 'clicks'].map((name) => ({ name }))),
  )
  const producer = world.east.client('bank').producer({ transactionalId: 'bank' })
  const transfer = (work = () => undefined) =>
    world.run(
      producer.transaction(async (transaction) => {
        await transaction.sendAll([
          { topic: 'debits', value: 'd' },
          { topic: 'credits', value: LARGE },
        ])
        await work(transaction)
      }),
    )
  const count = async (topic, cluster = world.west) => (await world.values(cluster, topic)).length
  const failOver = async (mirror) => {
    world.killAll(world.east)
    await mirror.stop()
    await world.command('failover')
  }
  const notesOf = ({ status }) => status.findings.filter(({ code }) => code === 'splits-transactions')
  return { world, transfer, count, failOver, notesOf }
}

it.each([0, 3])(
  'MR5: a default failover keeps %i whole transactions, and all other records',
  async (earlyCount) => {
    const { world, transfer, count, failOver, notesOf } = await start()
    await world.send(world.east, 'debits', ['opening'])
    const mirror = world.follow(world.east, world.west, { ...DEFAULT, bytesPerSecond: 200_000 })
    for (let index = 0; index < earlyCount; index++) await transfer()
    await world.pass(8000)
    expect(mirror.status.isConsistent).toBe(earlyCount > 0)
    expect(notesOf(mirror)).toEqual([])
    for (let index = 0; index < 100; index++) await transfer()
    await world.send(world.east, 'clicks', ['a', 'b'])
    await world.pass(4000)
    expect(await count('clicks')).toBe(2)
    await failOver(mirror)
    const [debits, credits] = [await count('debits'), await count('credits')]
    expect([debits - 1, await count('clicks')]).toEqual([credits, 2])
    expect(credits).toBeGreaterThanOrEqual(earlyCount)
    expect(credits).toBeLessThan(100)
  },
)

it('MR5: a position waits for the output of a first transaction that is far behind', async () => {
  const { world, transfer, count, failOver } = await start()
  await world.send(world.east, 'clicks', ['input'])
  for (const topic of ['debits', 'credits']) await world.send(world.east, topic, Array(40).fill(LARGE))
  await transfer((transaction) =>
    transaction.sendOffsets('job', [{ topic: 'clicks', partition: 0, offset: 1 }]),
  )
  const mirror = world.follow(world.east, world.west, { ...DEFAULT, bytesPerSecond: 200_000 })
  await world.pass(10_000)
  await failOver(mirror)
  expect(await count('debits')).toBeGreaterThan(0)
  expect([await count('clicks'), await world.position(world.west, 'job', 'clicks')]).toEqual([1, null])
})

it('copies the positions of a source without transactions while it is behind', async () => {
  const { world } = await start()
  await world.send(world.east, 'clicks', ['input'])
  await world.send(world.east, 'credits', Array(80).fill(LARGE))
  await world.run(
    world.admin(world.east).alterGroupOffsets('job', [{ topic: 'clicks', partition: 0, offset: 1 }]),
  )
  world.follow(world.east, world.west, { ...DEFAULT, bytesPerSecond: 200_000 })
  await world.pass(10_000)
  expect(await world.position(world.west, 'job', 'clicks')).toBe(1)
})

it('MR5: a topic without transactions that is far behind holds back neither cuts nor positions', async () => {
  const { world, transfer, count, failOver } = await start()
  await transfer()
  await world.send(world.east, 'clicks', Array(80).fill(LARGE))
  const positions = [
    { topic: 'debits', partition: 0, offset: 1 },
    { topic: 'clicks', partition: 0, offset: 80 },
  ]
  await world.run(world.admin(world.east).alterGroupOffsets('job', positions))
  const mirror = world.follow(world.east, world.west, { ...DEFAULT, bytesPerSecond: 200_000 })
  await world.pass(12_000)
  await failOver(mirror)
  expect([
    await count('debits'),
    await count('credits'),
    await world.position(world.west, 'job', 'debits'),
  ]).toEqual([1, 1, 1])
  const [position, clicks] = [await world.position(world.west, 'job', 'clicks'), await count('clicks')]
  expect([position > 0, position <= clicks, clicks < 80]).toEqual([true, true, true])
})

it('MR5: a failover splits no transaction whose producer the source has forgotten', async () => {
  const { world, transfer, count, failOver } = await start()
  const admin = world.admin(world.east)
  const set = { 'producer.id.expiration.ms': '1000' }
  await world.run(
    admin.alterConfigs([
      { type: 'broker', name: '', set },
      { type: 'topic', name: 'debits', set: { 'retention.ms': '-1' } },
    ]),
  )
  const producer = world.east.client('old').producer()
  await world.run(producer.sendAll(Array(80).fill({ topic: 'debits', value: LARGE, timestamp: 1 })))
  await transfer()

  await world.pass(660_000)
  expect(await world.run(admin.describeProducers([{ topic: 'debits', partition: 0 }]))).toEqual([])

  const mirror = world.follow(world.east, world.west, { ...DEFAULT, bytesPerSecond: 200_000 })
  await world.pass(12_000)
  await failOver(mirror)
  expect([(await count('debits')) < 80, await count('credits')]).toEqual([true, 0])
})

it('MR5: a topic without transactions that is stuck holds back no cut', async () => {
  const { world, transfer, count } = await start()
  await world.send(world.east, 'clicks', ['a'])
  const mirror = world.follow(world.east, world.west, DEFAULT)
  await transfer()
  await world.pass(5000)
  await world.run(world.admin(world.east).deleteTopics(['clicks']))
  await transfer()
  await world.pass(20_000)
  expect([mirror.errors(), await count('debits')]).toEqual([['source-deleted clicks'], 2])
})

it('MR5: after a return, a failover needs a cut for the topics with transactions', async () => {
  const { world, transfer } = await start()
  const mirror = world.follow(world.east, world.west, DEFAULT)
  await transfer()
  await world.pass(8000)
  await mirror.stop()
  await world.command('failover')
  await world.command('return', world.west, world.east, DEFAULT)
  expect(await world.refusal('failover', world.west, world.east)).toEqual(['no-cut'])
  expect(
    await world.refusal('failover', world.west, world.east, { filter: { topics: ['clicks'], excluded: [] } }),
  ).toEqual([])
})

it('switches a topic whose first transaction comes after the mirror has stopped', async () => {
  const { world, transfer, count } = await start()
  const mirror = world.follow(world.east, world.west, DEFAULT)
  await world.pass(3000)
  await mirror.stop()
  await transfer()
  await transfer(() => Promise.reject(new Error('abort'))).catch(() => null)
  await world.command('switch', world.east, world.west, { isDryRun: true })
  await world.command('switch')
  expect([await count('debits'), await count('credits')]).toEqual([1, 1])
})

it('keeps the mode of a plain mirror, and says so', async () => {
  const { world, transfer, count, notesOf } = await start()
  const plain = world.follow()
  await world.pass(3000)
  await plain.stop()
  await transfer()
  const mirror = world.follow(world.east, world.west, DEFAULT)
  await world.pass(3000)
  expect([mirror.errors(), mirror.status.isConsistent, await count('debits')]).toEqual([[], false, 1])
  expect(notesOf(mirror)).toMatchObject([{ message: expect.stringContaining('plain mode') }])
})

it('mirrors a copy beside an original, and says which can be split', async () => {
  const { world, transfer, count, notesOf } = await start()
  const north = await world.startNorth()
  world.follow(world.east, world.west, DEFAULT)
  await transfer()
  await world.run(world.admin(world.west).createTopics([{ name: 'own' }]))
  const producer = world.west.client('own').producer({ transactionalId: 'own' })
  await world.run(producer.transaction((transaction) => transaction.send({ topic: 'own', value: 'v' })))
  const chained = world.follow(world.west, north, DEFAULT)
  await world.pass(20_000)
  expect([chained.errors(), await count('debits', north), await count('own', north)]).toEqual([[], 1, 1])
  expect(notesOf(chained)).toMatchObject([{ message: expect.stringContaining('is a copy itself') }])
})
