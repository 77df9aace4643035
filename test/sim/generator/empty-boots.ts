/** Machines boot without their volumes, which return later (docs/development/faults.md F-DISK, M14). */
import type { DirectoryInode } from '../../../src/env/sim/disk-image.ts'
import { SESSION_MS, type Host, type SimCluster } from '../support/sim-cluster.ts'
import { comeBack, WHOLE_MS_MAX } from './damage.ts'
import { anyOf } from './fault-schedule.ts'
import { aLeader, anyHost, type Fault, type World } from './world.ts'

export const EMPTY_BOOTS: Readonly<Record<string, Fault>> = {
  emptyBoot: (world) => {
    const { cluster, random, scene } = world
    const { damagePolicy } = scene
    const host = random.chance(0.5) ? aLeader(world) : anyHost(world)
    if (
      scene.isOver ||
      host.broker === null ||
      !damagePolicy.isPromised(host) ||
      !damagePolicy.claim('empty boot')
    )
      return
    scene.work('empty boot', async () => {
      try {
        await scene.endIncarnation(host, anyOf(random, ['close', 'crash', 'power cut'] as const))
        if (damagePolicy.isPromised(host)) {
          damagePolicy.damages(host, true)
          const volume = bootEmpty(cluster, host)
          await scene.sleep(awayMs(world))
          // What the machine has stored meanwhile is lost in turn.
          if (await scene.until(() => damagePolicy.isPromised(host), WHOLE_MS_MAX)) {
            damagePolicy.damages(host, true)
            returnVolume(cluster, host, volume)
            scene.mark('empty boot: the volume returned')
          }
        } else if (!host.node.isUp) void cluster.revive(host)
        await comeBack(scene, host)
        await scene.until(() => damagePolicy.isWhole(host), WHOLE_MS_MAX)
      } finally {
        damagePolicy.giveBack()
      }
    })
  },
}

/** All voters at once. They may found a second cluster, so only recovery-run.ts can judge this. */
export async function bootVotersEmpty(world: World, voters: readonly Host[]): Promise<void> {
  const { cluster, scene } = world
  for (const host of voters) if (host.node.isUp) cluster.kill(host, 'power cut')
  const volumes = voters.map((host) => bootEmpty(cluster, host))
  await scene.sleep(awayMs(world))
  if (voters.some(({ broker }) => broker !== null)) scene.mark('empty voters: founded a cluster')
  for (const host of voters) if (host.node.isUp) cluster.kill(host, 'power cut')
  for (const [index, host] of voters.entries()) returnVolume(cluster, host, volumes[index]!)
}

function awayMs({ random }: World): number {
  return random.between(10, anyOf(random, [SESSION_MS, 4 * SESSION_MS]))
}

/** @returns The volume. */
function bootEmpty(cluster: SimCluster, host: Host): DirectoryInode {
  if (!host.node.isUp) host.node.restart()
  cluster.kill(host, 'power cut')
  const volume = host.node.disk.backUp()
  cluster.wipe(host)
  void cluster.revive(host)
  return volume
}

function returnVolume(cluster: SimCluster, host: Host, volume: DirectoryInode): void {
  if (host.node.isUp) cluster.kill(host, 'power cut')
  host.node.disk.restore(volume)
  void cluster.revive(host)
}
