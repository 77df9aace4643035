/**
 * A cluster of three brokers through each fault by itself (docs/development/faults.md section 4), under load, and what it refuses. What
 * happens when faults come together is cluster-swarm.test.ts.
 */
import { describe, expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import { liveBrokers } from '../../../../src/metadata/cluster-image.ts'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { makeBatch, produceRequest } from '../../../broker/support/batches.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import {
  formatSaid,
  SESSION_MS,
  SimCluster,
  type Host,
  type SimClusterOptions,
} from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PLACES = [
  { topic: TOPIC, partition: 0 },
  { topic: TOPIC, partition: 1 },
]

/** A whole cluster with a topic of three replicas, and clients at work on it. */
async function underLoad(
  options: SimClusterOptions = {},
): Promise<{ cluster: SimCluster; load: ClusterLoad }> {
  const cluster = await SimCluster.start(options)
  await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3], [2, 3, 1]] }) // prettier-ignore
  const load = new ClusterLoad(cluster, {
    places: PLACES,
    producers: [{}, { lingerMs: 5 }],
    consumers: [100_000, 300],
  })
  await load.progress()
  return { cluster, load }
}

/** Partition 0 is led by another than `host`, and takes records. */
async function untilTaken(cluster: SimCluster, load: ClusterLoad, host: Host): Promise<void> {
  await cluster.run(() => cluster.hasImage && ![null, host].includes(cluster.leader(TOPIC)), 5 * SESSION_MS)
  await load.progress()
}

function others(cluster: SimCluster, host: Host): string[] {
  return cluster.hosts.filter((other) => other !== host).map(({ name }) => name)
}

describe('A cluster', () => {
  it('has brokers that see themselves as live as soon as they serve', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const cluster = new SimCluster({ seed })
      const knowing = cluster.hosts.map(async (host) => {
        const { image } = await cluster.begin(host)
        return liveBrokers(image).some(({ id }) => id === host.id)
      })
      expect(await cluster.run(Promise.all(knowing))).toEqual([true, true, true])
    }
  })

  it('starts, elects a controller, creates a topic with three replicas, and produces and fetches without a warning', async () => {
    const { cluster, load } = await underLoad()
    expect(cluster.partition(TOPIC)).toMatchObject({ leader: 1, isr: [1, 2, 3] })
    await load.progress(300)
    await load.finish()
    expect(cluster.saidSince(0).map(formatSaid)).toEqual([])
  })

  it('S6: writes no metadata while it is idle', async () => {
    const { cluster, load } = await underLoad()
    const before = cluster.partition(TOPIC)
    await cluster.pass(6 * SESSION_MS)
    expect(cluster.partition(TOPIC)).toEqual(before)
    await load.finish()
  })

  it.each(['crash', 'power cut', 'close'] as const)(
    'R1: loses nothing after the %s of a leader, which then rejoins the ISR',
    async (how) => {
      const { cluster, load } = await underLoad()
      const host = cluster.leader(TOPIC)!
      void cluster.end(host, how)
      await untilTaken(cluster, load, host)
      void cluster.revive(host)
      await cluster.untilWhole()
      await load.progress()
      await load.finish()
    },
  )

  it('S3: replaces a leader that was also the controller within the session timeout plus one second', async () => {
    const sessionMs = 9000
    const settings = {
      'broker.session.timeout.ms': String(sessionMs),
      'broker.heartbeat.interval.ms': '2000',
    }
    const { cluster, load } = await underLoad({ settings })
    const host = cluster.controller!
    await cluster.createTopic('led', {
      assignments: [[host.id, ...others(cluster, host).map((name) => Number(name.slice(1)))]],
    })
    const killedMs = cluster.simulation.nowMs
    cluster.kill(host, 'crash')
    await cluster.run(() => ![null, host].includes(cluster.leader('led')))
    expect(cluster.simulation.nowMs - killedMs).toBeLessThan(sessionMs + 1000)
    void cluster.revive(host)
    await cluster.untilWhole()
    await load.finish()
  })

  it('D4: a broker whose disk fails during startup stops with the cause instead of waiting forever', async () => {
    const cluster = await SimCluster.start()
    const controller = cluster.controller!
    const [leader, host] = cluster.hosts.filter((other) => other !== controller) as [Host, Host]
    await cluster.createTopic('led', {
      assignments: [[leader.id, host.id]],
      configs: { 'min.insync.replicas': '1' },
    })
    cluster.kill(host, 'power cut')
    const client = cluster.client('writer')
    await cluster.run(client.producer().send({ topic: 'led', value: 'news' }))
    const path = (name: string): boolean => name.includes('/led-0/') && name.endsWith('.log')
    const restore = host.node.disk.fail({ kind: 'append', path, isSticky: true })
    // Its leader is near and the controller far: it has records to write before it is let in.
    const { network } = cluster.simulation
    for (const [from, to] of [
      [host.name, controller.name],
      [controller.name, host.name],
    ] as const)
      // prettier-ignore
      network.delay(from, to, [200, 300])
    const code = cluster.revive(host).then(
      () => 'NONE',
      (error: unknown) => (error as { code: string }).code,
    )
    expect(await cluster.run(code)).toBe('LOG_DIRECTORY_FAILED')
    restore()
    network.heal()
    void cluster.revive(host)
    await cluster.untilWhole()
    await cluster.run(client.close())
  })

  it('R6, ND-2: loses nothing when a leader pauses for longer than its session', async () => {
    const { cluster, load } = await underLoad()
    const host = cluster.leader(TOPIC)!
    host.node.pause()
    await untilTaken(cluster, load, host)
    host.node.resume()
    await cluster.untilWhole()
    expect(host.node.generation, 'it went on, and was not started again').toBe(1)
    await load.progress()
    await load.finish()
  })

  it('RP-12: loses nothing when a leader returns from a power cut before its session expires, and starts a new epoch', async () => {
    const { cluster, load } = await underLoad()
    const host = cluster.leader(TOPIC)!
    const { leaderEpoch } = cluster.partition(TOPIC)
    const brokerEpoch = cluster.image.brokers.get(host.id)!.epoch
    cluster.kill(host, 'power cut')
    await cluster.run(cluster.revive(host), SESSION_MS)
    await cluster.untilWhole()
    expect(cluster.partition(TOPIC).leaderEpoch).toBeGreaterThan(leaderEpoch)
    expect(cluster.image.brokers.get(host.id)!.epoch).toBeGreaterThan(brokerEpoch)
    await load.progress()
    await load.finish()
  })

  it('RP-13: loses nothing when all brokers lose power at once', async () => {
    const { cluster, load } = await underLoad()
    for (const host of cluster.hosts) cluster.kill(host, 'power cut')
    await cluster.pass(500)
    for (const host of cluster.hosts) void cluster.revive(host)
    await cluster.untilWhole()
    await load.progress()
    await load.finish()
  })

  it.each(['both ways', 'to the others', 'from the others'] as const)(
    'loses nothing when a leader is cut off %s',
    async (way) => {
      const { cluster, load } = await underLoad()
      const { network } = cluster.simulation
      const host = cluster.leader(TOPIC)!
      for (const other of others(cluster, host)) {
        if (way !== 'from the others') network.cut(host.name, other)
        if (way !== 'to the others') network.cut(other, host.name)
      }
      await untilTaken(cluster, load, host)
      network.heal()
      await cluster.untilWhole()
      await load.progress()
      await load.finish()
    },
  )

  it('continues without a follower that is cut off, and adds it to the ISR again', async () => {
    const { cluster, load } = await underLoad()
    const host = cluster.host(3)
    cluster.simulation.network.partition([host.name], others(cluster, host))
    await cluster.run(() => !cluster.partition(TOPIC).isr.includes(3), 5 * SESSION_MS)
    await load.progress()
    cluster.simulation.network.heal()
    await cluster.untilWhole()
    // What was dialled while the link was cut is given up after 5 s, which is longer than a session here: it is fenced once more.
    await cluster.pass(2 * 5000)
    await cluster.untilWhole()
    await load.finish()
  })

  it('MQ-4: elects another controller when the active one is cut off, and the old controller resigns', async () => {
    const { cluster, load } = await underLoad()
    const host = cluster.controller!
    cluster.simulation.network.partition([host.name], others(cluster, host))
    await cluster.run(() => ![null, host].includes(cluster.controller))
    await cluster.run(() =>
      cluster.said.some(
        ({ node, fields }) => node === host.name && fields['event'] === 'controller.inactive',
      ),
    )
    await load.progress()
    cluster.simulation.network.heal()
    await cluster.untilWhole()
    await load.finish()
  })

  it("continues while a partition's leader and the controller cannot reach each other", async () => {
    const { cluster, load } = await underLoad()
    const controller = cluster.controller!
    const place = PLACES.find(({ partition }) => cluster.leader(TOPIC, partition) !== controller)!
    const host = cluster.leader(TOPIC, place.partition)!
    cluster.simulation.network.partition([host.name], [controller.name])
    await cluster.pass(4 * SESSION_MS)
    await load.progress(20, 20 * SESSION_MS)
    cluster.simulation.network.heal()
    await cluster.untilWhole()
    await load.finish()
  })

  it('ND-9: survives a rolling restart under load without waiting for a session to expire', async () => {
    const { cluster, load } = await underLoad()
    for (const host of cluster.hosts) {
      await cluster.run(cluster.end(host, 'close'), SESSION_MS)
      await load.progress(10, SESSION_MS)
      void cluster.revive(host)
      await cluster.untilWhole()
    }
    await load.finish()
    expect(load.outcomes.get('acknowledged')).toBe(load.ackedCount)
    expect(cluster.said.filter(({ fields }) => fields['event'] === 'controller.session_expired')).toEqual([])
  })

  it('R7, R13: rejects acks=all below min.insync.replicas, and accepts records again when the replicas return', async () => {
    const cluster = await SimCluster.start()
    await cluster.createTopic(TOPIC, { assignments: [[1, 2]] })
    const produce = async (): Promise<string> => {
      const request = produceRequest({ name: TOPIC }, makeBatch(), { timeoutMs: 1000 })
      const { responses } = await cluster.call(cluster.leader(TOPIC)!, 'Produce', 11, request)
      return errorByCode(responses[0]!.partitionResponses[0]!.errorCode).name
    }
    expect(await produce()).toBe('NONE')
    cluster.kill(cluster.host(2), 'crash')
    await cluster.run(() => cluster.partition(TOPIC).isr.length === 1)
    expect(await produce()).toBe('NOT_ENOUGH_REPLICAS')
    expect(cluster.partition(TOPIC)).toMatchObject({ isr: [1], eligibleLeaderReplicas: [2] })
    void cluster.revive(cluster.host(2))
    await cluster.untilWhole()
    expect(await produce()).toBe('NONE')
  })

  it('F-DISK, M10: copies all data to a broker that has lost its disk', async () => {
    const { cluster, load } = await underLoad()
    const host = cluster.host(2)
    cluster.kill(host, 'power cut')
    cluster.wipe(host)
    await load.progress()
    void cluster.revive(host)
    await cluster.untilWhole()
    await load.progress()
    await load.finish()
  })

  it('F-DISK: accepts a broker with a new disk, however long it has waited for the other brokers to start', async () => {
    const cluster = await SimCluster.start()
    for (const host of cluster.hosts) cluster.kill(host, 'crash')
    cluster.wipe(cluster.host(1))
    const starting = cluster.revive(cluster.host(1))
    await cluster.pass(3 * SESSION_MS)
    for (const id of [2, 3]) void cluster.revive(cluster.host(id))
    await cluster.run(starting)
    await cluster.untilWhole()
  })

  it.each(['the controller', 'another'])(
    'reports a topic as created only when every live broker serves it, although %s is slow',
    async (which) => {
      const cluster = await SimCluster.start()
      const slow = cluster.hosts.find(
        (host) => (host === cluster.controller) === (which === 'the controller'),
      )!
      slow.node.disk.latency = { ...USUAL_LATENCY, names: [100, 100] }
      const topic = { name: 'new', numPartitions: 3, replicationFactor: 3, assignments: [], configs: [] }
      const request = { topics: [topic], timeoutMs: 30_000, validateOnly: false }
      const { topics } = await cluster.call(cluster.controller!, 'CreateTopics', 7, request)
      expect(topics[0]!.errorCode).toBe(0)
      const leaders = cluster.hosts.map(({ broker }) =>
        [0, 1, 2].map((index) => {
          const found = broker!.view.partitions.lookupReplica('new', index)
          return typeof found === 'string' ? found : found.leaderId
        }),
      )
      const expected = [0, 1, 2].map((index) => cluster.partition('new', index).leader)
      expect(leaders).toEqual([expected, expected, expected])
    },
  )

  it('shuts down all brokers at once', async () => {
    const { cluster, load } = await underLoad()
    await load.finish()
    await cluster.run(Promise.all(cluster.hosts.map(({ broker }) => broker!.close())), 10_000)
    for (const host of cluster.hosts) {
      cluster.kill(host, 'crash')
      void cluster.revive(host)
    }
    await cluster.untilWhole()
  })

  it('S7: is deterministic for a seed', async () => {
    const life = async (): Promise<string> => {
      const { cluster, load } = await underLoad({ seed: 'twice' })
      cluster.kill(cluster.leader(TOPIC)!, 'power cut')
      await cluster.pass(2 * SESSION_MS)
      load.check()
      return cluster.simulation.trace.hash
    }
    expect(await life()).toBe(await life())
  })
})
