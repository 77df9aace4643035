/** Asks the leaders how many records of a backlog are delayed. Control plane. */
import { OffsetRuns } from '../../../queue-model/offset-runs.ts'
import { sizeOf } from '../../../queue-model/record-ranges.ts'
import type { StoredState } from '../../groups/state/share/stored-state.ts'
import { READ_BYTES_MAX } from '../backlog/unread-delays.ts'
import type { CoordinatorServices } from './queue-coordinator.ts'

/** @returns The counts by partition. A partition whose leader does not respond counts none. */
export async function countUnreadDelays(
  { image, queueCoordinator }: CoordinatorServices,
  topicName: string,
  states: readonly StoredState[],
): Promise<Map<number, number>> {
  const bytesMax = Math.min(READ_BYTES_MAX.partition, Math.ceil(READ_BYTES_MAX.topic / states.length))
  const counts = states.map(async (state): Promise<[number, number]> => {
    const { groupId, partition } = state.key
    const leaderId = image().topicsByName.get(topicName)?.partitions[partition]?.leader ?? null
    if (leaderId === null || !queueCoordinator.configOf(groupId).honorsNotBefore) return [partition, 0]
    const request = { groupId, topicName, partition, fromOffset: state.head.nextOffset, bytesMax }
    const outcome = await queueCoordinator.links.findDelayed(leaderId, request)
    if (outcome === null) return [partition, 0]
    // Read the state again, because a fetch may have reached some of the records meanwhile.
    const runs = OffsetRuns.unpack(outcome).within({
      startOffset: state.head.nextOffset,
      endOffset: Infinity,
    })
    return [partition, runs.reduce((sum, run) => sum + sizeOf(run) - state.ranges.marks.countWithin(run), 0)]
  })
  return new Map(await Promise.all(counts))
}
