/** Consistent cuts across partitions, for backups and restore points, and the writes of a restore. */
import { Cuts, HOLD_COMMITS, MARK_PARTITIONS } from './cuts.ts'
import { restoreBatchesApi } from './restore-batches.ts'
import { takeCutApi, type CutParts } from './take-cut.ts'
import type { ServiceDefinition } from '../../broker/service.ts'
import type { TransactionParts } from '../transactions/parts.ts'
import type { RetentionParts } from '../../broker/retention-port.ts'

export const cutService: ServiceDefinition<
  CutParts,
  TransactionParts & RetentionParts,
  'TakeCut' | 'RestoreBatches'
> = {
  apis: { TakeCut: takeCutApi, RestoreBatches: restoreBatchesApi },
  calls: [HOLD_COMMITS, MARK_PARTITIONS],
  topic: null,
  http: null,
  recovery: 'issues no numbers',
  create: (env, node) => ({
    parts: {
      cuts: new Cuts({ ...env, clock: node.retention.clock }, { ...node, nodeId: node.config.nodeId }),
    },
    coordinator: null,
    // No state is accounted here, because holds and compaction pins have their own budgets.
    stateKinds: [],
    metrics: () => [],
    close: null,
  }),
}
