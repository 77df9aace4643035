/**
 * Random lives of the whole broker: each seed draws which faults there are and how often, then clients work on it while it
 * is killed, loses power, is stopped, runs out of disk and of patience (docs/development/faults.md section 3, 7.6). At the end the
 * faults stop and all that was promised must be there (R1 for one replica, D1, D2, M11, P1, P4; S3, S7).
 *
 * SEED=… runs that one first seed; SIM_SEEDS=… says how many, one after the other.
 */
import { describe, expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import type { Prng } from '../../../../src/env/sim/prng.ts'
import { SimBroker, startOn } from '../../../broker/support/sim-broker.ts'
import { RawClient } from '../../../support/raw-client.ts'
import { seedFromEnv } from '../../../support/seed.ts'
import { BrokerModel, type Call, type Producer } from './broker-model.ts'

const FIRST_SEED = seedFromEnv('broker swarm')
const SEED_COUNT = Number(process.env['SIM_SEEDS'] ?? '10')
const NAMES = ['a', 'b', 'c', 'd']
const LIVES = 4
const OPERATIONS_PER_LIFE = 40

/** What a seed draws: which faults exist, and the sizes that make rare paths common. */
interface Weather {
  readonly deaths: readonly ('close' | 'crash' | 'power cut')[]
  readonly fillsDisk: boolean
  readonly breaksConnections: boolean
  readonly isSlow: boolean
  readonly settings: Readonly<Record<string, string>>
}

function draw(random: Prng): Weather {
  const deaths = (['close', 'crash', 'power cut'] as const).filter(() => random.chance(0.6))
  return {
    deaths: deaths.length > 0 ? deaths : ['power cut'],
    fillsDisk: random.chance(0.4),
    breaksConnections: random.chance(0.4),
    isSlow: random.chance(0.3),
    settings: {
      'log.segment.bytes': String([1024, 2048, 1_000_000][random.below(3)]),
      'log.index.interval.bytes': String([0, 500, 4096][random.below(3)]),
      'log.tail.cache.bytes': String([0, 1000, 1_000_000][random.below(3)]),
      'log.flush.offset.checkpoint.interval.ms': String([100, 1000, 60_000][random.below(3)]),
      'log.retention.check.interval.ms': '200',
      'log.segment.delete.delay.ms': String([0, 100, 60_000][random.below(3)]),
    },
  }
}

/** Calls on connections that are opened again when they break; what breaks while it is under way never settles. */
class Caller {
  readonly #host: SimBroker
  #client: Promise<RawClient> | null = null
  /** Calls that will never be answered. */
  isLost = false

  constructor(host: SimBroker) {
    this.#host = host
  }

  readonly call: Call = async (api, version, body) => {
    this.#client ??= this.#host.dial().then((connection) => new RawClient(connection))
    const client = await this.#client.catch(() => null)
    if (client !== null) {
      try {
        return await client.call(api, version, body)
      } catch (error) {
        if (!client.isClosed) throw error
      }
    }
    this.isLost = true
    return new Promise(() => undefined)
  }
}

/** One random operation of one client; leaves alone what is in doubt. */
async function operate(
  model: BrokerModel,
  call: Call,
  random: Prng,
  producers: Map<string, Producer>,
): Promise<void> {
  const name = NAMES[random.below(NAMES.length)]!
  const topic = model.find(name)
  if (topic === null) {
    if (model.isAbsent(name)) await model.createTopic(call, name, 1 + random.below(3), {})
    return
  }
  const index = random.below(topic.counts[0]!)
  const choice = random.below(100)
  if (choice < 10) {
    // Changes of a topic come one at a time: of two at once nobody could say which was the last.
    if (topic.isChanging) return
    topic.isChanging = true
    if (choice < 3) await model.deleteTopic(call, topic)
    else if (choice < 6 && topic.counts.length === 1 && topic.counts[0]! < 5)
      await model.createPartitions(call, topic)
    else await model.setRetention(call, topic, String(1_000_000 + random.below(1000)))
    topic.isChanging = false
    return
  }
  if (choice < 14) {
    const acked = topic.partitions[index]!.batches.flatMap(({ offset }) => (offset === null ? [] : [offset]))
    if (acked.length > 0) await model.deleteRecords(call, topic, index, acked[random.below(acked.length)]!)
    return
  }
  if (choice < 55) return model.produce(call, topic, index, 1 + random.below(4), null)
  const key = `${topic.id} ${index}`
  const producer = producers.get(key) ?? (await model.newProducer(call))
  if (producer === null) return
  producers.set(key, producer)
  await model.produce(call, topic, index, 1 + random.below(4), producer)
}

async function runSeed(seed: number): Promise<string> {
  const host = new SimBroker({ seed: `swarm ${seed}` })
  const { simulation } = host
  const random = simulation.workload
  const weather = draw(random)
  const described = JSON.stringify(weather)
  const model = new BrokerModel(['POLICY_VIOLATION'])
  try {
    for (let life = 0; life < LIVES; life++) {
      await host.start(weather.settings)
      const call: Call = (api, version, body) => host.call(api, version, body)
      await model.check(call)
      await model.retryIdempotent(call)
      await model.check(call)
      await live(host, model, weather, random)
      await end(host, weather, random)
    }
    await host.start(weather.settings)
    const call: Call = (api, version, body) => host.call(api, version, body)
    await model.check(call)
    expect(host.broker.unreadiness()).toEqual([])
    for (const name of NAMES) {
      const topic = model.find(name)
      if (topic !== null) await model.produce(call, topic, 0, 1, null)
    }
    await model.check(call)
    await host.run(host.broker.close())
    return simulation.trace.hash
  } catch (error) {
    throw new Error(`SEED=${seed} SIM_SEEDS=1 fails in ${described}`, { cause: error })
  }
}

/** Several clients at work, until their operations are done or what they asked is lost. */
async function live(host: SimBroker, model: BrokerModel, weather: Weather, random: Prng): Promise<void> {
  const { simulation, node } = host
  const volume = node.disk.freeBytes
  const failures: unknown[] = []
  let doneCount = 0
  let isOver = false
  const clientCount = 3
  if (weather.isSlow) node.disk.latency = { ...USUAL_LATENCY, sync: [1, 50] }
  const work = async () => {
    const caller = new Caller(host)
    const producers = new Map<string, Producer>()
    for (let step = 0; step < OPERATIONS_PER_LIFE && !isOver; step++) {
      if (weather.fillsDisk && random.chance(0.05)) node.disk.freeBytes = random.below(1500)
      if (weather.fillsDisk && random.chance(0.05)) node.disk.freeBytes = volume
      if (weather.breaksConnections && random.chance(0.02)) simulation.network.reset('client', 'broker')
      const lost = new Promise<void>((resolve) => {
        const look = (): void => {
          if (caller.isLost) resolve()
          else simulation.schedule(5, 'look for lost calls', look)
        }
        look()
      })
      await Promise.race([operate(model, caller.call, random, producers), lost])
      // Whoever lost an answer is done for this life: what it asked is in doubt until the broker is looked at.
      if (caller.isLost) break
    }
    doneCount++
  }
  for (let index = 0; index < clientCount; index++) work().catch((error: unknown) => failures.push(error))
  const untilMs = simulation.nowMs + (random.chance(0.5) ? random.below(400) : 60_000)
  await host.run(() => doneCount === clientCount || failures.length > 0 || simulation.nowMs >= untilMs)
  isOver = true
  if (failures.length > 0) throw failures[0]
  node.disk.freeBytes = volume
  node.disk.latency = USUAL_LATENCY
}

async function end(host: SimBroker, weather: Weather, random: Prng): Promise<void> {
  const { node } = host
  const death = weather.deaths[random.below(weather.deaths.length)]
  if (death === 'close') await host.run(host.broker.close())
  if (death === 'power cut') node.powerCut()
  else node.crash()
  if (random.chance(0.3)) {
    // It dies again while it starts.
    const env = node.restart()
    const steps = random.below(40)
    const first = node.disk.operationCount
    node.disk.onOperation = (number) => {
      if (number - first >= steps) node.powerCut()
    }
    let isUp = false
    void startOn(env, weather.settings).then(() => (isUp = true))
    await host.run(() => isUp || !node.isUp)
    node.disk.onOperation = () => undefined
    node.powerCut()
  }
  node.restart()
}

describe('A broker under random faults', () => {
  it(`keeps its invariants: ${SEED_COUNT} seeds`, async () => {
    for (let index = 0; index < SEED_COUNT; index++) await runSeed(FIRST_SEED + index)
  }, 3_600_000)

  it('S7: is deterministic for a seed', async () => {
    for (let index = 0; index < 3; index++)
      expect(await runSeed(FIRST_SEED + index)).toBe(await runSeed(FIRST_SEED + index))
  })
})
