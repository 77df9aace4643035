/**
 * Groups in a cluster of three: what was committed is told by every later coordinator, and by none before it knows all of it
 * (docs/development/faults.md G4, G5, CG-1, CG-2, CG-3). Raw clients ask every broker, whoever coordinates.
 */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Membership } from '../../../../../src/broker/cluster/membership.ts'
import { USUAL_LATENCY } from '../../../../../src/env/sim/sim-disk.ts'
import type { RequestInputOf } from '../../../../../src/protocol/apis.ts'
import { errorByCode } from '../../../../../src/protocol/errors.ts'
import type { RawClient } from '../../../../support/raw-client.ts'
import { GATEWAY, GatewayCluster } from '../../../support/gateway.ts'
import { SESSION_MS, SimCluster, type Death, type Host } from '../../../support/sim-cluster.ts'

const OFFSETS_TOPIC = '__consumer_offsets'
const SETTINGS = { 'offsets.topic.num.partitions': '3', 'group.initial.rebalance.delay.ms': '0' }
const GROUPS = ['alpha', 'beta', 'gamma', 'delta', 'epsilon']
/** Groups that commit at once. */
const TOGETHER = 10
const SLOW_SYNC_MS = 100
const nameOf = (code: number): string => errorByCode(code).name

function commitOf(groupId: string, offset: number): RequestInputOf<'OffsetCommit'> {
  const partitions = [{ partitionIndex: 0, committedOffset: offset, committedMetadata: '' }]
  return { groupId, topics: [{ name: 'events', partitions }] }
}

/** Commits an offset by way of a broker: `NONE`, or why not. */
async function commit(
  cluster: SimCluster,
  client: RawClient,
  groupId: string,
  offset: number,
): Promise<string> {
  const answer = await cluster.run(client.call('OffsetCommit', 8, commitOf(groupId, offset)))
  return nameOf(answer.topics[0]!.partitions[0]!.errorCode)
}

/** Commits an offset by way of the coordinator, which may have to read its log first. */
async function untilCommitted(
  cluster: SimCluster,
  client: RawClient,
  groupId: string,
  offset: number,
): Promise<void> {
  for (;;) {
    const outcome = await commit(cluster, client, groupId, offset)
    if (outcome === 'NONE') return
    expect(outcome).toBe('COORDINATOR_LOAD_IN_PROGRESS')
    await cluster.pass(10)
  }
}

/** The committed offset as a broker tells it, null for none, or why it does not. */
async function fetch(
  cluster: SimCluster,
  client: RawClient,
  groupId: string,
): Promise<number | string | null> {
  const { groups } = await cluster.run(client.call('OffsetFetch', 8, { groups: [{ groupId, topics: null }] }))
  const { errorCode, topics } = groups[0]!
  return errorCode !== 0 ? nameOf(errorCode) : (topics[0]?.partitions[0]?.committedOffset ?? null)
}

async function find(cluster: SimCluster, host: Host, key: string): Promise<Host | string> {
  const answer = await cluster.call(host, 'FindCoordinator', 3, { key, keyType: 0 })
  return answer.errorCode === 0 ? cluster.host(answer.nodeId) : nameOf(answer.errorCode)
}

/** A whole cluster with a committed offset for each group: its place in the list, plus one. */
async function withOffsets(): Promise<SimCluster> {
  const cluster = await SimCluster.start({ settings: SETTINGS })
  await cluster.createTopic('events', { replicationFactor: 3 })
  for (const [index, group] of GROUPS.entries()) {
    const host = await find(cluster, cluster.host(1), group)
    if (typeof host === 'string') throw new Error(host)
    const client = await cluster.rawClient(host)
    await untilCommitted(cluster, client, group, index + 1)
    client.close()
  }
  await cluster.untilWhole()
  return cluster
}

function others(cluster: SimCluster, host: Host): Host[] {
  return cluster.hosts.filter((other) => other !== host)
}

describe('The coordinators of a cluster', () => {
  it('are spread over its brokers, and every broker names the same coordinator', async () => {
    const cluster = await withOffsets()
    expect(cluster.partition(OFFSETS_TOPIC).replicas).toHaveLength(3)
    const found = new Map<string, Set<unknown>>()
    for (const group of GROUPS) found.set(group, new Set())
    for (const host of cluster.hosts)
      for (const group of GROUPS) found.get(group)!.add(await find(cluster, host, group))
    expect([...found.values()].map(({ size }) => size)).toEqual(GROUPS.map(() => 1))
    expect(new Set([...found.values()].flatMap((hosts) => [...hosts])).size).toBeGreaterThan(1)
  })

  it.each<Death>(['close', 'crash', 'power cut'])(
    'CG-1, G4: return every committed offset through the %s of one coordinator and its return',
    async (how) => {
      const cluster = await withOffsets()
      const host = cluster.leader(OFFSETS_TOPIC)!
      const clients = new Map<Host, RawClient>()
      for (const each of others(cluster, host)) clients.set(each, await cluster.rawClient(each))
      void cluster.end(host, how)
      const told = new Set<string>()
      const ask = async (): Promise<void> => {
        for (const client of clients.values()) {
          for (const [index, group] of GROUPS.entries()) {
            const answer = await fetch(cluster, client, group)
            if (typeof answer === 'string') told.add(answer)
            else expect(answer, group).toBe(index + 1)
          }
        }
      }

      const endMs = cluster.simulation.nowMs + 4 * SESSION_MS
      while (cluster.simulation.nowMs < endMs) {
        await ask()
        await cluster.pass(15)
      }
      const known = ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'COORDINATOR_NOT_AVAILABLE']
      expect([...told].filter((error) => !known.includes(error))).toEqual([])
      void cluster.revive(host)
      await cluster.untilWhole()
      await ask()
      for (const [index, group] of GROUPS.entries()) {
        const coordinator = await find(cluster, cluster.host(2), group)
        if (typeof coordinator === 'string') throw new Error(coordinator)
        expect(await fetch(cluster, await cluster.rawClient(coordinator), group)).toBe(index + 1)
      }
    },
  )

  it('CG-2, CG-3: a replaced coordinator acknowledges nothing, and its uncommitted writes are discarded', async () => {
    const cluster = await withOffsets()
    const [group] = GROUPS
    const host = (await find(cluster, cluster.host(1), group!)) as Host
    const old = await cluster.rawClient(host)
    const { network } = cluster.simulation
    network.partition(
      [host.name],
      others(cluster, host).map(({ name }) => name),
    )
    // It still leads, as far as it knows, with all replicas in sync: it takes the commit, and waits for the others.
    const pending = old.call('OffsetCommit', 8, commitOf(group!, 1000))
    await cluster.run(() => ![null, host].includes(leaderOf(cluster, group!, host)), 6 * SESSION_MS)
    const next = leaderOf(cluster, group!, host)!
    const client = await cluster.rawClient(next)
    await untilCommitted(cluster, client, group!, 2)

    const answer = await cluster.run(pending)
    expect(['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE']).toContain(
      nameOf(answer.topics[0]!.partitions[0]!.errorCode),
    )
    expect(await commit(cluster, old, group!, 1001)).not.toBe('NONE')
    network.heal()
    await cluster.untilWhole()
    expect(await fetch(cluster, client, group!)).toBe(2)
    expect(await fetch(cluster, old, group!)).toBe('NOT_COORDINATOR')
  })

  it('write the commits of many groups on one connection with one sync', async () => {
    const cluster = await SimCluster.start({ settings: SETTINGS })
    await cluster.createTopic('events', { replicationFactor: 3 })
    const host = cluster.host(1)
    const client = await cluster.rawClient(host)
    const groups: string[] = []
    for (let index = 0; groups.length < TOGETHER; index++) {
      if ((await find(cluster, host, `group-${index}`)) !== host) continue
      await untilCommitted(cluster, client, `group-${index}`, 1)
      groups.push(`group-${index}`)
    }
    host.node.disk.latency = { ...USUAL_LATENCY, sync: [SLOW_SYNC_MS, SLOW_SYNC_MS] }
    const startMs = cluster.simulation.nowMs
    const sent = groups.map((group) => client.call('OffsetCommit', 8, commitOf(group, 2)))
    const answers = await cluster.run(Promise.all(sent))
    for (const { topics } of answers) expect(nameOf(topics[0]!.partitions[0]!.errorCode)).toBe('NONE')
    // Two syncs: the one that was under way as the first came, and theirs.
    expect(cluster.simulation.nowMs - startMs).toBeLessThan(3 * SLOW_SYNC_MS)
    for (const group of groups) expect(await fetch(cluster, client, group)).toBe(2)
  })

  it('are not created with fewer replicas only because some brokers have not started yet', async () => {
    const cluster = await SimCluster.start({ settings: SETTINGS })
    const third = cluster.host(3)
    await cluster.run(cluster.end(third, 'crash'))
    await cluster.run(() => cluster.image.brokers.get(3)!.isFenced)

    expect(await find(cluster, cluster.host(1), 'g')).toBeInstanceOf(Object)
    const { replicas, isr } = cluster.partition(OFFSETS_TOPIC)
    expect([replicas.toSorted(), isr.toSorted()]).toEqual([
      [1, 2, 3],
      [1, 2],
    ])
    await cluster.run(cluster.revive(third))
    await cluster.untilWhole()
  })
})

describe('A WebSocket client of any broker', () => {
  it('reaches the coordinators of its groups, and is given the shared address', async () => {
    const cluster = await GatewayCluster.start({ settings: SETTINGS })
    await cluster.createTopic('events', { replicationFactor: 3 })
    const clients: RawClient[] = []
    for (const host of cluster.hosts) clients.push(await cluster.webSocket(host))
    const found = await cluster.run(clients[0]!.call('FindCoordinator', 3, { key: 'alpha', keyType: 0 }))
    expect(found).toMatchObject({ errorCode: 0, ...GATEWAY })

    for (const [index, group] of GROUPS.entries()) {
      for (const [each, client] of clients.entries()) {
        await untilCommitted(cluster, client, group, 10 * index + each)
        for (const other of clients) expect(await fetch(cluster, other, group)).toBe(10 * index + each)
      }
    }
  })

  it('lists the groups of all brokers in one request, with an error for each failed group', async () => {
    const cluster = await GatewayCluster.start({ settings: SETTINGS })
    await cluster.createTopic('events', { replicationFactor: 3 })
    const client = await cluster.webSocket(cluster.host(1))
    await cluster.run(client.call('FindCoordinator', 3, { key: GROUPS[0]!, keyType: 0 })) // makes their topic
    await cluster.untilWhole()
    for (const [index, group] of GROUPS.entries()) await untilCommitted(cluster, client, group, index + 1)
    const ids = async (asked: RawClient): Promise<string[]> => {
      const answer = await cluster.run(asked.call('ListGroups', 5, {}))
      expect(nameOf(answer.errorCode)).toBe('NONE')
      return answer.groups.map(({ groupId }) => groupId).sort()
    }
    const offsets = async (): Promise<(number | string)[]> => {
      const groups = GROUPS.map((groupId) => ({ groupId, topics: null }))
      const answer = await cluster.run(client.call('OffsetFetch', 8, { groups }))
      expect(answer.groups.map(({ groupId }) => groupId)).toEqual(GROUPS)
      return answer.groups.map(({ errorCode, topics }) =>
        errorCode === 0 ? topics[0]!.partitions[0]!.committedOffset : nameOf(errorCode),
      )
    }

    // Those of all by WebSocket; by TCP each broker names its own, as in Kafka.
    expect(await ids(client)).toEqual([...GROUPS].sort())
    const apart: string[][] = []
    for (const host of cluster.hosts) apart.push(await ids(await cluster.rawClient(host)))
    expect(apart.filter((own) => own.length > 0).length).toBeGreaterThan(1)
    expect(apart.flat().sort()).toEqual([...GROUPS].sort())

    expect(await offsets()).toEqual(GROUPS.map((_, index) => index + 1))
    const described = await cluster.run(client.call('DescribeGroups', 5, { groups: ['nobody', ...GROUPS] }))
    expect(described.groups.map(({ groupId }) => groupId)).toEqual(['nobody', ...GROUPS])
    expect(described.groups.slice(1).map(({ groupState }) => groupState)).toEqual(GROUPS.map(() => 'Empty'))

    // A coordinator that is cut off is an error of its groups alone.
    const cut = cluster.hosts.find((host, index) => host.id !== 1 && apart[index]!.length > 0)!
    cluster.simulation.network.partition(
      [cut.name],
      others(cluster, cut).map(({ name }) => name),
    )
    const partly = await offsets()
    for (const [index, group] of GROUPS.entries()) {
      const isCut = apart[cut.id - 1]!.includes(group)
      if (!isCut) expect(partly[index], group).toBe(index + 1)
      else expect([index + 1, 'NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_LOAD_IN_PROGRESS']).toContain(partly[index]) // prettier-ignore
    }
    cluster.simulation.network.heal()
    await cluster.untilWhole()

    const deleted = await cluster.run(client.call('DeleteGroups', 2, { groupsNames: [...GROUPS, 'nobody'] }))
    expect(deleted.results.map(({ groupId, errorCode }) => [groupId, nameOf(errorCode)])).toEqual([
      ...GROUPS.map((group) => [group, 'NONE']),
      ['nobody', 'GROUP_ID_NOT_FOUND'],
    ])
    expect(await ids(client)).toEqual([])
  })

  it('joins a group through any broker, waits there for other members, and leaves when it disconnects', async () => {
    const cluster = await GatewayCluster.start({ settings: SETTINGS })
    const clients: RawClient[] = []
    for (const host of cluster.hosts) clients.push(await cluster.webSocket(host))
    const [first, second, third] = clients as [RawClient, RawClient, RawClient]
    await cluster.untilWhole()
    await cluster.run(first.call('FindCoordinator', 3, { key: 'g', keyType: 0 }))
    const join = (memberId = ''): RequestInputOf<'JoinGroup'> => ({
      ...{
        groupId: 'g',
        sessionTimeoutMs: 6000,
        rebalanceTimeoutMs: 8000,
        memberId,
        protocolType: 'consumer',
      },
      protocols: [{ name: 'range', metadata: new Uint8Array([1]) }],
    })
    let joined = await cluster.run(first.call('JoinGroup', 3, join()))
    while (nameOf(joined.errorCode) === 'COORDINATOR_LOAD_IN_PROGRESS') {
      await cluster.pass(20)
      joined = await cluster.run(first.call('JoinGroup', 3, join()))
    }
    const { generationId, memberId } = joined
    const assignments = [{ memberId, assignment: new Uint8Array([1]) }]
    await cluster.run(first.call('SyncGroup', 3, { groupId: 'g', generationId, memberId, assignments }))

    const waiting = second.call('JoinGroup', 3, join())
    third.call('JoinGroup', 3, join()).catch(() => undefined)
    await cluster.pass(200)
    third.close()
    const [again, other] = await cluster.run(
      Promise.all([first.call('JoinGroup', 3, join(memberId)), waiting]),
    )
    expect([nameOf(again.errorCode), nameOf(other.errorCode)]).toEqual(['NONE', 'NONE'])
    expect(again.generationId).toBe(other.generationId)
    const { groups } = await cluster.run(second.call('DescribeGroups', 5, { groups: ['g'] }))
    expect(groups[0]!.members.map(({ clientHost }) => clientHost)).toContain('/raw')
  })
})

/** Who leads the group's partition by the newest image of the others. */
function leaderOf(cluster: SimCluster, group: string, old: Host): Host | null {
  const image = others(cluster, old)[0]!.broker!.image
  let hash = 0
  for (const character of group) hash = (31 * hash + character.charCodeAt(0)) | 0
  const { partitions } = image.topicsByName.get(OFFSETS_TOPIC)!
  const { leader } = partitions[(hash & 0x7fff_ffff) % partitions.length]!
  return leader === null ? null : cluster.host(leader)
}

describe('Reads of a coordinator', () => {
  it('G9: are not stale when it resumes after a successor has taken a commit', async () => {
    const cluster = await withOffsets()
    const old = (await find(cluster, cluster.host(1), 'alpha')) as Host
    const client = await cluster.rawClient(old)
    const rest = others(cluster, old)
    old.node.pause()
    await cluster.pass(3 * SESSION_MS)
    const successor = (await find(cluster, rest[0]!, 'alpha')) as Host
    await untilCommitted(cluster, await cluster.rawClient(successor, 'other'), 'alpha', 2)
    cluster.simulation.network.partition(
      [old.name],
      rest.map(({ name }) => name),
    )

    const fetched = client.call('OffsetFetch', 8, { groups: [{ groupId: 'alpha', topics: null }] })
    await cluster.pass(10)
    old.node.resume()

    const [group] = (await cluster.run(fetched)).groups
    expect(nameOf(group!.errorCode)).toMatch(/^(NOT_COORDINATOR|COORDINATOR_NOT_AVAILABLE)$/)
  })

  async function requireAllReplicas(cluster: SimCluster): Promise<void> {
    const set = { 'min.insync.replicas': '3' }
    await cluster.run(
      cluster
        .client('admin')
        .admin()
        .alterConfigs([{ type: 'topic', name: OFFSETS_TOPIC, set }]),
    )
    await cluster.pass(1000)
  }

  async function belowMinIsr(): Promise<SimCluster> {
    const cluster = await withOffsets()
    await requireAllReplicas(cluster)
    await cluster.run(cluster.end(cluster.host(3), 'close'))
    await cluster.pass(2 * SESSION_MS)
    return cluster
  }

  it('work with min.insync.replicas=3 while one broker is stopped, although commits do not', async () => {
    const cluster = await belowMinIsr()
    for (const [index, group] of GROUPS.entries()) {
      const client = await cluster.rawClient((await find(cluster, cluster.host(1), group)) as Host)
      expect(await commit(cluster, client, group, 100)).toBe('COORDINATOR_NOT_AVAILABLE')
      expect(await fetch(cluster, client, group)).toBe(index + 1)
    }
  })

  it('G9: fail below min.insync.replicas once it is cut off from its follower', async () => {
    const cluster = await belowMinIsr()
    const client = await cluster.rawClient((await find(cluster, cluster.host(1), 'alpha')) as Host)
    cluster.simulation.network.partition([cluster.host(1).name], [cluster.host(2).name])
    for (let count = 0; count < 3; count++) {
      expect(await fetch(cluster, client, 'alpha')).toMatch(/COORDINATOR/)
      await cluster.pass(SESSION_MS)
    }
  })

  it.each([1, 2, 3, 4])(
    'G9: are not stale below min.insync.replicas when its heartbeats resume before its metadata, seed %d',
    async (seed) => {
      // Under a controller of 0.3.0, a heartbeat renews the lease whatever metadata the broker has.
      const lease = vi.spyOn(Membership.prototype, 'hasLease', 'get')
      lease.mockImplementation(function (this: Membership) {
        return this.isHeard
      })
      onTestFinished(() => lease.mockRestore())
      const cluster = await SimCluster.start({
        seed,
        settings: { ...SETTINGS, 'offsets.topic.replication.factor': '2' },
      })
      await cluster.createTopic('events', { replicationFactor: 3 })
      const old = (await find(cluster, cluster.host(1), 'alpha')) as Host
      const client = await cluster.rawClient(old)
      await untilCommitted(cluster, client, 'alpha', 1)
      const { network } = cluster.simulation
      const { replicas } = [0, 1, 2]
        .map((index) => cluster.partition(OFFSETS_TOPIC, index))
        .find(({ leader }) => leader === old.id)!
      const follower = cluster.host(replicas.find((id) => id !== old.id)!)
      follower.node.pause()
      await cluster.pass(3 * SESSION_MS)
      expect(await fetch(cluster, client, 'alpha')).toBe(1)

      network.partition(
        [old.name],
        others(cluster, old).map(({ name }) => name),
      )
      follower.node.resume()
      await cluster.pass(3 * SESSION_MS)
      const config = { name: 'min.insync.replicas', configOperation: 0, value: '1' }
      const resources = [{ resourceType: 2, resourceName: OFFSETS_TOPIC, configs: [config] }]
      await cluster.call(follower, 'IncrementalAlterConfigs', 1, { resources, validateOnly: false })
      await untilCommitted(cluster, await cluster.rawClient(follower, 'other'), 'alpha', 2)

      old.node.disk.latency = { ...USUAL_LATENCY, sync: [3 * SLOW_SYNC_MS, 3 * SLOW_SYNC_MS] }
      network.heal()
      for (let count = 0; count < 600; count++) {
        expect(await fetch(cluster, client, 'alpha')).not.toBe(1)
        await cluster.pass(5)
      }
    },
  )

  it('return the committed offsets below min.insync.replicas while later commits are stuck', async () => {
    const cluster = await withOffsets()
    await requireAllReplicas(cluster)
    const host = (await find(cluster, cluster.host(1), 'alpha')) as Host
    const client = await cluster.rawClient(host)
    const stopped = others(cluster, host)[0]!
    stopped.node.pause()
    expect(await commit(cluster, client, 'alpha', 100)).toBe('COORDINATOR_NOT_AVAILABLE')
    await cluster.pass(2 * SESSION_MS)
    // The first read may be what makes the coordinator reload.
    expect(await fetch(cluster, client, 'alpha')).not.toBe(100)
    await cluster.pass(1000)
    expect(await fetch(cluster, client, 'alpha')).toBe(1)
    expect(await commit(cluster, client, 'alpha', 200)).toBe('COORDINATOR_NOT_AVAILABLE')

    stopped.node.resume()
    await cluster.untilWhole()
    await cluster.pass(1000)
    expect(await fetch(cluster, client, 'alpha')).toBe(100)
    expect(await commit(cluster, client, 'alpha', 300)).toBe('NONE')
  })

  it.each<Death>(['close', 'crash'])(
    'G9: return every acknowledged offset below min.insync.replicas after the %s of a busy coordinator',
    async (how) => {
      const cluster = await withOffsets()
      await requireAllReplicas(cluster)
      const old = (await find(cluster, cluster.host(1), 'alpha')) as Host
      const busy = await cluster.rawClient(old)
      let acknowledged = 1
      const commitUntilRejected = async (): Promise<void> => {
        for (;;) {
          const { topics } = await busy.call('OffsetCommit', 8, commitOf('alpha', acknowledged + 1))
          if (topics[0]!.partitions[0]!.errorCode !== 0) return
          acknowledged++
        }
      }
      // The connection may close first.
      commitUntilRejected().catch(() => undefined)
      // The followers learn of a commit well after the client.
      for (const { name } of others(cluster, old)) cluster.simulation.network.delay(old.name, name, [50, 50])
      await cluster.run(() => acknowledged >= 5)
      if (how === 'crash')
        for (const { name } of others(cluster, old)) cluster.simulation.network.reset(old.name, name)
      await cluster.run(cluster.end(old, how))
      await cluster.pass(2 * SESSION_MS)

      const client = await cluster.rawClient(leaderOf(cluster, 'alpha', old)!)
      await fetch(cluster, client, 'alpha')
      await cluster.pass(1000)
      expect([acknowledged, acknowledged + 1]).toContain(await fetch(cluster, client, 'alpha'))
    },
  )

  it('take one round trip each and append nothing', async () => {
    const cluster = await withOffsets()
    const host = (await find(cluster, cluster.host(1), 'alpha')) as Host
    const client = await cluster.rawClient(host)
    const ends = async (): Promise<number[]> => {
      const indexes = [0, 1, 2].map((partitionIndex) => ({ partitionIndex, timestamp: -1 }))
      const topics = [{ name: OFFSETS_TOPIC, partitions: indexes }]
      const response = await cluster.call(host, 'ListOffsets', 5, { replicaId: -1, topics })
      return response.topics[0]!.partitions.map(({ offset }) => offset)
    }
    const before = await ends()
    const startedMs = cluster.simulation.nowMs

    for (let count = 0; count < 50; count++) expect(await fetch(cluster, client, 'alpha')).toBe(1)

    expect((cluster.simulation.nowMs - startedMs) / 50).toBeLessThan(10)
    expect(await ends()).toEqual(before)
    expect(Math.max(...before)).toBeGreaterThan(0)
  })
})
