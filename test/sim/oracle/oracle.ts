/**
 * The oracle of random lives: watches a whole cluster past its clients and says at once what does not hold, by the ID of the
 * invariant (docs/development/faults.md section 3; which are checked when, and which are not: docs/development/simulation.md).
 *
 *   as it happens       each committed metadata batch (metadata.ts) and each rise of a high watermark (replicas.ts)
 *   after every event   what moved on the machine whose turn it was: replicas.ts, quorum.ts, defects.ts, and each
 *                       acknowledgement that a client has just got (R13)
 *   at checkpoints      bytes on all disks: logs.ts, storage.ts, transactions.ts, and R2: who could be elected has everything on its platter
 *   at rest, closed     replicas are equal, nobody waits, nothing moves, nothing is left: rest.ts
 *
 * It reads only, draws nothing, and is the only one that knows what is true (truth.ts).
 */
import { configsOf, TOPIC_RESOURCE } from '../../../src/metadata/cluster-image.ts'
import type { Partition } from '../../../src/replication/partition.ts'
import { isNothingLeft, leakedResourcesOf, type LeakedResources } from '../../../src/sim/leaked-resources.ts'
import type { Ledger } from '../support/cluster-clients.ts'
import { DIRECTORY, type Host, type SimCluster } from '../support/sim-cluster.ts'
import { DefectRule } from './defects.ts'
import { replayedEndOffset } from './disk-journal.ts'
import { DiskLog, type Layer } from './disk-log.ts'
import { checkEqual, LogRules, type LogUnderTest } from './logs.ts'
import { isPromisedOnDisk, MetadataRules } from './metadata.ts'
import { METADATA_LOG, QUORUM_STATE_PATH, QuorumRules, type QuorumLike, type QuorumMember } from './quorum.ts'
import { ReplicaRules, type Incarnation } from './replicas.ts'
import { checkNobodyWaits, checkNothingLeft, checkStill, STILL_MS, type Stillness } from './rest.ts'
import { checkCheckpoints, checkTailCache, inodeOf, LeftoverRule, partsOf } from './storage.ts'
import { TransactionRules } from './transactions.ts'
import { Truths, type PartitionTruth } from './truth.ts'
import { fail, Violation } from './violation.ts'

const QUORUM_STATE_PARTS = partsOf(QUORUM_STATE_PATH)
const MIN_ISR = 'min.insync.replicas'
/**
 * What was closed has let go of everything within this, in virtual ms: connections hang up, and bounds that were set before
 * run out. What sets itself again, or is for later, is a leak.
 */
const LETTING_GO_MS = 5000
const LETTING_GO_STEP_MS = 100

/** What the oracle knows of one machine. */
interface Watched {
  readonly host: Host
  readonly leftovers: LeftoverRule
  readonly logs: Map<string, Readonly<Record<Layer, DiskLog>>>
  generation: number
  life: Incarnation
  /** The last life that was seen with a broker epoch, and which. */
  registered: { readonly generation: number; readonly brokerEpoch: number } | null
  member: QuorumMember
  hasServed: boolean
  readonly lookAt: (partition: Partition) => void
}

export class Oracle {
  readonly truths = new Truths()
  readonly #cluster: SimCluster
  readonly #ledger: Ledger
  /** The volume with which each broker registered last. */
  readonly #volumes = new Map<number, object>()
  readonly #watched = new Map<Host, Watched>()
  readonly #metadata: MetadataRules
  readonly #replicas: ReplicaRules
  readonly #quorum = new QuorumRules()
  readonly #logs = new LogRules()
  readonly #transactions = new TransactionRules()
  readonly #defects: DefectRule
  readonly #members = (): readonly QuorumMember[] =>
    this.#cluster.hosts.map((host) => this.#watch(host).member)
  readonly #leaderOf = (epoch: number): QuorumLike | null =>
    this.#cluster.hosts
      .map(({ broker }) => broker?.view.quorum)
      .find((quorum) => quorum?.role === 'leader' && quorum.leaderEpoch === epoch) ?? null
  #ackedCount = 0
  /** Found inside a call from the product, which must not see it; thrown after the event. */
  #violation: Error | null = null

  constructor(cluster: SimCluster, ledger: Ledger) {
    this.#cluster = cluster
    this.#ledger = ledger
    this.#metadata = new MetadataRules(this.truths, {
      registered: (id, brokerEpoch) => {
        const host = cluster.host(id)
        this.#volumes.set(id, host.node.disk.image.root)
        // A broker already fetches while it starts, and can die before it is ever seen running.
        this.#watch(host).registered = { generation: host.node.generation, brokerEpoch }
      },
      isDamaged: (id) => cluster.damaged?.id === id,
      minIsr: (truth) => this.#minIsr(truth),
      changed: (truth, joined, leaderEpoch) => this.#changed(truth, joined, leaderEpoch),
    })
    this.#replicas = new ReplicaRules(this.truths, {
      minIsr: (truth) => this.#minIsr(truth),
      presentMinIsr: (truth) => this.#presentMinIsr(truth),
      isOnPlatter: (id, truth, offset) => this.#hasStored(id, truth.name, offset),
      isDamaged: (id) => cluster.damaged?.id === id,
      hostIds: () => cluster.hosts.map(({ id }) => id),
    })
    this.#defects = new DefectRule(cluster.said, cluster.ended)
    cluster.simulation.checks.push(() => this.#afterEvent())
    const images = cluster.hosts.flatMap(({ broker }) => broker?.view.controller.image ?? [])
    const [newest] = images.sort((a, b) => b.endOffset - a.endOffset)
    if (newest !== undefined) this.#metadata.look('start', newest)
    cluster.beforeDamage = (host) => this.#quorum.beforeDamage(this.#watch(host).member)
    cluster.observer = {
      onImage: (host, image) => this.#observe(() => this.#metadata.look(lifeOf(host).name, image)),
      onHighWatermark: (host, partition) =>
        this.#observe(() => this.#replicas.advanced(lifeOf(host), partition)),
    }
  }

  #observe(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.#violation ??= error as Error
    }
  }

  /** How often each rare path was seen. */
  get marks(): Map<string, number> {
    return this.#metadata.marks
  }

  /** Listens no more to what this process leaves unhandled. */
  close(): void {
    this.#defects.close()
  }

  /** The heavy checks: looks at the disks of all machines. @throws Violation */
  checkpoint(): void {
    for (const host of this.#cluster.hosts) {
      const { broker, node } = host
      if (broker === null) continue
      for (const log of this.#logsOf(host)) {
        if (log.disk.look().isRotten) continue
        this.#logs.check(log)
        const partition = this.#partitionOf(host.id, log.truth)
        if (partition === null) continue
        checkTailCache(host.name, partition.log, log.disk)
        this.#transactions.check(host.name, partition, log.disk, log.truth)
      }
      const { quarantined } = broker.view.logs
      checkCheckpoints(node, DIRECTORY, (name) =>
        quarantined.has(name) ? null : this.#logOf(host.id, name, 'durable'),
      )
      this.#quorum.checkPrefix(this.#watch(host).member, broker.view.quorum.highWatermark)
    }
    for (const truth of this.truths.all()) this.#checkCandidates(truth)
  }

  /** R16, R2, P2, S2: the cluster is whole, and nothing is written any more. No suspicion is left. @throws Violation */
  checkAtRest(): void {
    this.checkpoint()
    const byName = new Map<string, LogUnderTest[]>()
    for (const host of this.#cluster.hosts) {
      const { broker } = host
      if (broker === null) continue
      checkNobodyWaits(host.name, [...broker.view.partitions.partitions()].filter(isAtRest))
      for (const log of this.#logsOf(host)) {
        if (!isAtRest(log.truth)) continue
        byName.set(log.truth.name, [...(byName.get(log.truth.name) ?? []), log])
        this.#checkProducers(host, log)
      }
    }
    for (const truth of this.truths.all()) truth.checkAtRest()
    for (const logs of byName.values()) checkEqual(logs)
  }

  /** S6: lets some time pass in which nothing happens. @throws Violation */
  async checkStill(): Promise<void> {
    const now = (): Stillness => ({
      image: this.#cluster.image,
      controllerEpoch: Math.max(
        ...this.#cluster.hosts.map(({ broker }) => broker?.view.quorum.leaderEpoch ?? 0),
      ),
    })
    const before = now()
    await this.#cluster.pass(STILL_MS)
    checkStill(before, now())
  }

  /** S1: every broker and every client was closed. @throws Violation */
  async checkClosed(): Promise<void> {
    // Nothing can happen any more once nothing is left, so that need not be waited for.
    const endMs = this.#cluster.simulation.nowMs + LETTING_GO_MS
    while (this.#cluster.simulation.nowMs < endMs && !this.#leaks().every(isNothingLeft))
      await this.#cluster.pass(LETTING_GO_STEP_MS)
    for (const leaked of this.#leaks()) checkNothingLeft(leaked)
    this.#defects.check()
  }

  /** What each machine has open. */
  #leaks(): readonly LeakedResources[] {
    return Array.from(this.#cluster.simulation.nodes, leakedResourcesOf)
  }

  #afterEvent(): void {
    const { actor } = this.#cluster.simulation
    if (this.#violation !== null) throw this.#violation
    this.#defects.check()
    for (const leaked of this.#cluster.held) checkNothingLeft(leaked)
    for (const host of this.#cluster.hosts) if (actor === null || host.node === actor) this.#look(host)
    if (this.#ledger.answers.length > this.#ackedCount) this.#checkAnswers()
  }

  #look(host: Host): void {
    const watched = this.#watch(host)
    const { node, broker } = host
    if (watched.generation !== node.generation) {
      watched.generation = node.generation
      watched.life = lifeOf(host)
      watched.member = { ...watched.member, life: watched.life.name }
      watched.hasServed = false
      watched.leftovers.began()
    }
    this.#quorum.lookAtVote(host.id, inodeOf(node, QUORUM_STATE_PARTS, 'durable'), node.disk.image.root)
    if (broker === null) return
    const { view, brokerEpoch } = broker
    if (watched.registered?.brokerEpoch !== brokerEpoch)
      watched.registered = { generation: node.generation, brokerEpoch }
    if (!watched.hasServed) {
      watched.hasServed = true
      watched.leftovers.serves((log) => log === METADATA_LOG || view.logs.quarantined.has(log))
    }
    const { quorum } = view
    this.#quorum.look(watched.member, quorum, this.#members, this.#leaderOf)
    view.partitions.forEach(watched.lookAt)
  }

  /** R13: whatever a client was told is committed and on enough platters at that moment. */
  #checkAnswers(): void {
    for (; this.#ackedCount < this.#ledger.answers.length; this.#ackedCount++) {
      const { log, offset } = this.#ledger.answers[this.#ackedCount]!
      const truth = this.truths.named(log)
      if (truth === null || truth.trueHighWatermark <= offset)
        fail(
          'R13',
          `${log} was acknowledged at ${offset}, and committed is ${truth?.trueHighWatermark ?? 'nothing'}`,
        )
      const holders = this.#cluster.hosts.filter(({ id }) => this.#hasStored(id, log, offset + 1))
      if (holders.length < this.#minIsr(truth))
        fail(
          'R13',
          `${log} was acknowledged at ${offset}, which is durable on ${holders.map(({ name }) => name).join() || 'no node'}`,
        )
    }
  }

  /** R2, R14: who joins has everything at that moment, or it never had to: later it would have caught up unseen. */
  #changed(truth: PartitionTruth, joined: readonly number[], leaderEpoch: number): void {
    if (joined.length === 0) return
    this.#checkCandidates(truth)
    if (!this.#isPromisedOnDisk(truth)) return
    const startOffset = truth.epochStarts.get(leaderEpoch) ?? 0
    for (const id of joined)
      if (
        id !== truth.image!.leader &&
        !this.#hasOutlived(id) &&
        !this.#survives(id, truth.name, startOffset)
      )
        fail(
          'R14',
          `${id} joins the in-sync replicas of ${truth.name} below ${startOffset}, the start of leader epoch ${leaderEpoch}`,
        )
  }

  /**
   * Whether the metadata know a broker by a life that is over, while its machine is in a later one. What that one fetched still
   * lets it join, by words that were under way; its registration takes it out again, unless it finds all of that.
   */
  #hasOutlived(id: number): boolean {
    const host = this.#cluster.host(id)
    const { registered } = this.#watch(host)
    if (registered === null || registered.generation === host.node.generation) return false
    return this.#metadata.newest?.brokers.get(id)?.epoch === registered.brokerEpoch
  }

  /** R2: in the strictest form, since committed means on the platters of all who are in sync. */
  #checkCandidates(truth: PartitionTruth): void {
    if (truth.image === null || !this.#isPromisedOnDisk(truth)) return
    for (const id of truth.candidates) {
      // With another disk, or in another life, it leads nothing before it registers; and with its registration it is no candidate
      // any more, or must have everything.
      if (this.#volumes.get(id) !== this.#cluster.host(id).node.disk.image.root || this.#hasOutlived(id))
        continue
      const platter = this.#logOf(id, truth.name, 'durable')
      if (this.#hasStored(id, truth.name, truth.trueHighWatermark)) continue
      const what = `${truth.name} is committed up to ${truth.trueHighWatermark}, and b${id}, which could be elected in partition epoch ${truth.image.partitionEpoch}, has ${platter.endOffset} on its platter`
      truth.suspect(id, new Violation('R2', what))
    }
  }

  #isPromisedOnDisk({ topic }: PartitionTruth): boolean {
    const { newest } = this.#metadata
    return newest !== null && isPromisedOnDisk(newest, topic)
  }

  #checkProducers(host: Host, log: LogUnderTest): void {
    const partition = this.#partitionOf(host.id, log.truth)
    if (partition === null || log.isCompacted) return
    // Nothing waits to be written at rest; but what retention has deleted, the fold does not see.
    if (log.disk.isRotten) return // Its batches were not followed.
    if (log.disk.endOffset !== partition.log.logEndOffset || log.disk.startOffset > 0) return
    this.#logs.checkProducers(log, [...partition.log.producers().entries()])
  }

  /** Logs that a broker serves and has on its disk. */
  *#logsOf(host: Host): IterableIterator<LogUnderTest> {
    for (const {
      topic,
      topicId,
      index,
      log,
      highWatermark,
      stopped,
    } of host.broker!.view.partitions.partitions()) {
      if (stopped !== null || log.config.durability === 'memory') continue
      const truth = this.truths.of(topic, topicId, index)
      const disk = this.#logOf(host.id, truth.name, 'live')
      const { writtenEndOffset, config } = log
      yield { truth, host: host.name, disk, highWatermark, writtenEndOffset, isCompacted: config.isCompacted }
    }
  }

  #partitionOf(id: number, { name }: PartitionTruth) {
    const at = name.lastIndexOf('-')
    const { broker } = this.#cluster.host(id)
    const found = broker?.view.partitions.lookupReplica(name.slice(0, at), Number(name.slice(at + 1)))
    return found === undefined || typeof found === 'string' ? null : found
  }

  /** As the newest metadata have it. */
  #presentMinIsr({ name, image }: PartitionTruth): number {
    const { newest } = this.#metadata
    const topic = topicOf(name)
    const own =
      newest === null ? undefined : configsOf(newest, { type: TOPIC_RESOURCE, name: topic }).get(MIN_ISR)
    const wanted = Number(own ?? this.#cluster.settings[MIN_ISR] ?? 1)
    return image === null ? 1 : Math.min(wanted, image.replicas.length)
  }

  /** A leader may not have heard of the newest value when it commits: the least of all that were ever in force. */
  #minIsr(truth: PartitionTruth): number {
    const topic = topicOf(truth.name)
    const usual = Number(this.#cluster.settings[MIN_ISR] ?? 1)
    const present = this.#presentMinIsr(truth)
    this.#cluster.noteMinIsr(topic, Math.min(present, usual))
    return this.#cluster.leastMinIsr.get(topic)!
  }

  /** A damaged disk is presumed to have stored what its broker acknowledged. R1 checks that the others make up for it. */
  #hasStored(id: number, name: string, offset: number): boolean {
    return this.#cluster.damaged?.id === id || this.#survives(id, name, offset)
  }

  /** Whether a broker's log would reach an offset after a power cut, by its segments or by a replay of the journal. */
  #survives(id: number, name: string, offset: number): boolean {
    const segments = this.#logOf(id, name, 'durable')
    if (segments.reaches(offset)) return true
    const { node } = this.#cluster.host(id)
    return segments.exists && replayedEndOffset(node, DIRECTORY, name, segments.endOffset) >= offset
  }

  #logOf(id: number, name: string, layer: Layer): DiskLog {
    const { logs, host } = this.#watch(this.#cluster.host(id))
    let both = logs.get(name)
    if (both === undefined) logs.set(name, (both = logsAt(host, name)))
    return both[layer]
  }

  #watch(host: Host): Watched {
    let watched = this.#watched.get(host)
    if (watched === undefined) {
      const { generation } = host.node
      const leftovers = new LeftoverRule(host.node, DIRECTORY)
      const metadata = logsAt(host, METADATA_LOG)
      const logs = new Map([[METADATA_LOG, metadata]])
      const life = lifeOf(host)
      const member = { id: host.id, life: life.name, platter: metadata.durable, live: metadata.live }
      const lookAt = (partition: Partition): void => {
        this.#replicas.look(made.life, partition)
        this.#transactions.look(host.name, partition)
      }
      const made: Watched = {
        ...{ host, leftovers, logs, generation, life, registered: null, member, hasServed: false, lookAt },
      }
      watched = made
      this.#watched.set(host, watched)
    }
    return watched
  }
}

/** Members of groups go on committing: those logs rest never. */
function isAtRest({ topic }: { readonly topic: string }): boolean {
  return !topic.startsWith('__')
}

function lifeOf({ id, name, node }: Host): Incarnation {
  return { id, name: `${name}#${node.generation}` }
}

function logsAt({ node }: Host, name: string): Readonly<Record<Layer, DiskLog>> {
  const path = `${DIRECTORY}/${name}`
  return { live: new DiskLog(node, path, 'live'), durable: new DiskLog(node, path, 'durable') }
}

function topicOf(name: string): string {
  return name.slice(0, name.lastIndexOf('-'))
}
