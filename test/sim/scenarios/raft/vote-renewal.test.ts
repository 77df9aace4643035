/** The controller moves a vote to a node's new data directory (docs/development/faults.md M15). */
import { expect, it } from 'vitest'
import { findRenewalStep } from '../../../../src/broker/cluster/vote-renewal.ts'
import { answerHttp } from '../../../../src/broker/http/http-endpoint.ts'
import { joinBytes } from '../../../../src/bytes/join-bytes.ts'
import { parseSnapshot, snapshotBatches } from '../../../../src/raft/snapshot-file.ts'
import { VoterSet } from '../../../../src/raft/voter-set.ts'
import { SimCluster } from '../../support/sim-cluster.ts'
import {
  controllerOf,
  directoryOf,
  followerOf,
  hasVote,
  probesPass,
  quorumOf,
  replaceVolume,
} from '../../support/volumes.ts'

async function replaced(prepare = () => undefined, settings = {}) {
  const cluster = new SimCluster({ seed: 'renewal' })
  cluster.hosts.forEach(prepare)
  await cluster.begun()
  await cluster.pass(1000)
  const host = followerOf(cluster)
  const former = directoryOf(host)
  host.settings = { ...host.settings, ...settings }
  const volume = replaceVolume(cluster, host)
  return { cluster, host, former, volume, admin: cluster.client('operator').admin() }
}

/** Stops the controller once the other voter has the intent, and waits for the next controller. */
async function interrupt(cluster, host) {
  const controller = controllerOf(cluster)
  const other = cluster.hosts.find((one) => one !== host && one !== controller)
  await cluster.run(() => quorumOf(other).renewal !== null)
  void cluster.revive(controller)
  await cluster.run(() => controllerOf(cluster) !== undefined)
  expect(quorumOf(other).voters).toHaveLength(2)
}

it('M15: the next controller finishes an interrupted renewal, and the probe waits for it', async () => {
  const { cluster, host, admin, former } = await replaced()
  await interrupt(cluster, host)
  const { voters } = await cluster.run(admin.describeQuorum())
  expect(voters.map(({ directoryId }) => directoryId)).toContain(former)
  await cluster.run(() => probesPass(cluster))
  expect(hasVote(host), 'M15').toBe(true)
})

it.each(['before', 'during', 'after'])(
  'M15: a removal %s the renewal stays until the operator adds the node',
  async (when) => {
    const { cluster, host, admin, former } = await replaced()
    if (when === 'during') await interrupt(cluster, host)
    if (when === 'after') await cluster.run(() => hasVote(host))
    await cluster.run(admin.removeVoter(host.id, { directoryId: former, validateOnly: true }))
    if (when === 'during') expect(quorumOf(controllerOf(cluster)).renewal).not.toBeNull()
    await cluster.run(admin.removeVoter(host.id, { directoryId: former }))
    await cluster.pass(10_000)
    expect([hasVote(host), probesPass(cluster)], 'M15').toEqual([false, true])
    await cluster.run(admin.addVoter(host.id))
    await cluster.run(() => hasVote(host))
  },
)

it('M15: a node at another address gets no vote, and its probe names the commands', async () => {
  const { cluster, host } = await replaced(undefined, {
    listeners: 'any://0.0.0.0:9092',
    'advertised.listeners': 'any://elsewhere:9092',
  })
  await cluster.pass(15_000)
  expect(hasVote(host), 'M15').toBe(false)
  const sources = {
    unreadiness: () => [],
    replicasBehind: () => null,
    awaitedVote: () => host.broker.awaitedVote(),
    access: () => 'allowed',
  }
  const get = (path) => answerHttp({ method: 'GET', path }, sources)
  expect([get('/readyz').status, get('/syncz').status]).toEqual([200, 503])
  expect(get('/syncz').body).toMatch(/at b\d:9092.*quorum remove/)
})

it('M15: dedicated controllers get new volumes in turn, and a volume that returns gets the vote back', async () => {
  const { cluster, host, volume, former } = await replaced(
    (one) => (one.settings = { 'process.roles': 'controller' }),
  )
  await cluster.run(() => probesPass(cluster))
  for (const next of cluster.hosts) {
    replaceVolume(cluster, next, next === host ? volume : null)
    await cluster.run(() => probesPass(cluster))
    expect(hasVote(next)).toBe(true)
  }
  expect(directoryOf(host)).toBe(former)
})

it.each([
  ['all conditions hold', {}, true],
  ['the old directory has fetched', { oldMs: 8000 }, false],
  ['the controller is new', { activeMs: 8000 }, false],
  ['the node has not caught up', { caughtUpMs: -Infinity }, false],
  ['the other voter is silent', { otherMs: 8000 }, false],
  ['there are two voters', { ids: [1, 3] }, false],
])('M15: decides whether to begin when %s', (_, given, begins) => {
  const { oldMs = 0, activeMs = 0, caughtUpMs = 10_000, otherMs = 10_000, ids = [1, 2, 3] } = given
  const voters = ids.map((id) => ({ id, directoryId: 'old' }))
  const replicas = [
    { id: 2, directoryId: 'old', lastFetchMs: otherMs, lastCaughtUpMs: otherMs },
    { id: 3, directoryId: 'old', lastFetchMs: oldMs, lastCaughtUpMs: oldMs },
    { id: 3, directoryId: 'new', lastFetchMs: 10_000, lastCaughtUpMs: caughtUpMs },
  ]
  expect(findRenewalStep({ leaderId: 1, voters, replicas }, 10_000, activeMs) !== null, 'M15').toBe(begins)
})

it('M15: a snapshot keeps a pending renewal', () => {
  const [a, b, c] = ['B', 'C', 'D'].map((letter) => letter.padEnd(22, 'A'))
  const set = new VoterSet([{ id: 1, directoryId: a }], {
    id: 3,
    directoryId: b,
    formerDirectoryId: c,
  })
  const bytes = joinBytes([...snapshotBatches({ endOffset: 5, epoch: 1, records: [] }, 0, set)])
  expect(parseSnapshot(bytes, 1, 'snapshot').voters, 'M15').toEqual(set)
})
