/** The schema registry under failovers, with the invariants SR1 to SR4 of docs/development/faults.md. */
import { expect, it } from 'vitest'
import { SchemaShard } from '../../../../../src/services/registry/state/schema-shard.ts'
import { seedFromEnv } from '../../../../support/seed.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'

const TOPIC = '__millrace_schemas'
const SEED = seedFromEnv('schema registry')
const SEED_COUNT = Number(process.env.SEEDS ?? 2)

const enumOf = (...symbols) => ({ schema: { type: 'enum', name: 'E', symbols } })
const numbered = (number) => ({ schema: { type: 'fixed', name: 'F', size: 1, doc: String(number) } })
const outcome = (call) => call.catch((error) => error)

function isolate(cluster, host) {
  const others = cluster.hosts.filter((other) => other !== host).map(({ name }) => name)
  cluster.simulation.network.partition([host.name], others)
}

/** One request to one broker. */
async function ask(cluster, host, target) {
  const request = { method: 'GET', target, body: new Uint8Array(0), timeoutMs: 100 }
  return (await cluster.call(host, 'SchemaRegistry', 0, request)).status
}

it.each(Array.from({ length: SEED_COUNT }, (_, index) => SEED + index))(
  'SR1 SR2: IDs and compatibility hold under faults (seed %i)',
  async (seed) => {
    const cluster = await SimCluster.start({ seed })
    const { random, clock } = cluster.simulation.env('nemesis')
    const given = new Map()
    const kept = []
    const reused = []
    let isRunning = true
    let count = 0
    const writers = [0, 1, 2].map(async (writer) => {
      const schemas = cluster.client(`w${writer}`).schemas()
      for (let round = 0; isRunning; round++) {
        // None is compatible with another.
        await outcome(schemas.register(`race-${round}`, enumOf('A', 'B', `W${writer}`)))
        const number = count++
        const id = await outcome(schemas.register(`own-${number}`, numbered(number)))
        if (typeof id !== 'number') continue
        if (given.has(id)) reused.push(id)
        given.set(id, number)
        if (number % 2 === 0) kept.push(id)
        else
          for (const permanent of [false, true]) await outcome(schemas.delete(`own-${number}`, { permanent }))
        await new Promise((resolve) => clock.after(random.below(400), resolve))
      }
    })
    for (const fault of ['power cut', 'isolate', 'crash', 'blackout']) {
      const before = given.size
      await cluster.run(() => given.size > before + 2 || reused.length > 0)
      await cluster.pass(random.below(300))
      const leader = cluster.leader(TOPIC)
      const victims = fault === 'blackout' ? cluster.hosts : fault === 'isolate' ? [] : [leader]
      if (fault === 'isolate') isolate(cluster, leader)
      for (const host of victims) cluster.kill(host, fault === 'crash' ? 'crash' : 'power cut')
      await cluster.pass(random.below(3000))
      cluster.simulation.network.heal()
      await cluster.run(Promise.all(victims.map((host) => cluster.revive(host))))
      await cluster.untilWhole()
    }
    isRunning = false
    await cluster.run(Promise.all(writers))
    expect(reused, 'SR1: IDs that were given twice').toEqual([])
    const { versions, highestId } = await cluster.run(cluster.client('checker').schemas().export())
    const docs = new Map(versions.map(({ id, schema }) => [id, JSON.parse(schema).doc]))
    expect(
      kept.map((id) => docs.get(id)),
      'SR1: an acknowledged ID is lost',
    ).toEqual(kept.map((id) => String(given.get(id))))
    expect(highestId, 'SR1').toBeGreaterThanOrEqual(Math.max(...given.keys()))
    expect(
      versions.filter(({ version }) => version > 1),
      'SR2: incompatible versions',
    ).toEqual([])
  },
)

it('SR1: an ID is not acknowledged before it is committed', async () => {
  const cluster = await SimCluster.start({ seed: SEED })
  await cluster.run(cluster.client('first').schemas().register('a', numbered(0)))
  const leader = cluster.leader(TOPIC)
  isolate(cluster, leader)
  const body = new TextEncoder().encode(JSON.stringify({ schema: '"int"' }))
  const { status } = await cluster.call(leader, 'SchemaRegistry', 0, {
    method: 'POST',
    target: '/subjects/b/versions',
    body,
    timeoutMs: 100,
  })
  expect(status, 'SR1').toBe(500)
})

it('SR2: a decision that waits for a job sees no other change', async () => {
  const shard = new SchemaShard({
    read: async () => undefined,
    write: async (records) => records.forEach((one) => shard.replay(one)),
    bytesMax: 1e6,
    userPercent: 50,
    countRecoveries: () => 0,
  })
  const next = () =>
    shard.change(undefined, async ({ highestId }) => {
      await Promise.resolve()
      return { records: [{ kind: 'highest-id', value: { id: highestId + 1 } }], result: highestId + 1 }
    })
  expect(await Promise.all([next(), next()]), 'SR2').toEqual([1, 2])
})

it('SR3: a deposed leader does not deny a schema that its successor has stored', async () => {
  const cluster = await SimCluster.start({ seed: SEED })
  await cluster.run(cluster.client('first').schemas().register('a', numbered(0)))
  const leader = cluster.leader(TOPIC)
  isolate(cluster, leader)
  const id = await cluster.run(
    cluster.client('second', { requestTimeoutMs: 30_000 }).schemas().register('b', numbered(1)),
  )
  expect(await ask(cluster, leader, `/schemas/ids/${id}`), 'SR3').toBe(500)
})

it('SR4: validation accepts a new ID at once, forgets a deleted one, and continues without the registry', async () => {
  const cluster = await SimCluster.start({
    seed: SEED,
    settings: { 'schema.registry.replication.factor': '1' },
  })
  // It must outwait a failed lookup, or the producer would retry without seeing the response.
  const client = cluster.client('app', { requestTimeoutMs: 5000 })
  const schemas = client.schemas()
  const register = async (number) =>
    (await cluster.run(schemas.serde({ subject: 't-value', ...numbered(number) }))).serialize(
      Uint8Array.of(1),
    )
  const first = await register(1)
  const registry = cluster.leader(TOPIC)
  await cluster.createTopic('t', {
    assignments: [cluster.hosts.filter((host) => host !== registry).map(({ id }) => id)],
    configs: { 'confluent.value.schema.validation': 'true' },
  })
  const producer = client.producer({ deliveryTimeoutMs: 20_000 })
  const send = async (value) =>
    (await cluster.run(outcome(producer.send({ topic: 't', value })))).code ?? 'NONE'
  expect(await send(first)).toBe('NONE')
  const second = await register(2)
  expect(await send(second), 'SR4').toBe('NONE')
  await cluster.run(schemas.delete('t-value', { version: 1 }))
  await cluster.pass(5001)
  expect(await send(first), 'SR4').toBe('INVALID_RECORD')
  const third = await register(3)
  cluster.kill(registry, 'crash')
  await cluster.pass(10_000)
  expect(await send(second), 'SR4').toBe('NONE')
  const waiting = outcome(producer.send({ topic: 't', value: third }))
  const reader = client.consumer({
    topics: ['t'],
    from: 'beginning',
    untilEnd: true,
    value: await cluster.run(schemas.deserializer({ timeoutMs: 100 })),
    onDeserializeError: 'skip',
  })
  const offsets = (async () => {
    for await (const { offset } of reader) return offset
  })()
  await cluster.pass(6000)
  await cluster.run(cluster.revive(registry))
  expect(await cluster.run(waiting), 'SR4').toMatchObject({ offset: 3 })
  expect(await cluster.run(offsets), 'a record was skipped while the registry was down').toBe(0)
})
