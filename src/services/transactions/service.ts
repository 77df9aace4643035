/** Transactions: their coordinator, and the markers that end them. */
import { TRANSACTION_KEY_TYPE } from '../../broker/coordinator/coordinator-kind.ts'
import { TRANSACTION_DENIED } from '../../broker/handlers/rule.ts'
import { transactionApis } from './transaction-apis.ts'
import { transactionFamilies } from './transaction-metrics.ts'
import { coordinatedBy } from '../../broker/limits/coordinated-state.ts'
import type { ServiceDefinition } from '../../broker/service.ts'
import { WRITE_MARKERS } from './marker-writes.ts'
import { ADD_PARTITIONS, TransactionCoordination, transactionTopicSpec } from './transaction-coordination.ts'
import { TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'
import type { GroupParts } from '../groups/parts.ts'
import type { TransactionParts } from './parts.ts'
import type { RetentionParts } from '../../broker/retention-port.ts'

export const transactionService: ServiceDefinition<
  TransactionParts,
  GroupParts & RetentionParts,
  keyof typeof transactionApis
> = {
  apis: transactionApis,
  calls: [WRITE_MARKERS, ADD_PARTITIONS],
  topic: transactionTopicSpec,
  http: null,
  recovery: 'issues producer IDs',
  create(env, node) {
    const verifiesPartitions = (): boolean => node.runtime().verifiesTransactionPartitions
    const transactions = new TransactionCoordination(env, { ...node, verifiesPartitions })
    const kind = coordinatedBy(transactions)
    return {
      parts: { transactions, transactionKind: kind },
      coordinator: {
        keyType: TRANSACTION_KEY_TYPE,
        name: 'transaction',
        topic: TRANSACTION_STATE_TOPIC,
        ensureTopic: () => transactions.ensureTopic(),
        find: (id) => transactions.findCoordinator(id),
        findDenial: (access, id) =>
          access.check('DESCRIBE', 'TRANSACTIONAL_ID', id) ? null : TRANSACTION_DENIED,
      },
      stateKinds: [kind],
      metrics: () => transactionFamilies(transactions),
      connect({ limits: { state } }) {
        // A partition leader can add partitions on a producer's behalf without naming the user, so charge the ID's last writer.
        transactions.growth = {
          isAllowed: (id) => state.findLimit(state.lastWriterOf(kind, id), kind, id, false) === null,
          measure: (id) => state.charge(state.lastWriterOf(kind, id), kind, id),
        }
      },
      apply: (delta) => transactions.apply(delta),
      close: () => transactions.close(),
    }
  },
}
