/** Failover on evidence that a process has exited, and what happens when the evidence is false (docs/development/faults.md R18, R19). */
import { describe, expect, it } from 'vitest'
import { errorCode } from '../../../../src/protocol/errors.ts'
import { HOLD_DOWN_MS } from '../../../../src/rpc/exit-detector.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { type Host, PORT, SimCluster } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PLACE = { topic: TOPIC, partition: 0 }
const SESSION_MS = 9000
const DEFAULT_TIMEOUTS = {
  'broker.session.timeout.ms': String(SESSION_MS),
  'broker.heartbeat.interval.ms': '2000',
  'replica.lag.time.max.ms': '30000',
  'controller.quorum.election.timeout.ms': '300',
  'controller.quorum.fetch.timeout.ms': '2000',
}
const DEFAULT_BACKOFF = { retryBackoffMs: 50, retryBackoffMaxMs: 1000 }

/** A cluster with default timeouts and one partition, which `victim` leads. */
async function start(seed: string, role: 'controller' | 'broker', configs: Record<string, string> = {}) {
  const cluster = await SimCluster.start({ seed, settings: DEFAULT_TIMEOUTS })
  const controller = cluster.controller!
  const victim = role === 'controller' ? controller : cluster.hosts.find((host) => host !== controller)!
  const others = cluster.hosts.filter((host) => host !== victim)
  await cluster.createTopic(TOPIC, { assignments: [[victim, ...others].map(({ id }) => id)], configs })
  await cluster.untilWhole()
  return { cluster, controller, victim, others }
}

function startLoad(cluster: SimCluster, everyMs = 200): ClusterLoad {
  return new ClusterLoad(cluster, { places: [PLACE], producers: [{ everyMs }], consumers: [100_000] })
}

function countOf(cluster: SimCluster, event: string): number {
  return cluster.said.filter(({ fields }) => fields['event'] === event).length
}

/** What a firewall does that rejects packets in both directions. */
function reject({ simulation: { network } }: SimCluster, host: Host, others: readonly Host[]): void {
  for (const { name } of others) {
    network.refuse(name, host.name)
    network.refuse(host.name, name)
    network.reset(name, host.name)
  }
}

/** Virtual ms from a fault until a new record has been written and read. */
async function pauseAfter(cluster: SimCluster, fault: () => void): Promise<number> {
  const producer = cluster.client('writer', DEFAULT_BACKOFF).producer()
  const consumer = cluster.client('reader', DEFAULT_BACKOFF).consumer({ topics: [TOPIC], from: 'beginning' })
  const records = consumer[Symbol.asyncIterator]()
  const roundTrip = () => cluster.run(Promise.all([producer.send({ ...PLACE, value: 'v' }), records.next()]))
  await roundTrip()
  const startMs = cluster.simulation.nowMs
  fault()
  await roundTrip()
  return cluster.simulation.nowMs - startMs
}

describe('A leader that sends heartbeats but applies no metadata', () => {
  it('R8: reports no end offset once it is replaced', async () => {
    const { cluster, victim, others } = await start('stalled leader', 'broker')
    await cluster.createTopic('sole', { assignments: [[victim.id]] })
    await cluster.untilWhole()
    const endError = async (name: string) => {
      const request = {
        replicaId: -1,
        topics: [{ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
      }
      return (await cluster.call(victim, 'ListOffsets', 7, request)).topics[0]!.partitions[0]!.errorCode
    }
    const keepFull = () => void (victim.node.disk.freeBytes = 0)
    const admin = cluster.client('admin').admin()
    void admin.createTopics([{ name: 'later', assignments: [[others[0]!.id]] }]).catch(() => undefined)
    const leaderId = () =>
      others[0]!.broker!.view.controller.image.topicsByName.get(TOPIC)!.partitions[0]!.leader
    await cluster.run(() => keepFull() ?? leaderId() !== victim.id)
    for (const waitMs of [1000, 2 * SESSION_MS]) {
      const endMs = cluster.simulation.nowMs + waitMs
      await cluster.run(() => keepFull() ?? cluster.simulation.nowMs > endMs)
      expect(countOf(cluster, 'controller.broker_stalled')).toBe(1)
      expect([await endError(TOPIC), await endError('sole')]).toEqual([errorCode('OFFSET_NOT_AVAILABLE'), 0])
    }
  })
})

describe('A killed leader', () => {
  it.each([1, 2, 3])('is replaced within a tenth of the session timeout (seed %i)', async (seed) => {
    const { cluster, victim } = await start(`kill ${seed}`, 'broker')
    expect(await pauseAfter(cluster, () => cluster.kill(victim, 'crash'))).toBeLessThan(0.1 * SESSION_MS)
    expect(countOf(cluster, 'controller.broker_exited')).toBe(1)
  })

  it.each([1, 2, 3])('that was the controller is replaced in one election (seed %i)', async (seed) => {
    const { cluster, victim, others } = await start(`kill controller ${seed}`, 'controller')
    const { epoch } = victim.broker!.view.controller
    expect(await pauseAfter(cluster, () => cluster.kill(victim, 'crash'))).toBeLessThan(0.1 * SESSION_MS)
    expect(others[0]!.broker!.view.controller.epoch).toBe(epoch + 1)
  })

  it('is noticed soon by clients that have been retrying for a second', async () => {
    for (const seed of [1, 2, 3]) {
      const { cluster, controller, victim } = await start(`slow failover ${seed}`, 'broker')
      const pauseMs = await pauseAfter(cluster, () => {
        cluster.simulation.network.clog(victim.name, controller.name, 500)
        cluster.kill(victim, 'crash')
        cluster.simulation.network.clog(controller.name, victim.name, 900)
      })
      expect(pauseMs).toBeGreaterThan(900)
      expect(pauseMs).toBeLessThan(1200)
    }
  })

  it('is fenced early each time that it is restarted and killed, and loses nothing', async () => {
    const { cluster, victim } = await start('crash loop', 'broker')
    const load = startLoad(cluster)
    for (let count = 1; count <= 3; count++) {
      await load.progress(3)
      cluster.kill(victim, 'crash')
      await cluster.run(() => countOf(cluster, 'controller.broker_exited') === count, 0.1 * SESSION_MS)
      await cluster.run(cluster.revive(victim))
      await cluster.untilWhole()
    }
    await load.finish()
    expect(countOf(cluster, 'peer.falsely_suspected')).toBe(0)
  })

  it('stays eligible only until it registers without a clean shutdown', async () => {
    const { cluster, victim } = await start('eligible', 'broker', { 'min.insync.replicas': '3' })
    cluster.kill(victim, 'crash')
    await cluster.run(() => cluster.leader(TOPIC) !== victim, 0.1 * SESSION_MS)
    expect(cluster.partition(TOPIC).eligibleLeaderReplicas).toEqual([victim.id])
    const { epoch } = cluster.image.brokers.get(victim.id)!
    void cluster.revive(victim)
    await cluster.run(() => cluster.image.brokers.get(victim.id)!.epoch > epoch)
    expect(cluster.partition(TOPIC).eligibleLeaderReplicas).toEqual([])
  })

  it('loses nothing when the other brokers are killed right after it', async () => {
    const { cluster, victim, others } = await start('all killed', 'broker')
    const load = startLoad(cluster, 20)
    await load.progress()
    for (const host of [victim, ...others]) {
      cluster.kill(host, 'crash')
      await cluster.pass(300)
    }
    expect(countOf(cluster, 'controller.broker_exited')).toBe(1)
    await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    await cluster.untilWhole()
    await load.finish()
  })
})

describe('Without evidence', () => {
  it('R19: an unresponsive leader keeps its session', async () => {
    const { cluster, victim } = await start('silent', 'broker')
    expect(await pauseAfter(cluster, () => cluster.kill(victim, 'power cut'))).toBeGreaterThan(7000)
    expect(countOf(cluster, 'peer.exited')).toBe(0)
  })

  it('R19: reset connections move no leader', async () => {
    const { cluster, victim, others } = await start('reset', 'controller')
    const { endOffset } = cluster.image
    for (const { name } of others) cluster.simulation.network.reset(name, victim.name)
    await cluster.pass(2000)
    expect(cluster.image.endOffset).toBe(endOffset)
    expect(countOf(cluster, 'peer.exited')).toBe(0)
  })

  it('R19: a stale address that refuses connections does not count', async () => {
    const { cluster, controller, victim } = await start('stale', 'broker')
    const voters = cluster.hosts.map(
      ({ id, name }) => `${id}@${id === victim.id ? `${controller.name}:1` : `${name}:${PORT}`}`,
    )
    for (const host of cluster.hosts.filter((each) => each !== victim))
      await cluster.restart(host, 'close', { 'controller.quorum.voters': voters.join() })
    await cluster.untilWhole()
    const exitCount = countOf(cluster, 'peer.exited')
    cluster.kill(victim, 'power cut')
    await cluster.run(() => cluster.image.brokers.get(victim.id)!.isFenced)
    expect(countOf(cluster, 'peer.exited')).toBe(exitCount)
  })
})

describe('False suspicion', () => {
  it.each(['broker', 'controller'] as const)('R18: of a %s loses nothing', async (role) => {
    const { cluster, victim, others } = await start(`false ${role}`, role)
    const load = startLoad(cluster, 50)
    await load.progress()
    reject(cluster, victim, others)
    await cluster.run(() => cluster.leader(TOPIC) !== victim, 0.2 * SESSION_MS)
    await load.progress()
    cluster.simulation.network.heal()
    await cluster.untilWhole()
    await load.finish()
  })

  it('R18: causes no unclean election', async () => {
    const { cluster, controller, victim } = await start('unclean', 'broker')
    const follower = cluster.hosts.find((host) => host !== victim && host !== controller)!
    const configs = { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' }
    await cluster.createTopic('risky', { assignments: [[victim.id, follower.id]], configs })
    await cluster.run(cluster.end(follower, 'close'))
    await cluster.run(cluster.client('writer').producer().send({ topic: 'risky', value: 'only copy' }))
    cluster.simulation.network.partition([victim.name], [follower.name])
    await cluster.run(cluster.revive(follower))
    expect(cluster.partition('risky').isr).toEqual([victim.id])
    expect(cluster.controller).toBe(controller)

    const exitCount = countOf(cluster, 'peer.exited')
    reject(cluster, victim, [controller])
    await cluster.pass(2000)
    expect(countOf(cluster, 'peer.exited')).toBeGreaterThan(exitCount)
    expect(cluster.leader('risky')).toBe(victim)
    await cluster.run(() => cluster.leader('risky') === follower, SESSION_MS)
  })

  it('R18: stops the old leader from reporting a stale end offset', async () => {
    const { cluster, victim, others } = await start('stale end', 'broker')
    reject(cluster, victim, others)
    await cluster.run(() => cluster.leader(TOPIC) !== victim)
    await cluster.pass(2500)
    const partitions = [{ partitionIndex: 0, timestamp: -1 }]
    const request = { replicaId: -1, topics: [{ name: TOPIC, partitions }] }
    const { topics } = await cluster.call(victim, 'ListOffsets', 7, request)
    expect(topics[0]!.partitions[0]!.errorCode).not.toBe(0)
  })

  it('R19: by one voter does not replace the quorum leader', async () => {
    const { cluster, victim, others } = await start('one voter', 'controller')
    const { epoch } = victim.broker!.view.controller
    reject(cluster, victim, [others[0]!])
    await cluster.pass(3000)
    expect(countOf(cluster, 'peer.exited')).toBe(2)
    expect(cluster.hosts.map(({ broker }) => broker!.view.controller.epoch)).toEqual([epoch, epoch, epoch])
  })

  it('R19: fences a broker once, however often its links fail', async () => {
    const { cluster, victim, others } = await start('flap', 'broker')
    const load = startLoad(cluster, 2000)
    const endMs = cluster.simulation.nowMs + 1.5 * HOLD_DOWN_MS
    while (cluster.simulation.nowMs < endMs) {
      reject(cluster, victim, others)
      await cluster.pass(500)
      cluster.simulation.network.heal()
      await cluster.pass(8000)
    }
    const fenced = cluster.said.filter(({ fields }) => fields['event'] === 'controller.broker_exited')
    expect(fenced.map(({ fields }) => fields['brokerId'])).toEqual([victim.id])
    await load.finish()

    // After a stable period, evidence counts again.
    await cluster.pass(HOLD_DOWN_MS)
    cluster.kill(victim, 'crash')
    await cluster.run(() => cluster.image.brokers.get(victim.id)!.isFenced, 0.1 * SESSION_MS)
  })
})

it.each([200, 500])('keeps the controller of an idle cluster with a fetch timeout of %d ms', async (ms) => {
  const settings = { ...DEFAULT_TIMEOUTS, 'controller.quorum.fetch.timeout.ms': String(ms) }
  const cluster = await SimCluster.start({ seed: 'short fetch timeout', settings })
  const admin = cluster.client('admin').admin()
  const { leaderEpoch } = await cluster.run(admin.describeQuorum())
  await cluster.pass(20_000)
  expect(await cluster.run(admin.describeQuorum())).toMatchObject({ leaderEpoch })
})
