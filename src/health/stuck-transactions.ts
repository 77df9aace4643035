/**
 * Finds the transactions that keep a partition's last stable offset from advancing. It compares partition leaders with
 * coordinators. Record timestamps are of no use for this, because producers choose them.
 */
import type {
  Admin,
  AdminOptions,
  ProducerDescription,
  TopicDescription,
  TopicPartition,
  TransactionDescription,
} from '../client.ts'

export interface StuckTransaction extends ProducerDescription {
  /**
   * Why the transaction counts as stuck.
   *
   * - `hanging`: no coordinator tracks it in this partition, so only an operator can end it.
   * - `overdue`: its coordinator has not ended it, although its timeout has passed.
   * - `no-coordinator`: no coordinator reports it, but one of the coordinators is unavailable.
   */
  readonly reason: 'hanging' | 'overdue' | 'no-coordinator'
  readonly transactionalId: string | null
}

export const STATE_TOPIC = '__transaction_state'
/**
 * How long after its timeout a transaction counts as overdue. It allows for writing the markers, and for clock skew between this
 * machine and the coordinator.
 */
const OVERDUE_GRACE_MS = 60_000

/** Finds the stuck transactions in the given topics. Partitions without a leader are skipped. */
export async function findStuckTransactions(
  admin: Admin,
  topics: readonly TopicDescription[],
  nowMs: number,
  options: AdminOptions = {},
): Promise<StuckTransaction[]> {
  const partitions = topics.flatMap(({ name, partitions: all }) =>
    all.filter(({ leader }) => leader !== null).map(({ partition }) => ({ topic: name, partition })),
  )
  const producers = await admin.describeProducers(partitions, options)
  const open = producers.filter(({ transactionStartOffset }) => transactionStartOffset !== null)
  if (open.length === 0) return []

  const coordinators = await coordinatorEpochs(admin, options)
  const producerIds = [...new Set(open.map(({ producerId }) => producerId))]
  const listed = await admin.listTransactions({ ...options, producerIds, onIncomplete: () => undefined })
  const described = await admin.describeTransactions(
    listed.map(({ transactionalId }) => transactionalId),
    options,
  )
  // The list of transactions is complete only if no coordinator was offline or moved while it was fetched, because the list
  // silently omits the transactional IDs of such a coordinator.
  const isComplete = coordinators !== null && coordinators === (await coordinatorEpochs(admin, options))
  const byProducer = new Map(described.map((transaction) => [transaction.producerId, transaction]))
  const suspects = open.flatMap((producer) => {
    const transaction = byProducer.get(producer.producerId)
    const reason = reasonOf(producer, transaction, isComplete, nowMs)
    return reason === null
      ? []
      : [{ ...producer, reason, transactionalId: transaction?.transactionalId ?? null }]
  })

  // Check that the transactions that seem stuck are still open. One that ended between the queries to the partition leader and to
  // the coordinator would otherwise appear to hang.
  const affected = new Map(suspects.map((suspect) => [placeOf(suspect), suspect]))
  const stillOpen = new Set((await admin.describeProducers([...affected.values()], options)).map(keyOf))
  return suspects.filter((suspect) => stillOpen.has(keyOf(suspect)))
}

function reasonOf(
  producer: ProducerDescription,
  transaction: TransactionDescription | undefined,
  isComplete: boolean,
  nowMs: number,
): StuckTransaction['reason'] | null {
  if (transaction === undefined) return isComplete ? 'hanging' : 'no-coordinator'
  if (!transaction.partitions.some((partition) => placeOf(partition) === placeOf(producer))) return 'hanging'
  const deadline = (transaction.startTimestamp ?? Infinity) + transaction.timeoutMs + OVERDUE_GRACE_MS
  return nowMs > deadline ? 'overdue' : null
}

/** The leader epochs of the coordinators' partitions; null if one has no leader, or if the caller may not see them. */
async function coordinatorEpochs(admin: Admin, options: AdminOptions): Promise<string | null> {
  const topic = (await admin.describeTopics(null, options)).find(({ name }) => name === STATE_TOPIC)
  if (topic === undefined || topic.partitions.some(({ leader }) => leader === null)) return null
  return topic.partitions.map(({ leaderEpoch }) => leaderEpoch).join()
}

function placeOf({ topic, partition }: TopicPartition): string {
  return `${topic}-${partition}`
}

function keyOf(producer: ProducerDescription): string {
  return [placeOf(producer), producer.producerId, producer.transactionStartOffset].join(' ')
}
