/** An operator cancels a reassignment at the worst moment: after an old replica has stopped and a new one has taken its place in the ISR. */
import { SESSION_MS } from '../support/sim-cluster.ts'
import { anyOf } from './fault-schedule.ts'
import { die, type Fault } from './world.ts'

export const CANCELLED_MOVES: Readonly<Record<string, Fault>> = {
  cancelMove: (world) => {
    const { cluster, random, scene, places } = world
    if (!cluster.hasImage) return
    const { topic, partition } = anyOf(random, places)
    const { replicas } = cluster.partition(topic, partition)
    const spare = cluster.hosts.filter(({ id }) => !replicas.includes(id))
    if (spare.length === 0) return
    const move = (target: number[] | null): Promise<unknown> =>
      scene.admin.alterPartitionReassignments([{ topic, partition, replicas: target }])
    scene.work('cancel a move', async () => {
      // A new replica that is down keeps the move from completing.
      const stopped = [...spare.slice(1, 2), ...cluster.hosts.filter(({ id }) => id === replicas.at(-1))]
      for (const host of stopped) die(world, host, 'crash')
      const added = spare.slice(0, 2).map(({ id }) => id)
      await move([...added, ...replicas].slice(0, replicas.length))
      await scene.sleep(random.between(0, SESSION_MS))
      await move(null)
    })
  },
}
