/**
 * Decides from the heartbeats of all brokers whether one broker's disk is much worse than the others'. Pure.
 *
 * Invariant (faults.md D12): a broker is fenced or loses leaderships because of its disk only while most brokers have better
 * disks. When all disks are slow, moving work would not help.
 */
import { liveBrokers, type BrokerImage, type ClusterImage } from '../metadata/cluster-image.ts'

/** The disk condition that a broker reports in its heartbeat. */
export interface DiskCondition {
  /** An operation has exceeded `log.disk.timeout.ms`. */
  readonly isStalled: boolean
  /** The typical duration of the disk's slowest syncs over the last few seconds. */
  readonly syncMs: number
}

/** A disk is slow when its syncs take at least `SLOW_SYNC_MS`, and `SLOW_FACTOR` times as long as on the other brokers. */
export const SLOW_SYNC_MS = 250
const SLOW_FACTOR = 10

/** Whether the broker should be fenced because its disk has stalled. */
export function isStalledAlone(
  brokerId: number,
  image: ClusterImage,
  conditions: ReadonlyMap<number, DiskCondition>,
): boolean {
  const isStalled = (id: number): boolean => conditions.get(id)?.isStalled === true
  if (!isStalled(brokerId)) return false
  const stalledCount = [...image.brokers.keys()].filter(isStalled).length
  return 2 * stalledCount <= image.brokers.size && liveBrokers(image).some(({ id }) => !isStalled(id))
}

/**
 * Whether the broker's disk is far slower than the other brokers' disks. A disk that is marked slow counts as normal again only
 * when its sync time is below half the threshold.
 */
export function isFarSlower(broker: BrokerImage, conditions: ReadonlyMap<number, DiskCondition>): boolean {
  const wasSlow = broker.isDiskSlow === true
  const ownMs = conditions.get(broker.id)?.syncMs
  const othersMs = [...conditions].flatMap(([id, { syncMs }]) => (id === broker.id ? [] : [syncMs]))
  if (ownMs === undefined) return wasSlow
  const margin = wasSlow ? 2 : 1
  if (ownMs * margin < SLOW_SYNC_MS) return false
  if (othersMs.length === 0) return wasSlow
  const usualMs = othersMs.sort((a, b) => a - b)[othersMs.length >> 1]!
  return ownMs * margin >= SLOW_FACTOR * usualMs
}
