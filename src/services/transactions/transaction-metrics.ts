/** Metrics of the transactions that this broker coordinates. No label comes from a client. */
import { TRANSACTION_STATES } from './state/transaction-record.ts'
import type { TransactionCoordination } from './transaction-coordination.ts'
import { labelsOf, NO_LABELS, type MetricFamily } from '../../base/metric-family.ts'

export type TransactionSources = Pick<TransactionCoordination, 'counters' | 'loadingCount' | 'shards'>

export function transactionFamilies(sources: TransactionSources): MetricFamily[] {
  const { counters, loadingCount } = sources
  const shards = [...sources.shards()]
  return [
    {
      name: 'millrace_transactional_ids',
      type: 'gauge',
      help: 'Transactional ids that this broker coordinates, by state.',
      samples: TRANSACTION_STATES.map((state) => ({
        labels: labelsOf({ state }),
        value: shards.reduce((sum, shard) => sum + shard.count(state), 0),
      })),
    },
    {
      name: 'millrace_transactions_total',
      type: 'counter',
      help: 'Transactions that this broker completed, by outcome.',
      samples: [
        { labels: labelsOf({ outcome: 'committed' }), value: counters.committed },
        { labels: labelsOf({ outcome: 'aborted' }), value: counters.aborted },
      ],
    },
    {
      name: 'millrace_transaction_timeouts_total',
      type: 'counter',
      help: 'Transactions that were aborted because they exceeded their timeout.',
      samples: [{ labels: NO_LABELS, value: counters.timedOut }],
    },
    {
      name: 'millrace_transaction_marker_retries_total',
      type: 'counter',
      help: 'Failed attempts to write transaction markers.',
      samples: [{ labels: NO_LABELS, value: counters.markerRetries }],
    },
    {
      name: 'millrace_transaction_partitions_loading',
      type: 'gauge',
      help: 'Partitions of __transaction_state that this broker leads and has not loaded yet.',
      samples: [{ labels: NO_LABELS, value: loadingCount }],
    },
  ]
}
