/**
 * A cluster that began with one voter grows while it is at work (docs/operations/balancing.md): the others get votes one after the other, or
 * all nodes get other settings and a new quorum is founded out of the old one (decision 4).
 */
import { PORT, type Host } from '../support/sim-cluster.ts'
import { changeVoter, WHOLE_MS_MAX } from './damage.ts'
import { anyOf } from './fault-schedule.ts'
import { shuffled, type World } from './world.ts'

/** It begins within this, in ms. */
const BEGIN_MS_MAX = 3000

/** Names the voters of a new cluster. */
export function votersSetting(ids: readonly number[]): string {
  return ids.map((id) => `${id}@b${id}:${PORT}`).join(',')
}

export function grow(world: World): void {
  const { cluster, random, scene } = world
  const hosts = shuffled(world)
  const setting = votersSetting(hosts.map(({ id }) => id))
  // Who comes back after two snapshots of the others finds nothing in their logs to know them by, and refuses (raft/follower.ts).
  const hasLongLogs = Number(cluster.settings['metadata.log.max.record.bytes.between.snapshots']) > 1e6
  const nameAll = (host: Host): void => {
    host.settings = { ...host.settings, 'controller.quorum.voters': setting }
  }
  // Until it is done the one that votes has the only copy that counts: nobody's disk is harmed.
  if (!scene.damagePolicy.claim('growth')) throw new Error('Growth is the first that happens')
  scene.work('growth', async () => {
    try {
      await scene.sleep(random.between(0, BEGIN_MS_MAX))
      if (hasLongLogs && random.chance(0.7)) await growBySettings(world, hosts, nameAll)
      else for (const host of hosts) if (host.id !== 1) await changeVoter(scene, host, 'add')
      cluster.hosts.forEach(nameAll)
    } finally {
      scene.damagePolicy.giveBack()
    }
  })
}

/** Each node is restarted with the list of all; until the last one is, the one that votes goes on alone, or all wait. */
async function growBySettings(
  { cluster, random, scene }: World,
  hosts: readonly Host[],
  nameAll: (host: Host) => void,
): Promise<void> {
  for (const host of hosts) {
    nameAll(host)
    await scene.endIncarnation(host, anyOf(random, ['close', 'crash', 'power cut'] as const))
    if (!host.node.isUp) void cluster.revive(host)
    await scene.sleep(random.between(0, 1000))
  }
  const hasGrown = async (): Promise<boolean> =>
    (await scene.insist(() => scene.admin.describeQuorum(), WHOLE_MS_MAX)).voters.length > 1
  while (!(await hasGrown())) await scene.sleep(100)
  scene.mark('growth: by settings')
}
