/**
 * Metrics of the share groups that this broker coordinates. They come from the stored state, so they are there even when no
 * consumer is running. The caller bounds the series.
 */
import type { SharePosition } from '../groups/group-metrics.ts'
import { RecordState } from '../groups/state/share/record-ranges.ts'
import { labelsOf, type MetricFamily } from '../../base/metric-family.ts'

export function shareFamilies(
  places: readonly SharePosition[],
  findPartition: (topic: string, index: number) => { readonly highWatermark: number } | null,
  nowMs: number,
): MetricFamily[] {
  const labeled = places.map((place) => ({
    place,
    labels: labelsOf({ consumergroup: place.groupId, partition: place.partition, topic: place.topic }),
  }))
  const family = (
    name: string,
    help: string,
    valueOf: (place: SharePosition) => number | null,
  ): MetricFamily => ({
    name,
    type: name.endsWith('_total') ? 'counter' : 'gauge',
    help,
    samples: labeled.flatMap(({ place, labels }) => {
      const value = valueOf(place)
      return value === null ? [] : [{ labels, value }]
    }),
  })
  return [
    family(
      'millrace_share_lag',
      'Records that a share group has not finished: the depth of the queue.',
      ({ topic, partition, state }) => {
        const end = findPartition(topic, partition)?.highWatermark
        return end === undefined
          ? null
          : Math.max(0, Math.max(0, end - state.head.nextOffset) + state.unfinishedCount)
      },
    ),
    family(
      'millrace_share_acquired_records',
      'Records that members of a share group have locked.',
      ({ state }) => state.ranges.count(RecordState.ACQUIRED),
    ),
    family(
      'millrace_share_delayed_records',
      'Records in retry backoff or before their not-before time, once a fetch has reached them.',
      ({ state }) => state.countDelayed(nowMs),
    ),
    family(
      'millrace_share_dead_letters_total',
      'Records that were copied to the dead-letter topic.',
      ({ state }) => state.head.deadLetteredCount,
    ),
    family(
      'millrace_share_dead_letters_blocked',
      'Failed records that are kept because the dead-letter topic cannot be written.',
      ({ state }) => (state.head.deadLetterError === null ? 0 : state.ranges.deadLetterCount),
    ),
    family(
      'millrace_share_dropped_records_total',
      'Records that failed in a share group without a dead-letter topic.',
      ({ state }) => state.head.counts.droppedCount,
    ),
    family(
      'millrace_share_expired_records_total',
      'Records that the log deleted before a share group had finished them.',
      ({ state }) => state.counts.expiredCount,
    ),
    family(
      'millrace_share_cancelled_records_total',
      'Records that were cancelled.',
      ({ state }) => state.head.counts.cancelledCount,
    ),
    family(
      'millrace_share_key_blocked_records',
      'Records that wait for an earlier record with the same key.',
      ({ state }) => state.head.keyOrder.blockedCount,
    ),
  ]
}
