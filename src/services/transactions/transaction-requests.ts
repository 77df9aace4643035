/** Requests of a transactional producer: AddPartitionsToTxn (24), AddOffsetsToTxn (25), EndTxn (26) and TxnOffsetCommit (28). */
import { errorOf } from '../../coordinator/shard-context.ts'
import { CONSUMER_OFFSETS_TOPIC } from '../../metadata/topic-name.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { RequestContext } from '../../broker/services.ts'
import { UNVERIFIED } from '../../broker/produce/partition-verifier.ts'
import { answerOr } from '../groups/group-requests.ts'
import type { TransactionServices } from './parts.ts'

/** The first version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn that has PRODUCER_FENCED. */
const FENCED_ERROR_VERSION = 2
/** The first version of AddPartitionsToTxn that carries several transactions. */
export const BATCHED_ADD_VERSION = 4
/** The first version of EndTxn and TxnOffsetCommit that follows the protocol of KIP-890. */
const EPOCH_BUMP_VERSION = 5
/** The first TxnOffsetCommit versions that support COORDINATOR_LOAD_IN_PROGRESS and TRANSACTION_ABORTABLE. */
const LOADING_ERROR_VERSION = 2
const ABORTABLE_ERROR_VERSION = 4

export async function handleAddPartitionsToTxn(
  { transactions }: TransactionServices,
  request: RequestOf<'AddPartitionsToTxn'>,
  { apiVersion }: Pick<RequestContext, 'apiVersion'>,
): Promise<ResponseInputOf<'AddPartitionsToTxn'>> {
  if (apiVersion >= BATCHED_ADD_VERSION) {
    const results = request.transactions.map(async (transaction) => ({
      transactionalId: transaction.transactionalId,
      topicResults: await transactions.addPartitions(transaction),
    }))
    return { errorCode: 0, resultsByTransaction: await Promise.all(results) }
  }
  const results = await transactions.addPartitions({
    transactionalId: request.v3AndBelowTransactionalId,
    producerId: request.v3AndBelowProducerId,
    producerEpoch: request.v3AndBelowProducerEpoch,
    verifyOnly: false,
    topics: request.v3AndBelowTopics,
  })
  for (const result of results.flatMap(({ resultsByPartition }) => resultsByPartition))
    result.partitionErrorCode = forVersion(result.partitionErrorCode, apiVersion)
  return { resultsByTopicV3AndBelow: results }
}

export async function handleAddOffsetsToTxn(
  { transactions, groups }: TransactionServices,
  request: RequestOf<'AddOffsetsToTxn'>,
  { apiVersion }: RequestContext,
): Promise<ResponseInputOf<'AddOffsetsToTxn'>> {
  const { transactionalId, groupId } = request
  // The offsets topic may not exist yet, because a producer sends this request before it looks up the group's coordinator.
  await groups.ensureTopic()
  const index = groups.partitionOf(groupId)
  if (index === null) return { errorCode: errorCode('COORDINATOR_NOT_AVAILABLE') }
  const topics = [{ name: CONSUMER_OFFSETS_TOPIC, partitions: [index] }]
  const error = await errorOf(
    transactions.withShard(transactionalId, (shard) => shard.addPartitions(transactionalId, request, topics)),
  )
  return { errorCode: forVersion(errorCode(error), apiVersion) }
}

export function handleEndTxn(
  { transactions }: TransactionServices,
  { transactionalId, producerId, producerEpoch, committed }: RequestOf<'EndTxn'>,
  { apiVersion }: RequestContext,
): Promise<ResponseInputOf<'EndTxn'>> {
  const request = {
    producerId,
    producerEpoch,
    isCommit: committed,
    bumpsEpoch: apiVersion >= EPOCH_BUMP_VERSION,
  }
  const ended = transactions.withShard(transactionalId, (shard) =>
    shard.endTransaction(transactionalId, request),
  )
  return answerOr<ResponseInputOf<'EndTxn'>>(
    ended.then((next) => ({ errorCode: 0, ...next })),
    (error) => ({ errorCode: forVersion(errorCode(error), apiVersion) }),
  )
}

export async function handleTxnOffsetCommit(
  { transactions, groups, partitions }: TransactionServices,
  request: RequestOf<'TxnOffsetCommit'>,
  { apiVersion }: RequestContext,
): Promise<ResponseInputOf<'TxnOffsetCommit'>> {
  const { transactionalId, groupId, producerId, producerEpoch } = request
  const retry =
    apiVersion >= LOADING_ERROR_VERSION ? 'COORDINATOR_LOAD_IN_PROGRESS' : 'COORDINATOR_NOT_AVAILABLE'
  const reject = (error: ErrorName): ResponseInputOf<'TxnOffsetCommit'> =>
    rejectTxnOffsetCommit(request, error === 'COORDINATOR_LOAD_IN_PROGRESS' ? retry : error)
  if (groupId === '') return reject('INVALID_GROUP_ID')
  if (!Number.isSafeInteger(producerId) || producerId < 0) return reject('INVALID_PRODUCER_ID_MAPPING')
  if (producerEpoch < 0) return reject('INVALID_PRODUCER_EPOCH')
  const shard = groups.findShard(groupId)
  if (typeof shard === 'string') return reject(shard)
  const partition = partitions.lookup(CONSUMER_OFFSETS_TOPIC, groups.partitionOf(groupId)!)
  if (typeof partition === 'string') return reject('NOT_COORDINATOR')
  const verifier = transactions.verifier({
    transactionalId,
    producerId,
    producerEpoch,
    addsPartitions: apiVersion >= EPOCH_BUMP_VERSION,
    knowsAbortableError: apiVersion === ABORTABLE_ERROR_VERSION,
  })
  await verifier.verify([partition])
  if (groups.findShard(groupId) !== shard) return reject('NOT_COORDINATOR')
  const error = verifier.findError(partition)
  if (error !== null) return reject(error === UNVERIFIED ? retry : error)
  return answerOr(shard.txnOffsetCommit(request), reject)
}

export function rejectTxnOffsetCommit(
  { topics }: RequestOf<'TxnOffsetCommit'>,
  error: ErrorName,
): ResponseInputOf<'TxnOffsetCommit'> {
  return {
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: errorCode(error) })),
    })),
  }
}

function forVersion(code: number, apiVersion: number): number {
  const isUnknown = code === errorCode('PRODUCER_FENCED') && apiVersion < FENCED_ERROR_VERSION
  return isUnknown ? errorCode('INVALID_PRODUCER_EPOCH') : code
}
