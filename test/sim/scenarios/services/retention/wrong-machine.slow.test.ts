/**
 * With retention by time on, one machine after another runs with a wrong clock or settings file, amid restarts and partitions. No replica
 * may delete anything early, and afterwards retention must work with one machine down. `SEED` is the first of `SEEDS` seeds.
 */
import { expect, it } from 'vitest'
import { drawMistake, makeWrong } from '../../../generator/wrong-machine.ts'
import { TIERED, TieredWorld, valueOf } from '../../../support/tiered-world.ts'

const FIRST_SEED = Number(process.env.SEED ?? 1)
const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 4) }, (_, index) => FIRST_SEED + index)

const RETENTION_MS = 5000
const SETTINGS = {
  'log.retention.ms': RETENTION_MS,
  'remote.log.upload.max.delay.ms': 2000,
  'remote.log.manager.task.interval.ms': 500,
  'log.segment.bytes': 1024,
  'remote.log.restore.point.retention.ms': 86_400_000,
}
const TOPICS = {
  default: {},
  single: { replicationFactor: 1, configs: { 'min.insync.replicas': 1 } },
  committed: { configs: { 'retention.ms': RETENTION_MS, 'cleanup.policy': 'delete' } },
  stamped: { configs: { 'message.timestamp.type': 'LogAppendTime' } },
  kept: { configs: { 'retention.ms': -1 } },
  tiered: { configs: TIERED },
}

it.each(SEEDS)(
  'W1: no machine with a wrong clock or settings deletes early, seed %i',
  { timeout: 120_000 },
  async (seed) => {
    const world = await TieredWorld.start(`wrong machine ${seed}`, { settings: SETTINGS })
    const { cluster, admin } = world
    const { simulation, hosts } = cluster
    const random = simulation.stream('mistakes')
    const anyOf = (some) => some[random.below(some.length)]
    const topics = Object.keys(TOPICS)
    await world.run(admin.createTopics(topics.map((name) => ({ name, partitions: 1, ...TOPICS[name] }))))
    await world.run(admin.createRestorePoint())
    const [firstPoint] = await world.run(admin.listRestorePoints())

    /** By topic and offset, the true time at which a record was sent. */
    const sentMs = Object.fromEntries(topics.map((topic) => [topic, []]))
    const replicas = () => hosts.flatMap(({ broker }) => [...(broker?.view.partitions.partitions() ?? [])])
    const history = []
    const watch = () => {
      for (const { topic, startOffset, log } of replicas()) {
        const ageMs = simulation.nowMs - sentMs[topic][startOffset - 1]
        // Timestamps are whole ms, and one from the other machines' clocks lags by the network's delay.
        const keptMs = { kept: Infinity, stamped: RETENTION_MS - 1000 }[topic] ?? RETENTION_MS - 2
        if (ageMs < keptMs) world.violations.push(`W1: ${topic} lost a record after ${ageMs} ms: ${history}`)
        if (topic === 'kept' && log.compaction.cleanedEndOffset > 0)
          world.violations.push(`W1: ${topic} was compacted: ${history}`)
      }
      simulation.schedule(50, 'retention check', watch)
    }
    watch()
    const producer = world.client.producer()
    const send = async (topic) => {
      for (let count = 0; count < 3; count++) {
        const { nowMs } = simulation
        const { offset } = await producer.send({ topic, key: 'same', value: valueOf(count) })
        sentMs[topic][offset] = nowMs
      }
    }
    const write = async () => {
      await world.run(Promise.all(topics.map(send)))
      await cluster.pass(random.below(1500))
      world.check()
    }

    for (let episode = 0; episode < 2; episode++) {
      await write()
      const [wrong, mistake] = [anyOf(hosts), drawMistake(random)]
      history.push(`${wrong.name} ${JSON.stringify(mistake)}`)
      const correct = await makeWrong(cluster, wrong, mistake)
      for (let step = 0; step < 2; step++) {
        await write()
        const host = anyOf(hosts)
        if (random.chance(0.3)) {
          simulation.network.partition(
            [host.name],
            hosts.filter((other) => other !== host).map(({ name }) => name),
          )
          await cluster.pass(random.below(3000))
          simulation.network.heal()
        } else await cluster.restart(host, anyOf(['close', 'crash', 'power cut']))
        await cluster.untilWhole()
      }
      await write()
      await correct()
    }

    await write()
    cluster.kill(anyOf(hosts), 'crash')
    await cluster.pass(RETENTION_MS)
    // An append time from a clock that was ahead keeps its segment for longer.
    const expiring = () => replicas().filter(({ topic }) => topic !== 'kept' && topic !== 'stamped')
    await world.run(
      () => expiring().every(({ topic, startOffset }) => startOffset === sentMs[topic].length),
      15_000,
    )
    expect(await world.read('kept'), 'W1').toHaveLength(sentMs.kept.length)
    const points = await world.run(admin.listRestorePoints())
    expect(
      points.map(({ id }) => id),
      `W1: ${history}`,
    ).toContain(firstPoint.id)
    world.check()
  },
)
