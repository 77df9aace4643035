/**
 * What is taken from a disk for good: rot, a lost disk, one restored from an old copy (docs/development/faults.md F-ROT, F-DISK, D3, D5, ST-2
 * to ST-5, ST-14, M10). On one machine at a time, so that good copies stay (damage-policy.ts); then whoever runs the cluster does what has
 * to be done by hand (docs/operations/operations.md):
 *
 *   the broker refuses to start with its metadata  ──►  an empty disk in its place
 *   a disk without the id that its vote belongs to ──►  the vote is taken away and given anew
 *   rot that no broker has read yet                ──►  `millrace verify` finds it: the log is removed, and fetched anew; if it is
 *                                                       that of the metadata, an empty disk
 */
import type { DirectoryInode } from '../../../src/env/sim/disk-image.ts'
import type { Prng } from '../../../src/env/sim/prng.ts'
import { DIRECTORY, type Host } from '../support/sim-cluster.ts'
import { directoryId, METADATA_LOG, namesIn } from './damage-policy.ts'
import type { Scene } from './scene.ts'
import { anyOf } from './fault-schedule.ts'
import { aLeader, anyHost, type Fault, type World } from './world.ts'

/** A machine that is down is counted on by nobody after this, in ms, if others are well. */
const SPARE_MS_MAX = 10_000
/** It is whole again within this, after the storm at the latest. */
export const WHOLE_MS_MAX = 100_000
const SECTOR_BYTES = 512

/** Why a broker does not start with its disk, whatever it tries: somebody must give it another. */
const REFUSALS: ReadonlySet<string> = new Set([
  'LOG_WRONG_TOPIC',
  'QUORUM_STATE_CORRUPT',
  'QUORUM_SNAPSHOT_CORRUPT',
  'QUORUM_LOG_CORRUPT',
  'QUORUM_FOREIGN_LOG', // The disk was restored to a time when this node was the only voter.
  'LOG_CORRUPT',
  'LOG_DIRECTORY_MISMATCH',
])

/** Damage that may still be where it was made. */
export interface Damage {
  /** Name of the log's directory, or of a file. */
  readonly name: string
  readonly isThere: () => boolean
}

export const DAMAGES: Readonly<Record<string, Fault>> = {
  rotSegment: (world) =>
    damage(world, 'rot in a segment', (host) => rot(host, world.random, segmentsOf(host))),
  rotCache: (world) =>
    damage(world, 'rot in what is derived', (host) => rot(host, world.random, cachesOf(host))),
  rotMetadata: (world) =>
    damage(world, 'rot in metadata', (host) => rot(host, world.random, metadataFilesOf(host)), {
      isOfMetadata: true,
    }),
  rotTail: (world) =>
    damage(world, 'rot in the newest writes', (host) => rot(host, world.random, newestFilesOf(host))),
  rotLive: (world) => {
    const { random, scene } = world
    const host = random.chance(0.5) ? aLeader(world) : anyHost(world)
    const name = 'rot under a running broker'
    const isPromised = scene.damagePolicy.isPromised(host)
    if (!(isPromised || scene.damagePolicy.hasHeirs(host)) || !scene.damagePolicy.claim(name)) return
    scene.work(name, async () => {
      try {
        const damages = rot(host, random, closedSegmentsOf(host))
        if (damages.length > 0) {
          scene.damagePolicy.damages(host, isPromised)
          scene.damagePolicy.rots(host)
          scene.mark(`${name}: made`)
        }
        await repair(world, host, damages)
        await scene.until(() => scene.damagePolicy.isWhole(host), WHOLE_MS_MAX)
      } finally {
        scene.damagePolicy.giveBack()
      }
    })
  },
  lostDisk: (world) =>
    damage(world, 'lost disk', (host) => {
      world.cluster.wipe(host)
      return []
    }),
  oldDisk: (world) => {
    const host = anyHost(world)
    if (world.scene.damagePolicy.isRotten(host)) return
    const backup = host.node.disk.backUp()
    const restore = (): void =>
      damage(
        world,
        'old disk',
        () => {
          restoreOldCopy(world, host, backup)
          return []
        },
        { host },
      )
    world.cluster.simulation.schedule(world.random.between(100, 6000), 'an old copy comes back', restore)
  },
}

function damage(
  world: World,
  name: string,
  harm: (host: Host) => readonly Damage[],
  { host = world.random.chance(0.5) ? aLeader(world) : anyHost(world), isOfMetadata = false } = {},
): void {
  const { cluster, random, scene } = world
  if (scene.isOver || host.broker === null || host.isClosing || !scene.damagePolicy.claim(name)) return
  scene.work(name, async () => {
    try {
      const { damagePolicy } = scene
      await scene.endIncarnation(host, anyOf(random, ['close', 'crash', 'power cut'] as const))
      const mayDamage = (): boolean =>
        damagePolicy.isPromised(host)
          ? !host.node.isUp && (!isOfMetadata || damagePolicy.isMetadataSpare(host))
          : damagePolicy.isSpare(host) && !damagePolicy.isEligible(host)
      if (await scene.until(mayDamage, SPARE_MS_MAX)) {
        if (!damagePolicy.isSpare(host)) scene.mark('damage: to a replica that is counted on')
        damagePolicy.damages(host, damagePolicy.isPromised(host))
        const backup = isOfMetadata ? host.node.disk.backUp() : undefined
        const damages = harm(host)
        if (damages.length > 0) scene.damagePolicy.rots(host)
        scene.mark(`${name}: made`)
        void cluster.revive(host)
        await comeBack(scene, host, backup)
        await repair(world, host, damages)
      } else {
        scene.mark(`${name}: called off`)
        if (!host.node.isUp) void cluster.revive(host)
      }
      await scene.until(() => scene.damagePolicy.isWhole(host), WHOLE_MS_MAX)
    } finally {
      scene.damagePolicy.giveBack()
    }
  })
}

/** Everything goes back to the copy. The metadata log and `meta.properties` do so only if the other machines have all of it. */
export function restoreOldCopy({ scene }: World, host: Host, backup: DirectoryInode): void {
  const { disk } = host.node
  const present = scene.damagePolicy.isMetadataSpare(host) ? undefined : disk.find(DIRECTORY)
  disk.restore(backup)
  const restored = disk.find(DIRECTORY)
  if (present?.kind !== 'directory' || restored?.kind !== 'directory') return
  for (const name of [METADATA_LOG, 'meta.properties']) {
    const inode = present.live.get(name)
    if (inode !== undefined) for (const names of [restored.live, restored.durable]) names.set(name, inode)
  }
}

/** Partition logs and their checkpoints go back to the copy. The metadata, the journal and a clean-shutdown marker stay. */
export function restoreOldLogs({ node: { disk } }: Host, backup: DirectoryInode): void {
  const present = disk.find(DIRECTORY)
  disk.restore(backup)
  const restored = disk.find(DIRECTORY)
  if (present?.kind !== 'directory' || restored?.kind !== 'directory') return
  const isOld = (name: string): boolean => name !== METADATA_LOG && /-(\d+|checkpoint)$/.test(name)
  for (const names of [restored.live, restored.durable]) {
    for (const name of [...names.keys()]) if (!isOld(name)) names.delete(name)
    for (const [name, inode] of present.live) if (!isOld(name)) names.set(name, inode)
  }
}

/** What is there of the damage is looked for after a while, if no broker has found it. */
export async function repair(world: World, host: Host, damages: readonly Damage[]): Promise<void> {
  const { cluster, random, scene } = world
  const left = (): readonly Damage[] => damages.filter(({ isThere }) => isThere())
  // The first start can miss rot that a later one reads.
  const isStoppedByMetadata = (): boolean =>
    scene.isOver &&
    host.broker === null &&
    refusalOf(host) !== null &&
    left().some(({ name }) => name === METADATA_LOG) &&
    scene.damagePolicy.isMetadataSpare(host)
  if (damages.length === 0) return
  await scene.until(() => left().length === 0 || scene.isOver, random.between(1000, 5000))
  if (left().length === 0) scene.mark('rot: gone by itself')
  while (left().length > 0) {
    const isDispensable = (): boolean => scene.damagePolicy.isDispensable(host)
    if (!(await scene.until(() => isDispensable() || isStoppedByMetadata(), WHOLE_MS_MAX))) continue
    if (!isDispensable() && isStoppedByMetadata()) {
      // A partition waits for this disk, so the operator removes only the metadata log (docs/operations/recovery.md).
      cluster.kill(host, 'crash')
      remove(host, METADATA_LOG)
    } else {
      await scene.endIncarnation(host, 'crash')
      if (await scene.until(() => scene.damagePolicy.isSpare(host), SPARE_MS_MAX)) {
        for (const { name } of left()) {
          if (name === METADATA_LOG) cluster.wipe(host)
          else remove(host, name)
        }
        scene.mark('rot: found by an operator')
      }
    }
    if (!host.node.isUp) void cluster.revive(host)
    await comeBack(scene, host)
    await scene.until(() => scene.damagePolicy.isWhole(host), WHOLE_MS_MAX)
  }
}

function refusalOf(host: Host): string | null {
  const { code } = (host.failure ?? {}) as { code?: string }
  return code !== undefined && REFUSALS.has(code) ? code : null
}

/** It serves again, and votes if it did; on another disk if this one cannot be believed. */
export async function comeBack(scene: Scene, host: Host, backup?: DirectoryInode): Promise<void> {
  const { cluster } = scene
  for (;;) {
    await scene.until(() => host.broker !== null || refusalOf(host) !== null, WHOLE_MS_MAX)
    const code = refusalOf(host)
    if (host.broker !== null || code === null) break
    scene.mark(`refused to start: ${code}`)
    cluster.kill(host, 'crash')
    const mayWipe = (): boolean => scene.damagePolicy.isUnderPromise || scene.damagePolicy.isSpare(host)
    if (await scene.until(mayWipe, SPARE_MS_MAX)) cluster.wipe(host)
    else if (code === 'LOG_DIRECTORY_MISMATCH' && backup !== undefined) restoreIdentity(host, backup)
    if (!host.node.isUp) void cluster.revive(host)
  }
  await restoreVote(scene, host)
}

/** A partition waits for this disk's log, so the operator repairs `meta.properties` instead of replacing the disk. */
function restoreIdentity(host: Host, backup: DirectoryInode): void {
  const file = (backup.live.get(DIRECTORY.slice(1)) as DirectoryInode).live.get('meta.properties')!
  const { live, durable } = host.node.disk.find(DIRECTORY) as DirectoryInode
  for (const entries of [live, durable]) entries.set('meta.properties', file)
}

/** A vote belongs to a disk (KIP-853): another disk of that node has none. */
async function restoreVote(scene: Scene, host: Host): Promise<void> {
  const { voters } = await scene.insist(() => scene.admin.describeQuorum(), WHOLE_MS_MAX)
  const voter = voters.find(({ nodeId }) => nodeId === host.id)
  if (voter === undefined || voter.directoryId === directoryId(host)) return
  await changeVoter(scene, host, 'remove')
  await changeVoter(scene, host, 'add')
  scene.mark('vote: given to a new disk')
}

/** Insists until it is so. A change that was carried out without an answer is refused the next time. */
export async function changeVoter(scene: Scene, host: Host, change: 'add' | 'remove'): Promise<void> {
  const done = change === 'add' ? 'DUPLICATE_VOTER' : 'VOTER_NOT_FOUND'
  await scene
    .insist(
      () =>
        change === 'add'
          ? scene.admin.addVoter(host.id, { timeoutMs: 5000 })
          : scene.admin.removeVoter(host.id),
      WHOLE_MS_MAX,
      (code) => code === done,
    )
    .catch((error: unknown) => {
      if ((error as { code?: string }).code !== done) throw error
    })
}

/** Flips bits, zeroes a sector, or cuts off the end, of one of the files. */
export function rot(host: Host, random: Prng, paths: readonly string[]): readonly Damage[] {
  const { disk } = host.node
  const sizeOf = (path: string): number => disk.contents(`${DIRECTORY}/${path}`)?.length ?? 0
  const full = paths.filter((path) => sizeOf(path) > 0)
  if (full.length === 0) return []
  const name = anyOf(random, full)
  const path = `${DIRECTORY}/${name}`
  const inode = disk.find(path)
  // Damage to a journal's padding would test little.
  const size = name.endsWith('.journal')
    ? Math.max(1, disk.contents(path)!.findLastIndex((byte) => byte !== 0) + 1)
    : sizeOf(name)
  const position = random.below(size)
  const kind = anyOf(random, ['flip', 'flip', 'zero', 'cut'] as const)
  if (kind === 'flip') disk.flipBit(path, position, random.below(8))
  else if (kind === 'zero') disk.zero(path, position - (position % SECTOR_BYTES), SECTOR_BYTES)
  else disk.cutOff(path, position)
  const from = kind === 'zero' ? position - (position % SECTOR_BYTES) : position
  const rotten = disk.contents(path)!.slice(from, kind === 'flip' ? from + 1 : from + SECTOR_BYTES)
  const isThere = (): boolean => {
    // A start that writes the ends of logs anew puts a copy in its place, rot and all.
    const file = disk.find(path)
    const isSame = file === inode || (file?.kind === 'file' && file.isRotten)
    const now = isSame ? disk.contents(path) : null
    if (now === null) return false
    if (kind === 'cut') return now.length === position
    return now.length > from && Buffer.from(now.slice(from, from + rotten.length)).equals(rotten)
  }
  return isPartitionLog(name) || isMetadata(name) ? [{ name: name.split('/')[0]!, isThere }] : []
}

function isPartitionLog(name: string): boolean {
  return name.endsWith('.log') && !name.startsWith(METADATA_LOG)
}

/** What a start reads of it only if it must, such as after a failed sync. */
function isMetadata(name: string): boolean {
  return name.startsWith(METADATA_LOG) && /\.(log|checkpoint)$/.test(name)
}

/** Names of files below the data directory. */
function filesOf(host: Host): readonly string[] {
  return namesIn(host).flatMap((name) => {
    const inode = host.node.disk.find(`${DIRECTORY}/${name}`)
    if (inode?.kind !== 'directory') return [name]
    return /-(stray|delete)$/.test(name) ? [] : namesIn(host, name).map((inner) => `${name}/${inner}`)
  })
}

export function segmentsOf(host: Host): readonly string[] {
  return filesOf(host).filter(isPartitionLog)
}

/** The journal and the last segment of each log: what lies past the recovery points. */
export function newestFilesOf(host: Host): readonly string[] {
  const closed = new Set(closedSegmentsOf(host))
  return [...segmentsOf(host).filter((name) => !closed.has(name)), ...journalsOf(host)]
}

export function journalsOf(host: Host): readonly string[] {
  return filesOf(host).filter((name) => name.endsWith('.journal'))
}

/** Those that are not written to any more, in logs that have several. */
function closedSegmentsOf(host: Host): readonly string[] {
  const segments = segmentsOf(host)
  return segments.filter((name, index) => segments[index + 1]?.split('/')[0] === name.split('/')[0])
}

function metadataFilesOf(host: Host): readonly string[] {
  return filesOf(host).filter((name) => name.startsWith(METADATA_LOG) || name === 'meta.properties')
}

/** Everything that a broker can make again from its logs, or do without (D5). */
export function cachesOf(host: Host): readonly string[] {
  return filesOf(host).filter(
    (name) => !name.startsWith(METADATA_LOG) && !name.endsWith('.log') && name !== 'meta.properties',
  )
}

/** By hand, while the broker is down. @param path - Below the data directory. */
export function remove(host: Host, path: string): void {
  const at = path.lastIndexOf('/')
  const directory = host.node.disk.find(at < 0 ? DIRECTORY : `${DIRECTORY}/${path.slice(0, at)}`)
  if (directory?.kind !== 'directory') return
  directory.live.delete(path.slice(at + 1))
  directory.durable.delete(path.slice(at + 1))
}
