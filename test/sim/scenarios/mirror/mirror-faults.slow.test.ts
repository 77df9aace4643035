/**
 * A mirror under load and random faults in both clusters, in its instances and in its commands, then a switch or a failover, and a return
 * (docs/development/faults.md MR1 to MR7).
 */
import { expect, it } from 'vitest'
import { ClientError } from '../../../../src/client/client-error.ts'
import { seedFromEnv } from '../../../support/seed.ts'
import { MirrorWorld } from '../../support/mirror-world.ts'

const RUN_MS = 20_000
const KEY_COUNT = 5
const PLAIN = ['debit', 'credit', 'output', 'events']
const COMPACTED = { 'cleanup.policy': 'compact', 'segment.bytes': '1024', 'min.cleanable.dirty.ratio': '0' }
const numbers = (partitions) =>
  partitions
    .flat()
    .map(({ value }) => Number(value))
    .sort((a, b) => a - b)
const latestOf = ([records]) => Object.fromEntries(records.map(({ key, value }) => [key, Number(value)]))

/** Repeats `work` with a new client after each failure, until the load ends. */
async function keepRunning(world, cluster, name, work) {
  const random = world.simulation.stream(name)
  while (world.isLoaded) {
    const client = cluster.client(name)
    await work(client, random).catch((error) => {
      if (!(error instanceof ClientError)) throw error
      return world.sleep(200)
    })
    await client.close()
  }
}

function transfer(world, cluster, transactionalId, openMsMax) {
  return keepRunning(world, cluster, transactionalId, async (client, random) => {
    const producer = client.producer({ transactionalId, transactionTimeoutMs: 5000, deliveryTimeoutMs: 4000 })
    while (world.isLoaded) {
      const value = `${world.nextId++}`
      const transaction = await producer.beginTransaction()
      for (const topic of ['debit', 'credit'])
        await transaction.send({ topic, partition: random.below(2), value })
      await world.sleep(random.below(openMsMax))
      await (random.below(4) > 0 ? transaction.commit() : transaction.abort())
    }
  })
}

/** Step `n` writes `n` to the output and to one key of the state, and moves a position past an event of its own. */
function job(world, cluster) {
  return keepRunning(world, cluster, 'job', async (client, random) => {
    const producer = client.producer({
      transactionalId: 'job',
      transactionTimeoutMs: 5000,
      deliveryTimeoutMs: 4000,
    })
    await (await producer.beginTransaction()).abort()
    const [{ offsets }] = await client.admin().listGroupOffsets(['job'])
    for (let step = offsets[0]?.offset ?? 0; world.isLoaded; step++) {
      const transaction = await producer.beginTransaction()
      await transaction.sendAll([
        { topic: 'events', partition: 0, value: `${step}` },
        { topic: 'output', partition: step % 2, value: `${step}` },
        { topic: 'state', key: `${step % KEY_COUNT}`, value: `${step}`.padEnd(300) },
      ])
      await transaction.sendOffsets('job', [{ topic: 'events', partition: 0, offset: step + 1 }])
      await transaction.commit()
      await world.sleep(random.below(200))
    }
  })
}

async function injectFault(world, random, startInstance) {
  const { network } = world.simulation
  const cluster = random.below(2) === 0 ? world.east : world.west
  const host = cluster.hosts[random.below(3)]
  const index = random.below(2)
  const { node } = world.instances[index]
  const others = cluster.hosts.filter((other) => other !== host).map(({ name }) => name)
  const faults = [
    [() => cluster.kill(host, 'crash'), () => world.run(cluster.revive(host))],
    [() => cluster.kill(host, 'power cut'), () => world.run(cluster.revive(host))],
    [() => world.run(cluster.end(host, 'close')), () => world.run(cluster.revive(host))],
    [() => host.node.pause(), () => host.node.resume()],
    [() => network.partition([host.name], others), () => network.heal()],
    [
      () =>
        network.partition(
          [node.name],
          cluster.hosts.map(({ name }) => name),
        ),
      () => network.heal(),
    ],
    [() => node.crash(), () => (world.instances[index] = startInstance())],
    // It outlasts the lock, so two instances are active for a moment.
    [() => (node.pause(), world.pass(11_000)), () => node.resume()],
  ]
  const [begin, end] = faults[random.below(faults.length)]
  await begin()
  await world.pass(random.between(200, 3000))
  await end()
  await cluster.untilWhole()
  await world.pass(random.between(500, 2500))
}

/** Crashes the command at a random moment, perhaps together with a broker, and repeats it until it succeeds. */
async function insist(world, random, name, source, target, options) {
  const first = world.begin(name, source, target, options)
  first.result.catch(() => undefined)
  await world.pass(random.between(0, 400))
  first.node.crash()
  for (let attempt = 1; ; attempt++) {
    const { result } = world.begin(name, source, target, options)
    const outcome = result.then(
      (report) => ({ report }),
      (error) => ({ error }),
    )
    if (attempt === 1) {
      const host = target.hosts[random.below(3)]
      await world.pass(random.between(9000, 11_000))
      await target.restart(host, 'crash')
      await target.untilWhole()
    }
    const { report, error } = await world.run(outcome, 300_000)
    if (report !== undefined) return report
    if (attempt === 3) throw error
  }
}

const readAll = async (world, cluster) => {
  const topics = {}
  for (const topic of [...PLAIN, 'state']) topics[topic] = await world.read(cluster, topic)
  return topics
}

/** Each offset that both sides have holds the same record. */
function expectAgreement(copy, original, topics, label) {
  for (const topic of topics) {
    for (const [partition, records] of copy[topic].entries()) {
      const byOffset = new Map(original[topic][partition].map((record) => [record.offset, record]))
      expect(records, `${label}: ${topic}-${partition}`).toEqual(
        records.map(({ offset }) => byOffset.get(offset)),
      )
    }
  }
}

const ENDINGS = ['switch', 'failover', 'consistent failover', 'default failover', 'default switch']
const FIRST = process.env.SEED === undefined ? 0 : seedFromEnv('mirror')
const RUNS = Array.from({ length: Number(process.env.MIRROR_SEEDS ?? 5) }, (_, index) => [
  ENDINGS[(FIRST + index) % ENDINGS.length],
  FIRST + index,
])

it.each(RUNS)(
  'MR1 to MR7: a mirror survives faults, a %s and a return, seed %s',
  { timeout: 600_000 },
  async (kind, seed) => {
    const ending = kind === 'default switch' ? 'switch' : kind
    const world = await MirrorWorld.start({ seed: `mirror ${seed}`, eventsMax: 20_000_000 })
    const { east, west } = world
    const random = world.simulation.stream('faults')
    const isConsistent = kind.startsWith('default')
      ? undefined
      : ending === 'consistent failover' || (ending === 'switch' && random.below(2) === 0)
    const topics = [
      ...PLAIN.map((name) => ({ name, partitions: 2 })),
      { name: 'state', partitions: 1, configs: COMPACTED },
    ]
    await world.run(world.admin(east).createTopics(topics))
    const startInstance = () => world.follow(east, west, { isConsistent })
    Object.assign(world, { isLoaded: true, nextId: 0, instances: [startInstance(), startInstance()] })
    const load = Promise.all([
      transfer(world, east, 'quick', 200),
      transfer(world, east, 'slow', 2500),
      job(world, east),
    ])
    await world.pass(5000)
    const seen = []
    for (const endMs = world.simulation.nowMs + RUN_MS; world.simulation.nowMs < endMs;) {
      await injectFault(world, random, startInstance)
      seen.push(await readAll(world, west))
    }

    if (ending !== 'switch') world.killAll(east)
    if (ending !== 'switch') world.isLoaded = false
    await insist(world, random, ending === 'switch' ? 'switch' : 'failover', east, west)
    world.isLoaded = false
    const kept = await readAll(world, west)
    const position = (await world.position(west, 'job', 'events')) ?? 0
    expect(kept.debit.flat().length).toBeGreaterThan(10)
    for (const earlier of seen) expectAgreement(earlier, kept, PLAIN, 'MR5: what was visible stays')
    if (ending !== 'failover') {
      expect(numbers(kept.credit), 'MR5: transactions are whole').toEqual(numbers(kept.debit))
      const steps = numbers(kept.output)
      expect(steps, 'MR5').toEqual(steps.map((_, index) => index))
      expect(position, 'MR5: no position is ahead of its output').toBeLessThanOrEqual(steps.length)
      expect(
        Object.values(latestOf(kept.state)).sort((a, b) => a - b),
        'MR5: the state matches',
      ).toEqual(steps.slice(-KEY_COUNT))
    }
    for (const topic of PLAIN) await world.send(west, topic, ['-1'])

    if (ending !== 'switch') await world.reviveAll(east)
    await world.run(load, 300_000)
    await world.pass(20_000)
    const original = await readAll(world, east)
    expectAgreement(kept, original, PLAIN, 'MR4')
    if (ending === 'switch') {
      for (const topic of PLAIN) expect(kept[topic], 'MR6: a switch loses nothing').toEqual(original[topic])
      expect(position, 'MR6').toBe(await world.position(east, 'job', 'events'))
    }
    for (const instance of world.instances) await instance.stop()

    await insist(world, random, 'return', west, east, { isConsistent })
    const back = world.follow(west, east, { isConsistent })
    await world.pass(15_000)
    const [returned, primary] = [await readAll(world, east), await readAll(world, west)]
    for (const topic of PLAIN) expect(returned[topic], 'MR3').toEqual(primary[topic])
    expect(latestOf(returned.state), 'MR3').toEqual(latestOf(primary.state))
    const tailTopics = (await world.run(world.admin(east).listTopics())).map(({ name }) => name)
    for (const topic of PLAIN) {
      const tails = []
      for (const name of tailTopics.filter((each) => each.startsWith(`${topic}.tail-`)))
        tails.push(await world.read(east, name))
      const survivors = new Set(numbers([...returned[topic], ...tails.flat()]))
      expect(
        numbers(original[topic]).filter((value) => !survivors.has(value)),
        'MR7: no committed record is gone',
      ).toEqual([])
    }
    expect(back.errors()).toEqual([])
    expect(
      (await world.command('verify', west, east)).findings.filter(({ severity }) => severity === 'error'),
    ).toEqual([])
    expect([...east.ended, ...west.ended]).toEqual([])
  },
)
