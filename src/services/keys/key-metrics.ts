/** Metrics of the key store. Only its coordinator reports values other than 0. */
import { NO_LABELS, type MetricFamily } from '../../base/metric-family.ts'
import type { KeyCoordination } from './key-coordination.ts'

export function keyFamilies(keys: Pick<KeyCoordination, 'findShard'>): MetricFamily[] {
  const found = keys.findShard()
  const shard = typeof found === 'string' ? null : found
  const gauge = (name: string, help: string, value = 0): MetricFamily => ({
    name,
    type: 'gauge',
    help,
    samples: [{ labels: NO_LABELS, value }],
  })
  return [
    gauge('millrace_keys', 'Keys in the key store, on its coordinator.', shard?.store.keyCount),
    gauge(
      'millrace_keys_bytes',
      'Memory of keys and leases, which keys.max.bytes limits.',
      shard?.store.bytes,
    ),
    gauge('millrace_keys_revision', 'Revision of the key store.', shard?.store.revision),
    gauge('millrace_keys_leases', 'Live leases.', shard?.store.leases.size),
    gauge('millrace_keys_locks', 'Locks that have a holder.', shard?.store.lockCount),
    gauge('millrace_keys_watches', 'Watches and lock waiters that wait for a change.', shard?.watchCount),
  ]
}
