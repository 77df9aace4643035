/** The metrics of tiered storage. A broker without a bucket has none. */
import { labelsOf, NO_LABELS, singleFamily, type MetricFamily } from '../../base/metric-family.ts'
import type { PartitionRegistry } from '../../broker/partitions/partition-registry.ts'
import type { RemoteStatus, RemoteStorage } from './remote-storage.ts'

export function remoteFamilies(
  remote: RemoteStorage,
  partitions: PartitionRegistry,
  nowMs: number,
): MetricFamily[] {
  const problems = remote.listProblems()
  if (!remote.isEnabled && problems.length === 0) return []
  const led: { readonly labels: string; readonly status: RemoteStatus }[] = []
  partitions.forEach((partition) => {
    const status = remote.statusOf(partition)
    if (status !== null)
      led.push({ labels: labelsOf({ topic: partition.topic, partition: partition.index }), status })
  })
  const perPartition = (
    name: string,
    help: string,
    valueOf: (status: RemoteStatus) => number,
  ): MetricFamily => ({
    name,
    type: 'gauge',
    help,
    samples: led.map(({ labels, status }) => ({ labels, value: valueOf(status) })),
  })
  const { restorePointMs, sweeper } = remote.keeper
  const { reader } = remote.port
  return [
    perPartition(
      'millrace_remote_size_bytes',
      'Size of a tiered partition in the bucket.',
      (status) => status.remoteBytes,
    ),
    perPartition(
      'millrace_remote_upload_lag_bytes',
      'Estimated bytes of a tiered partition that are not in the bucket.',
      (status) => status.uploadLagBytes,
    ),
    perPartition(
      'millrace_remote_upload_lag_seconds',
      'How long the oldest record that is not in the bucket has waited.',
      (status) => status.uploadLagMs / 1000,
    ),
    {
      name: 'millrace_remote_problems',
      type: 'gauge',
      help: 'Lasting failures of tiered storage; cluster health names them.',
      samples: [{ labels: NO_LABELS, value: problems.length }],
    },
    {
      name: 'millrace_remote_restore_point_age_seconds',
      type: 'gauge',
      help: 'Age of the newest restore point. Only the active controller reports it.',
      samples:
        restorePointMs === null
          ? []
          : [{ labels: NO_LABELS, value: Math.max(0, nowMs - restorePointMs) / 1000 }],
    },
    singleFamily(
      'millrace_remote_uploaded_bytes_total',
      'counter',
      'Record bytes written to the bucket.',
      remote.uploads.uploadedBytes,
    ),
    singleFamily(
      'millrace_remote_downloaded_bytes_total',
      'counter',
      'Record bytes read from the bucket for consumers.',
      reader.downloadedBytes,
    ),
    singleFamily(
      'millrace_remote_deleted_objects_total',
      'counter',
      'Objects deleted from the bucket.',
      sweeper.removedCount,
    ),
    singleFamily(
      'millrace_remote_failures_total',
      'counter',
      'Failed tiered storage operations, including those that a retry completed.',
      remote.problems.failureCount,
    ),
    singleFamily(
      'millrace_remote_cache_bytes',
      'gauge',
      'Memory for records that were read from the bucket.',
      reader.cache.bytes,
    ),
  ]
}
