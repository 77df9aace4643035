/**
 * Outages of the whole cluster: all machines lose their power or are stopped cleanly at about the same time, and come back in any order, some much later
 * than others; and what one of them had on its disk is gone or damaged (docs/development/faults.md F-PWR, F-DISK, F-ROT).
 *
 * Whatever is committed was on two disks at least (damage-policy.ts), and no more than one is harmed, anywhere: so nothing may be lost that
 * was acknowledged.
 */
import type { DirectoryInode } from '../../../src/env/sim/disk-image.ts'
import { SESSION_MS, type Host } from '../support/sim-cluster.ts'
import {
  cachesOf,
  comeBack,
  journalsOf,
  newestFilesOf,
  remove,
  repair,
  restoreOldCopy,
  restoreOldLogs,
  rot,
  segmentsOf,
  WHOLE_MS_MAX,
  type Damage,
} from './damage.ts'
import { anyOf } from './fault-schedule.ts'
import { aLeader, anyHost, shuffled, type Fault, type World } from './world.ts'

/** @param backup - A copy of the disk from shortly before the outage. */
type Harm = (world: World, host: Host, backup: DirectoryInode) => readonly Damage[]

const HARMS: Readonly<Record<string, Harm>> = {
  'a new disk': ({ cluster }, host) => {
    cluster.wipe(host)
    return []
  },
  'a log removed': ({ random }, host) => {
    const logs = [...new Set(segmentsOf(host).map((path) => path.split('/')[0]!))]
    if (logs.length > 0) remove(host, anyOf(random, logs))
    return []
  },
  'a segment removed': ({ random }, host) => {
    // Not the one with which a log begins: it may have expired.
    const segments = segmentsOf(host).filter((path, index, all) => isSameLog(path, all[index - 1]))
    if (segments.length > 0) remove(host, anyOf(random, segments))
    return []
  },
  'rot in a segment': ({ random }, host) => rot(host, random, segmentsOf(host)),
  'rot in the newest writes': ({ random }, host) => rot(host, random, newestFilesOf(host)),
  'rot beside the segments': ({ random }, host) => rot(host, random, cachesOf(host)),
  'the journal removed': (_world, host) => {
    for (const path of journalsOf(host)) remove(host, path)
    return []
  },
  'an old copy': (world, host, backup) => {
    restoreOldCopy(world, host, backup)
    return []
  },
  'an old copy of the logs': (_world, host, backup) => {
    restoreOldLogs(host, backup)
    return []
  },
  'rot in a topic ID': ({ random }, host) =>
    rot(
      host,
      random,
      cachesOf(host).filter((path) => path.endsWith('/partition.metadata')),
    ),
}

export const OUTAGES: Readonly<Record<string, Fault>> = {
  outage: (world) => outage(world, 'outage', loseAll),
  plannedStop: (world) => outage(world, 'planned stop', stopAll),
}

function outage(world: World, name: string, endAll: (world: World, last: Host) => Promise<void>): void {
  const { random, scene } = world
  const host = random.chance(0.5) ? aLeader(world) : anyHost(world)
  if (!scene.damagePolicy.isPromised(host) || !scene.damagePolicy.claim(name)) return
  scene.work(name, async () => {
    try {
      const kind = anyOf(random, Object.keys(HARMS))
      const backup = host.node.disk.backUp()
      if (kind.startsWith('an old copy')) await scene.sleep(random.between(50, 1500))
      if (scene.isOver || !scene.damagePolicy.isPromised(host)) return
      await endAll(world, host)
      scene.damagePolicy.damages(host, true)
      // Another volume, as the oracle sees it: what is missing there concerns nobody before the broker has registered with it.
      host.node.disk.restore(host.node.disk.backUp())
      const damages = HARMS[kind]!(world, host, backup)
      if (damages.length > 0) scene.damagePolicy.rots(host)
      scene.mark(`outage: ${kind}`)
      comeBackInTime(world)
      await comeBack(scene, host)
      await repair(world, host, damages)
      await scene.until(() => scene.damagePolicy.isWhole(host), WHOLE_MS_MAX)
    } finally {
      scene.damagePolicy.giveBack()
    }
  })
}

/** Clean shutdowns, all at once or in turn. The machine that will be damaged is usually the last, and so the last leader. */
async function stopAll(world: World, last: Host): Promise<void> {
  const { cluster, random, scene } = world
  const order = shuffled(world)
  if (random.chance(0.7)) order.push(...order.splice(order.indexOf(last), 1))
  const stop = async (host: Host): Promise<void> => {
    if (host.broker !== null && !host.isClosing) await scene.endIncarnation(host, 'close')
  }
  if (random.chance(0.3)) await Promise.all(order.map(stop))
  else for (const host of order) await stop(host)
  for (const host of cluster.hosts) if (host.node.isUp) cluster.kill(host, 'crash')
}

/** One after the other or all at once; in the end nobody is left. */
async function loseAll(world: World): Promise<void> {
  const { cluster, random, scene } = world
  const stepMs = anyOf(random, [0, 0, 20, SESSION_MS])
  for (const host of shuffled(world)) {
    if (host.node.isUp) cluster.kill(host, 'power cut')
    if (stepMs > 0) await scene.sleep(random.between(0, stepMs))
  }
  for (const host of cluster.hosts) if (host.node.isUp) cluster.kill(host, 'power cut')
}

function comeBackInTime(world: World): void {
  const { cluster, random } = world
  let atMs = 0
  for (const host of shuffled(world)) {
    atMs += random.between(0, anyOf(random, [1, 100, 2 * SESSION_MS, 10 * SESSION_MS]))
    cluster.simulation.schedule(atMs, `${host.name} has power again`, () => {
      if (cluster.hosts.includes(host) && !host.node.isUp) void cluster.revive(host)
    })
  }
}

const isSameLog = (path: string, other = ''): boolean => path.split('/')[0] === other.split('/')[0]
