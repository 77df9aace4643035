/**
 * Keeps readers and a writer of each client running on one cluster with default timeouts, and takes the cluster through outages.
 * Each client has a topic with a partition on every broker. After an outage, its writer must have a new record acknowledged on each
 * partition, and its readers must have read every acknowledged record.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import type { CompatClient } from '../support/capabilities.ts'
import { waitFor } from '../support/local-driver.ts'
import { Traffic } from './traffic.ts'

/** Longer than a broker's session and two intervals of hints, so that an idle reader gets each kind of hint. */
const OUTAGE_MS = 22_000
const RESUME_MS_MAX = 60_000
const CLIENT_START_MS = 5000
const START_MS_MAX = 180_000
const END_MS_MAX = 15_000

const ASSIGNMENTS = [
  [1, 2, 3],
  [2, 3, 1],
  [3, 1, 2],
]

interface Roles {
  readonly cluster: ClusterProcesses
  /** The broker that coordinates all groups. If it survives, the members keep their partitions and fetch state. */
  readonly coordinator: number
  /** The other two, in the order in which the coordinator would redirect readers to them. */
  readonly others: readonly [number, number]
}

/** Each function returns when a quorum is back, and names the brokers that are still down. */
export const OUTAGES = {
  async 'two brokers are paused'({ cluster, others }: Roles) {
    for (const id of others) cluster.broker(id).pause()
    await pause(OUTAGE_MS)
    for (const id of others) cluster.broker(id).resume()
    return []
  },
  'two brokers are killed, and one returns': ({ cluster, others }: Roles) =>
    killAndRestart(cluster, others, [others[1]]),
  'two brokers are killed, and both return': ({ cluster, others }: Roles) =>
    killAndRestart(cluster, others, others),
  'the coordinator and another broker are killed, and both return': ({
    cluster,
    coordinator,
    others,
  }: Roles) => killAndRestart(cluster, [coordinator, others[0]], [coordinator, others[0]]),
  async 'all links between brokers are cut'({ cluster }: Roles) {
    for (const id of cluster.nodeIds) cluster.isolate(id, { peers: true, clients: false })
    await pause(OUTAGE_MS)
    cluster.heal()
    return []
  },
  'the whole cluster is restarted': ({ cluster }: Roles) =>
    killAndRestart(cluster, cluster.nodeIds, cluster.nodeIds),
}

async function killAndRestart(
  cluster: ClusterProcesses,
  killed: readonly number[],
  returning: readonly number[],
): Promise<number[]> {
  for (const id of killed) cluster.linksOf(id).clients.stopListening()
  await Promise.all(killed.map((id) => cluster.broker(id).kill()))
  await pause(OUTAGE_MS)
  await restart(cluster, returning)
  return killed.filter((id) => !returning.includes(id))
}

async function restart(cluster: ClusterProcesses, ids: readonly number[]): Promise<void> {
  for (const id of ids) await cluster.linksOf(id).clients.listenAgain()
  await Promise.all(ids.map((id) => cluster.broker(id).restart()))
}

export function testOutages(all: readonly CompatClient[], outages: readonly (keyof typeof OUTAGES)[]): void {
  const isAsked = process.env['COMPATIBILITY'] !== undefined
  const clients = all.filter(({ missing }) => isAsked && missing === null)
  for (const { name, missing } of all.filter((client) => !clients.includes(client)))
    it.skipIf(true)(`${name} resumes after outages [${missing ?? 'npm run compat runs it'}]`)
  if (clients.length === 0) return

  let cluster: ClusterProcesses
  let ours: Client
  const traffic: Traffic[] = []
  let stillDown: readonly number[] = []

  beforeAll(async () => {
    cluster = await ClusterProcesses.start({
      directory: temporaryDirectory('outages'),
      links: true,
      hasDefaultTimeouts: true,
      settings: { 'offsets.topic.num.partitions': '1', 'group.initial.rebalance.delay.ms': '0' },
    })
    ours = new Client({ bootstrap: [...cluster.bootstrap], logger: silentLogger })
    const topics = clients.map((_, index) => ({ name: `topic-${index}`, assignments: ASSIGNMENTS }))
    await ours.admin().createTopics(topics)
    for (const [index, client] of clients.entries()) {
      const one = new Traffic(client, cluster.bootstrap, topics[index]!.name, ASSIGNMENTS.length)
      traffic.push(one)
      // Without committed offsets, aiokafka retries ListOffsets at a former leader until its metadata expires.
      const offsets = ASSIGNMENTS.map((_, partition) => ({ topic: one.topic, partition, offset: 0 }))
      await ours.admin().alterGroupOffsets(one.group, offsets)
      // One client at a time, because starting all processes together would stall the brokers.
      const findLack = one.watchProgress()
      one.start()
      await waitFor(() => findLack() === null, CLIENT_START_MS)
    }
    await expectProgress('the start', START_MS_MAX)
  }, 2 * START_MS_MAX)

  afterAll(async () => {
    await Promise.race([Promise.all(traffic.map((one) => one.stop())), pause(END_MS_MAX)])
    await ours.close()
    await cluster.kill()
  })

  for (const outage of outages) {
    it(`readers and writers resume within a minute after ${outage}`, { timeout: 400_000 }, async () => {
      await restart(cluster, stillDown)
      stillDown = []
      await until('the preferred replicas lead, and all are in sync', restoreLeaders, START_MS_MAX)
      await expectProgress('the preferred elections', START_MS_MAX)
      const [offsets] = await ours.admin().describeTopics(['__consumer_offsets'])
      const coordinator = offsets!.partitions[0]!.leader!
      const [first, second] = cluster.nodeIds.filter((id) => id !== coordinator)

      stillDown = await OUTAGES[outage]({ cluster, coordinator, others: [first!, second!] })

      await expectProgress(outage, RESUME_MS_MAX)
    })
  }

  async function restoreLeaders(): Promise<boolean> {
    const admin = ours.admin()
    try {
      const topics = await admin.describeTopics(['__consumer_offsets', ...traffic.map(({ topic }) => topic)])
      const partitions = topics.flatMap((topic) => topic.partitions)
      if (partitions.some(({ isr, replicas }) => isr.length < replicas.length)) return false
      if (partitions.every(({ leader, replicas }) => leader === replicas[0])) return true
      await admin.electLeaders(null)
    } catch {
      // A broker has only just started. The caller tries again until its deadline.
    }
    return false
  }

  async function expectProgress(after: string, ms: number): Promise<void> {
    const startMs = performance.now()
    const results = await Promise.all(
      traffic.map(async (one) => {
        const findLack = one.watchProgress()
        await waitFor(() => findLack() === null, ms)
        const lack = findLack()
        if (lack !== null) console.error(`${one.client.name}:\n${one.lastLogLines.join('\n')}`)
        return { name: one.client.name, lack, seconds: Math.ceil((performance.now() - startMs) / 1000) }
      }),
    )
    const times = results.map(({ name, lack, seconds }) => `  ${name}: ${lack ?? `${seconds} s`}`)
    console.log(`After ${after}:\n${times.join('\n')}`)
    expect(results.filter(({ lack }) => lack !== null)).toEqual([])
  }
}
