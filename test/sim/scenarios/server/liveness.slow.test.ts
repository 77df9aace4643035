/**
 * At a random moment one machine's fault becomes permanent, and the other two keep being restarted. After that, every operation
 * must succeed on those two. SEED and SEEDS select the runs.
 */
import { expect, it } from 'vitest'
import { Admin } from '../../../../src/client/admin/admin.ts'
import { clientApiList } from '../../../../src/protocol/apis.ts'
import { recordRequests } from '../../../support/record-requests.ts'
import { seedFromEnv } from '../../../support/seed.ts'
import { EXEMPT_APIS, OPERATIONS, replaceMachine, valuesOf } from '../../support/every-operation.ts'
import { MirrorWorld } from '../../support/mirror-world.ts'
import { SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const FIRST_SEED = seedFromEnv('liveness')
const SEEDS = Number(process.env.SEEDS ?? 6)
const STEPS = 7
const TOPICS = ['t0', 't1', 't2']
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
  'group.initial.rebalance.delay.ms': '0',
  'remote.log.storage.system.enable': 'true',
  'remote.log.storage.url': 's3://bucket/cluster',
}

const LOSSES = {
  'power cut': (cluster, host) => cluster.kill(host, 'power cut'),
  'clean stop': (cluster, host) => void cluster.end(host, 'close'),
  pause: (_, host) => host.node.pause(),
  // Clients still reach it, and it tells them what it knew last.
  'network partition'({ simulation }, host) {
    simulation.network.partition(
      [host.name],
      ['b1', 'b2', 'b3', 'b4'].filter((name) => name !== host.name),
    )
  },
}

/** @returns The lost machine, and the acknowledged values by topic. */
async function loseOneMachine(cluster, history) {
  const random = cluster.simulation.stream('liveness')
  const pick = (items) => items[random.below(items.length)]
  const client = cluster.client('early', { requestTimeoutMs: 10_000 })
  for (const name of TOPICS) await cluster.createTopic(name, { partitions: 1 })
  // The other services are first used without the machine.
  for (const use of [
    () => client.admin().listGroupOffsets(['g']),
    () => client.producer({ transactionalId: 'early' }).initTransactions(),
    () => client.keys().put('early', ''),
    () => client.schemas().register('early', { schema: '"int"' }),
  ])
    if (random.below(3) === 0) await cluster.run(use())
  const producer = client.producer()
  const acknowledged = Object.fromEntries(TOPICS.map((topic) => [topic, []]))
  const [lost, lossStep] = [pick(cluster.hosts), random.below(STEPS)]
  const start = (host) => {
    history.push(`start ${host.id}`)
    void cluster.revive(host)
  }
  for (let step = 0; step < STEPS; step++) {
    for (const topic of TOPICS)
      producer.send({ topic, value: `${step}` }).then(
        () => acknowledged[topic].push(`${step}`),
        () => undefined,
      )
    await cluster.pass(random.below(20))
    if (step === lossStep) {
      const loss = pick(Object.keys(LOSSES))
      history.push(`lose ${lost.id} by ${loss}`)
      if (lost.node.isUp) LOSSES[loss](cluster, lost)
    }
    const host = pick(cluster.hosts.filter((each) => each !== lost || step < lossStep))
    const wasUp = host.node.isUp
    if (wasUp) {
      const how = pick(['close', 'close', 'crash', 'power cut'])
      history.push(`${how} ${host.id}`)
      await cluster.run(cluster.end(host, how))
    }
    if (!wasUp || random.below(3) > 0) start(host)
    await cluster.pass(random.below(2 * SESSION_MS))
  }
  const others = cluster.hosts.filter((host) => host !== lost)
  for (const host of others) if (!host.node.isUp) start(host)
  await cluster.run(() => others.every(({ broker }) => broker !== null))
  await cluster.pass(5 * SESSION_MS)
  cluster.simulation.node('early').crash()
  return { lost, acknowledged }
}

/** The topics with a partition that rightly waits: no commit point, verified shutdown or second candidate can prove a surviving log complete. */
function findWaitingTopics(cluster, lostId) {
  const waiting = new Set()
  for (const { name, partitions } of cluster.image.topicsByName.values())
    for (const partition of partitions.filter(({ leader }) => leader === null)) {
      const candidates = [
        ...partition.isr,
        ...partition.eligibleLeaderReplicas,
        ...partition.lastKnownEligibleLeaders,
      ]
      const isUnprovable =
        candidates.includes(lostId) &&
        new Set(candidates).size < 3 &&
        partition.commitPoint === undefined &&
        (partition.verifiedReplicas ?? []).every((id) => id === lostId)
      expect(isUnprovable, `${name} has no leader: ${JSON.stringify(partition)}`).toBe(true)
      waiting.add(name)
    }
  return waiting
}

/** @returns The names of the admin's methods that it has called. */
async function runOperations(cluster, lostId, waiting = new Set()) {
  const mirrors = Object.assign(new MirrorWorld(), { east: cluster, simulation: cluster.simulation })
  const client = cluster.client('app', { requestTimeoutMs: 30_000 })
  const called = new Set()
  const admin = new Proxy(client.admin(), {
    get: (target, name) => (called.add(name), target[name].bind(target)),
  })
  const until = async (holds) => {
    while (!(await holds())) await mirrors.sleep(250)
  }
  const scene = {
    cluster,
    client,
    admin,
    lostId,
    mirrors,
    source: await mirrors.startNorth(),
    pass: mirrors.sleep,
    until,
  }
  const operations = OPERATIONS.filter(([, ...topics]) => !topics.some((topic) => waiting.has(topic)))
  for (const [operation] of waiting.size === 0 ? [...operations, [replaceMachine]] : operations)
    await cluster.run(operation(scene)).catch((cause) => {
      throw new Error(`${operation.name}: ${cause.message}`, { cause })
    })
  return called
}

it('S3: every API and every method of the admin works with one broker stopped', async () => {
  const cluster = await SimCluster.start({ settings: SETTINGS })
  await cluster.run(cluster.end(cluster.host(3), 'close'))
  await cluster.pass(2 * SESSION_MS)
  const sent = recordRequests()
  const called = await runOperations(cluster, 3)
  const unsent = clientApiList.map(({ name }) => name).filter((name) => !sent.includes(name))
  expect(unsent.sort()).toEqual(Object.keys(EXEMPT_APIS).sort())
  expect(Object.getOwnPropertyNames(Admin.prototype).filter((name) => !called.has(name))).toEqual([
    'constructor',
  ])
})

it.each(Array.from({ length: SEEDS }, (_, index) => index))(
  'S3: every operation works with two of three machines, run %i',
  async (index) => {
    const cluster = await SimCluster.start({ seed: FIRST_SEED + index, settings: SETTINGS })
    const history = []
    const describe = () => `SEED=${FIRST_SEED + index}: ${history.join(', ')}`
    try {
      const { lost, acknowledged } = await loseOneMachine(cluster, history)
      const waiting = findWaitingTopics(cluster, lost.id)
      if (waiting.size > 0) console.log(`${describe()}: waiting for the machine: ${[...waiting].join()}`)
      const client = cluster.client('late', { requestTimeoutMs: 30_000 })
      for (const topic of TOPICS.filter((each) => !waiting.has(each))) {
        await cluster.run(client.producer().send({ topic, value: 'last' }))
        expect(await cluster.run(valuesOf(client, topic))).toEqual(
          expect.arrayContaining([...acknowledged[topic], 'last']),
        )
      }
      await runOperations(cluster, lost.id, waiting)
    } catch (cause) {
      throw new Error(`${describe()}: ${cause.message}\n${cluster.describe()}\n${cluster.tail(15)}`, {
        cause,
      })
    }
  },
)
