/**
 * The damage policy: whose disk may be damaged now (docs/development/faults.md F-ROT, F-DISK). docs/development/simulation.md lists every precondition.
 *
 * Invariants:
 * - One machine at a time is damaged: the next only when the last holds everything again, and votes again. The same claim keeps
 *   changes of voters and of `min.insync.replicas` away meanwhile.
 * - Where the promise of docs/operations/recovery.md applies (`isPromised`), damage comes at any moment and with any other fault.
 * - Elsewhere a record may have only one copy, so the machine must be spare: stopped, and counted on by no partition.
 * - A voter's metadata is rolled back undetectably only when the others have all of it. No quorum can survive more.
 */
import { candidatesOf } from '../../../src/controller/partition-change.ts'
import { configsOf, TOPIC_RESOURCE } from '../../../src/metadata/cluster-image.ts'
import type { Inode } from '../../../src/env/sim/disk-image.ts'
import { baseOffsetAt, batchSizeAt, lastOffsetAt, leaderEpochAt } from '../../../src/records/batch-header.ts'
import { findBatchFault } from '../../../src/records/batch-validator.ts'
import { DIRECTORY, type Host, type SimCluster } from '../support/sim-cluster.ts'

const HEADER_BYTES = 61
const MIN_ISR = 'min.insync.replicas'
export const METADATA_LOG = '__cluster_metadata-0'

export class DamagePolicy {
  readonly #cluster: SimCluster
  #claimedBy: string | null = null
  #rotten: Host | null = null
  /** The damage in progress was made under the promise. */
  #isPromised = false

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
  }

  /** @returns Whether it was free. */
  claim(what: string): boolean {
    if (this.#claimedBy !== null) return false
    this.#claimedBy = what
    return true
  }

  giveBack(): void {
    this.#claimedBy = null
    this.#rotten = null
    this.#cluster.damaged = null
  }

  /** The disk of the machine that has claimed the damage policy is damaged now, until it is given back. */
  damages(host: Host, isPromised: boolean): void {
    this.#cluster.beforeDamage(host)
    this.#cluster.damaged = host
    this.#isPromised = isPromised
  }

  /** Whether every record that the machine holds was acknowledged by a second one, and the other voters are a majority. */
  isPromised(host: Host): boolean {
    const { hosts, hasImage, leastMinIsr } = this.#cluster
    if (!hasImage || hosts.some((other) => !canDecideWithout(host.id, votersKnownTo(other)))) return false
    for (const { name, partitions } of this.#cluster.image.topicsByName.values()) {
      const minIsr = Math.min(this.#minIsr(name), leastMinIsr.get(name) ?? Infinity)
      for (const partition of partitions)
        if (partition.replicas.includes(host.id) && (minIsr < 2 || candidatesOf(partition).length < 2))
          return false
    }
    return true
  }

  /** Whether the damage in progress was made under the promise. */
  get isUnderPromise(): boolean {
    return this.#cluster.damaged !== null && this.#isPromised
  }

  /** Whether a read error on this machine would make it a second one with a bad disk. */
  isSecondDisk(host: Host): boolean {
    const { damaged } = this.#cluster
    return damaged !== null && damaged !== host
  }

  /** A log of the machine that has claimed it is rotten now, until it is given back. */
  rots(host: Host): void {
    this.#rotten = host
  }

  /** Whether a log is corrupt that may have no second copy. */
  get hasUnpromisedRot(): boolean {
    return this.#rotten !== null && !this.#isPromised
  }

  /** Whether a log of this machine is rotten: a copy of its disk would keep the rot for later, when nobody looks for it. */
  isRotten(host: Host): boolean {
    return host === this.#rotten
  }

  /**
   * Whether, outside the promise, a machine is the last that has what another has corrupt, or has the corruption in a log that no
   * other in-sync replica could replace.
   */
  isNeeded(host: Host): boolean {
    const rotten = this.#rotten
    if (rotten === null || this.#isPromised) return false
    if (!this.#cluster.hasImage) return true
    for (const { partitions } of this.#cluster.image.topicsByName.values())
      for (const { replicas, isr } of partitions)
        if (replicas.includes(rotten.id) && !isr.some((id) => id !== host.id && this.#isSound(id)))
          return true
    return false
  }

  /**
   * Serves, so its present incarnation has registered. One that has only begun may be in sync by its previous incarnation, of which a broker
   * that died says with its registration that it may have lost something: it leaves the set then. So does one whose disk is about to
   * fail.
   */
  #isSound(id: number): boolean {
    const { broker, node } = this.#cluster.host(id)
    return id !== this.#rotten?.id && broker !== null && !node.disk.isFailing
  }

  /** Whether nothing is lost with the disk of a machine that is down. */
  isSpare(host: Host): boolean {
    const { hosts, hasImage } = this.#cluster
    if (host.node.isUp || !hasImage) return false
    const { image } = this.#cluster
    if (image.brokers.get(host.id)?.isFenced === false) return false
    if (hosts.some((other) => !canDecideWithout(host.id, votersKnownTo(other)))) return false
    for (const { partitions } of image.topicsByName.values())
      for (const { replicas, isr, leader } of partitions)
        if (replicas.includes(host.id) && (leader === null || leader === host.id || isr.includes(host.id)))
          return false
    return this.isMetadataSpare(host)
  }

  /** Whether all other machines have stored as much of the metadata log, and as high an epoch, as this one. */
  isMetadataSpare(host: Host): boolean {
    const { hosts } = this.#cluster
    const end = metadataEnd(host, 'live')
    const epoch = quorumEpoch(host, 'live')
    return hosts.every(
      (other) =>
        other === host ||
        (compareEnds(metadataEnd(other, 'durable'), end) >= 0 && quorumEpoch(other, 'durable') >= epoch),
    )
  }

  /**
   * Whether a machine that is down could be elected, once all that are in sync are gone. Its registration ends that, so with a disk
   * that it can start with it may lose what others have; but one that never starts again must not be the last that counts.
   */
  isEligible({ id }: Host): boolean {
    return [...this.#cluster.image.topicsByName.values()].some(({ partitions }) =>
      partitions.some(({ eligibleLeaderReplicas }) => eligibleLeaderReplicas.includes(id)),
    )
  }

  /**
   * Whether other machines than this one, which may run, have everything that it has a part of, and will. Where one replica in sync
   * is enough for a commit, a restart of the others can leave this one alone with what counts.
   */
  hasHeirs(host: Host): boolean {
    const { hosts, hasImage } = this.#cluster
    if (!hasImage || hosts.some(({ broker, node }) => broker === null || node.isPaused)) return false
    for (const { name, partitions } of this.#cluster.image.topicsByName.values())
      for (const { replicas, isr } of partitions)
        if (replicas.includes(host.id) && (isr.length < 2 || this.#minIsr(name) < 2)) return false
    return true
  }

  #minIsr(topic: string): number {
    const own = configsOf(this.#cluster.image, { type: TOPIC_RESOURCE, name: topic }).get(MIN_ISR)
    return Number(own ?? this.#cluster.settings[MIN_ISR] ?? 1)
  }

  /** Whether others are in sync, and serve, wherever a machine is, so that they can do without it. */
  isDispensable(host: Host): boolean {
    if (!this.#cluster.hasImage) return false
    for (const { partitions } of this.#cluster.image.topicsByName.values())
      for (const { replicas, isr } of partitions)
        if (
          replicas.includes(host.id) &&
          replicas.length > 1 &&
          !isr.some((id) => id !== host.id && this.#isSound(id))
        )
          return false
    return true
  }

  /** Whether a machine serves and holds everything that it has a replica of. */
  isWhole(host: Host): boolean {
    if (host.broker === null || !this.#cluster.hasImage) return false
    for (const { partitions } of this.#cluster.image.topicsByName.values())
      for (const { replicas, isr } of partitions)
        if (replicas.includes(host.id) && !isr.includes(host.id)) return false
    return true
  }
}

function votersKnownTo({ broker }: Host): readonly number[] {
  return broker?.view.quorum.describe().voters.map(({ id }) => id) ?? []
}

function canDecideWithout(id: number, voters: readonly number[]): boolean {
  const left = voters.filter((voter) => voter !== id).length
  return left === voters.length || left > voters.length / 2
}

/** Names in a directory under the data directory of a machine. */
export function namesIn(host: Host, directory = ''): readonly string[] {
  const inode = host.node.disk.find(`${DIRECTORY}/${directory}`)
  return inode?.kind === 'directory' ? [...inode.live.keys()].sort() : []
}

/** The id of a machine's data directory; null: it has none. */
export function directoryId(host: Host): string | null {
  const content = host.node.disk.contents(`${DIRECTORY}/meta.properties`)
  return /^directory\.id=(\S+)$/m.exec(Buffer.from(content ?? []).toString())?.[1] ?? null
}

/** Where a metadata log ends, and the epoch of its last record. */
interface MetadataEnd {
  readonly epoch: number
  readonly offset: number
}

/** As voters compare them: a longer log of an earlier epoch lacks what was committed since (Raft section 5.4.1). */
function compareEnds(a: MetadataEnd, b: MetadataEnd): number {
  return a.epoch - b.epoch || a.offset - b.offset
}

function metadataEnd(host: Host, what: 'live' | 'durable'): MetadataEnd {
  let end: MetadataEnd = { epoch: 0, offset: 0 }
  const reaches = (epoch: number, offset: number): void => {
    if (compareEnds({ epoch, offset }, end) > 0) end = { epoch, offset }
  }
  for (const [name, inode] of entries(host, what)) {
    const snapshot = /^(\d{20})-(\d{10})\.checkpoint$/.exec(name)
    if (snapshot !== null) reaches(Number(snapshot[2]), Number(snapshot[1]))
    if (inode.kind !== 'file' || !name.endsWith('.log')) continue
    const bytes = inode[what].read(0, inode[what].size)
    // Only the corruption could have put an epoch or an offset there that the other voters will never reach.
    const epochMax = inode.isRotten ? quorumEpoch(host, what) : Infinity
    let nextOffset = Number.parseInt(name, 10)
    for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
      const size = batchSizeAt(bytes, at)
      if (size < HEADER_BYTES || at + size > bytes.length || baseOffsetAt(bytes, at) < 0) break
      const isChained = baseOffsetAt(bytes, at) === nextOffset && leaderEpochAt(bytes, at) <= epochMax
      nextOffset = lastOffsetAt(bytes, at) + 1
      if (!inode.isRotten || (isChained && findBatchFault(bytes, at, size) === null))
        reaches(leaderEpochAt(bytes, at), nextOffset)
      at += size
    }
  }
  return end
}

function quorumEpoch(host: Host, what: 'live' | 'durable'): number {
  const inode = entries(host, what).get('quorum-state')
  if (inode?.kind !== 'file' || inode.isRotten) return 0 // A flipped bit would have others wait for an epoch that never was.
  const text = Buffer.from(inode[what].read(0, inode[what].size)).toString()
  return Number(/"leaderEpoch":(\d+)/.exec(text)?.[1] ?? 0)
}

function entries(host: Host, what: 'live' | 'durable'): ReadonlyMap<string, Inode> {
  let inode: Inode | undefined = host.node.disk.image.root
  for (const part of [...DIRECTORY.split('/').slice(1), METADATA_LOG])
    inode = inode?.kind === 'directory' ? inode[what].get(part) : undefined
  return inode?.kind === 'directory' ? inode[what] : new Map<string, Inode>()
}
