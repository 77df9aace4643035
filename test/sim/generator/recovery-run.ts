/**
 * A random run in which, at any moment, the quorum is recovered on any node, or all voters boot without their volumes.
 *
 * A recovery may lose acknowledged changes, so the oracle of the other runs does not apply. These invariants do:
 *
 *   K2, SR1   no revision, token or schema ID is issued again
 *   M13       nor is a leader epoch or a producer ID; every acknowledged record is still on a disk; and all nodes join
 *   M14       no node drops metadata that it has applied, or applies that of another founding
 *   S4        no defect
 */
import { recoverQuorum } from '../../../src/broker/cluster/quorum-recovery.ts'
import type { Inode } from '../../../src/env/sim/disk-image.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import type { ClusterImage } from '../../../src/metadata/cluster-image.ts'
import { DefectRule } from '../oracle/defects.ts'
import { DiskLog } from '../oracle/disk-log.ts'
import { fail } from '../oracle/violation.ts'
import { DIRECTORY, type Host, type SimCluster } from '../support/sim-cluster.ts'
import { METADATA_LOG } from './damage-policy.ts'
import { CONFIG_CHANGES } from './config-changes.ts'
import { bootVotersEmpty } from './empty-boots.ts'
import { PROCESS_FAULTS } from './faults.ts'
import { votersSetting } from './growth.ts'
import type { SimRunOptions, RunPhase } from './cluster-run.ts'
import { NETWORK_FAULTS } from './network-faults.ts'
import { Scene } from './scene.ts'
import { createTieredTopic, ServiceLoad, TIERED_TOPIC } from './service-load.ts'
import { anyOf, STORM_MS, type FaultSchedule } from './fault-schedule.ts'
import { anyHost, reviveLater, type World } from './world.ts'

const OTHER_FAULTS = { ...PROCESS_FAULTS, ...NETWORK_FAULTS, ...CONFIG_CHANGES }
const HEALING_MS = 60_000

export class RecoveryRun {
  readonly marks = new Map<string, number>()
  readonly actsDone: number[] = []
  readonly faults = new Map<string, number>()
  phase: RunPhase = 'start'
  stormAtMs = 0
  ackedCount = 0
  readonly #cluster: SimCluster
  readonly #faultSchedule: FaultSchedule
  readonly #seed: number
  readonly #options: SimRunOptions
  readonly #voters: readonly Host[]
  /** The end of the metadata that each node has applied on its own volume. */
  readonly #applied = new Map<Host, number>()
  /** For each leader epoch of each partition, after how many recoveries it was seen. */
  readonly #epochs = new Map<string, string>()
  /** The highest producer ID that was reserved, by recovery count. */
  readonly #producerIds: number[] = []
  #origin: ClusterImage | null = null
  #violation: Error | null = null
  #recoveryCount = 0
  /** While the voters are without their volumes. */
  #areVotersEmpty = false

  constructor(cluster: SimCluster, faultSchedule: FaultSchedule, seed: number, options: SimRunOptions) {
    this.#cluster = cluster
    this.#faultSchedule = faultSchedule
    this.#seed = seed
    this.#options = options
    this.#voters = cluster.hosts.slice(0, 3)
    const voters = votersSetting(this.#voters.map(({ id }) => id))
    if (cluster.hosts.length === this.#voters.length) cluster.addHost()
    for (const host of cluster.hosts) host.settings = { 'controller.quorum.voters': voters }
  }

  async live(): Promise<void> {
    const cluster = this.#cluster
    await cluster.begun()
    await createTieredTopic(cluster, 3)
    this.#origin = cluster.image
    cluster.observer = {
      onImage: (host, image) => this.#observe(host, image),
      onHighWatermark: () => undefined,
    }
    cluster.restartMs = 500
    // A broker stops when it finds its registration ended by a recovery or by a second founding.
    const defects = new DefectRule(cluster.said, [])
    const scene = new Scene(cluster, [{ topic: TIERED_TOPIC, partition: 0 }])
    const load = new ServiceLoad(cluster)
    const check = (): void => {
      if (this.#violation !== null) throw this.#violation
      defects.check()
      load.check()
      this.#checkKept()
    }
    try {
      this.#enter('faults')
      await this.#storm(scene, load, check)
      this.#enter('healing')
      await this.#heal(scene)
      this.#enter('verdict')
      await load.finish(this.#recoveryCount === 0)
      await scene.finish()
      check()
      const lost = load.records.find(
        (value) => !cluster.hosts.some(({ node }) => holds(node.disk.find(DIRECTORY), value)),
      )
      if (lost !== undefined) fail('M13', `the acknowledged record ${lost} is on no disk`)
      this.#enter('end')
    } finally {
      defects.close()
      this.ackedCount = load.records.length
      for (const [name, count] of scene.marks) this.marks.set(name, count)
      for (const [name, count] of load.counts) this.marks.set(`service: ${name}`, count)
    }
  }

  #enter(phase: RunPhase): void {
    this.phase = phase
    this.#options.watcher?.phase(phase)
  }

  /** Each act keeps its time and its number, but draws its kind from the faults that leave disks intact. */
  async #storm(scene: Scene, load: ServiceLoad, check: () => void): Promise<void> {
    const cluster = this.#cluster
    this.stormAtMs = cluster.simulation.nowMs
    for (const act of this.#faultSchedule.acts) {
      await cluster.pass(Math.max(0, this.stormAtMs + act.atMs - cluster.simulation.nowMs))
      check()
      const random = new Prng(`swarm ${this.#seed}`, `act ${act.index}`)
      const world = { cluster, random, places: scene.places, scene }
      const isRare = random.chance(this.#faultSchedule.everyMs[1] / STORM_MS)
      const fault = anyOf(
        random,
        isRare ? ['recoverQuorum', 'recoverQuorum', 'emptyVoters'] : Object.keys(OTHER_FAULTS),
      )
      this.#options.watcher?.act({ ...act, fault })
      this.actsDone.push(act.index)
      this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1)
      if (fault === 'recoverQuorum') await this.#recover(world)
      else if (fault === 'emptyVoters') this.#emptyVoters(world, load)
      else OTHER_FAULTS[fault]!(world)
    }
    await cluster.pass(
      Math.max(0, this.stormAtMs + (this.#options.stormMs ?? STORM_MS) - cluster.simulation.nowMs),
    )
  }

  #emptyVoters(world: World, load: ServiceLoad): void {
    // After a recovery the voter is another node, whose loss the scenario tests cover.
    if (this.#areVotersEmpty || this.#recoveryCount > 0) return
    world.scene.work('empty voters', async () => {
      this.#areVotersEmpty = true
      load.era++
      await bootVotersEmpty(world, this.#voters)
      load.era++
      this.#areVotersEmpty = false
    })
  }

  /** Stops every node, as the manual says. The survivor may be stale, but it has followed any earlier recovery. */
  async #recover(world: World): Promise<void> {
    const { cluster, random, scene } = world
    const survivor = anyHost(world)
    const appliedOffset = this.#applied.get(survivor) ?? this.#origin!.endOffset
    if (this.#areVotersEmpty || Math.floor(appliedOffset / 1e9) < this.#recoveryCount) return
    if (survivor.node.isUp) cluster.kill(survivor, 'power cut')
    await cluster.pass(anyOf(random, [0, 1000, 4000]))
    for (const host of cluster.hosts)
      if (host.node.isUp) cluster.kill(host, anyOf(random, ['crash', 'power cut'] as const))
    survivor.node.restart()
    await cluster.run(recoverQuorum(survivor.node.env, DIRECTORY, false))
    this.#recoveryCount++
    scene.mark(`quorum recovered on ${this.#voters.includes(survivor) ? 'a voter' : 'another node'}`)
    await cluster.run(cluster.revive(survivor).catch(() => undefined))
    for (const host of cluster.hosts) if (host !== survivor) reviveLater(world, host, 1000)
  }

  /** No disk was lost, so every partition must get a leader without an operator. */
  async #heal(scene: Scene): Promise<void> {
    const cluster = this.#cluster
    scene.end()
    cluster.simulation.network.heal()
    for (const { node } of cluster.hosts) node.resume()
    await scene.settle()
    await cluster.untilWhole(HEALING_MS)
  }

  #observe(host: Host, image: ClusterImage): void {
    if (this.#areVotersEmpty && this.#voters.includes(host)) return
    try {
      this.#checkImage(host, image)
    } catch (error) {
      this.#violation ??= error as Error
    }
  }

  #checkImage(host: Host, image: ClusterImage): void {
    const origin = this.#origin!
    if (image.endOffset < origin.endOffset) return
    if (image.topicsByName.get(TIERED_TOPIC)?.id !== origin.topicsByName.get(TIERED_TOPIC)!.id)
      fail('M14', `${host.name} applies the metadata of another founding`)
    this.#applied.set(host, Math.max(image.endOffset, this.#applied.get(host) ?? 0))
    // Not `countRecoveries`: lost voters that return as a majority can begin generations of the bucket before they join.
    const count = Math.floor(image.endOffset / 1e9)
    this.#producerIds[count] = Math.max(image.nextProducerId, this.#producerIds[count] ?? 0)
    if (this.#producerIds.slice(0, count).some((earlier) => earlier > image.nextProducerId))
      fail('M13', `the producer IDs from ${image.nextProducerId} on were reserved before`)
    for (const { name, partitions } of image.topicsByName.values())
      for (const [index, { leaderEpoch }] of partitions.entries()) {
        const key = `${name}-${index} in leader epoch ${leaderEpoch}`
        const era = `after ${count} recoveries`
        if ((this.#epochs.get(key) ?? era) !== era)
          fail('M13', `${key} exists ${this.#epochs.get(key)} and ${era}`)
        this.#epochs.set(key, era)
      }
  }

  #checkKept(): void {
    for (const [host, offset] of this.#applied) {
      if (this.#areVotersEmpty && this.#voters.includes(host)) continue
      const { endOffset } = new DiskLog(host.node, `${DIRECTORY}/${METADATA_LOG}`, 'live').look()
      const hasSnapshot = snapshotEndOf(host) >= offset
      if (endOffset < offset && !hasSnapshot)
        fail('M14', `${host.name} has applied metadata up to ${offset}, and its log ends at ${endOffset}`)
    }
  }
}

function snapshotEndOf({ node }: Host): number {
  const directory = node.disk.find(`${DIRECTORY}/${METADATA_LOG}`)
  const names = directory?.kind === 'directory' ? [...directory.live.keys()] : []
  return Math.max(
    0,
    ...names.filter((name) => name.endsWith('.checkpoint')).map((name) => Number.parseInt(name, 10)),
  )
}

/** Whether any file below the inode contains the text: a segment, the journal, a set-aside file or a stray log. */
function holds(inode: Inode | null | undefined, text: string): boolean {
  if (inode?.kind === 'directory') return [...inode.live.values()].some((child) => holds(child, text))
  return inode?.kind === 'file' && Buffer.from(inode.live.read(0, inode.live.size)).includes(text)
}
