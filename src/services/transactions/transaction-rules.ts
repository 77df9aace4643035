/** Authorization of producer ids and the transaction APIs. */
import { errorCode } from '../../protocol/errors.ts'
import type { Outcome } from '../../controller/operation.ts'
import type { Access } from '../../broker/authorization/authorizer.ts'
import {
  checkTopic,
  CLUSTER_DENIED,
  failPartitions,
  GROUP_DENIED,
  perItem,
  TOPIC_DENIED,
  TRANSACTION_DENIED,
  type Rules,
} from '../../broker/handlers/rule.ts'

/** From this version on, AddPartitionsToTxn is meant for brokers. */
const BROKERS_ONLY_SINCE_VERSION = 4
const NO_PRODUCER = { producerId: -1, producerEpoch: -1 }

export const transactionRules: Rules<
  | 'InitProducerId'
  | 'AddPartitionsToTxn'
  | 'AddOffsetsToTxn'
  | 'EndTxn'
  | 'WriteTxnMarkers'
  | 'TxnOffsetCommit'
  | 'DescribeProducers'
  | 'DescribeTransactions'
  | 'ListTransactions'
> = {
  InitProducerId({ access }, request, next) {
    if (request.transactionalId !== null)
      return mayWrite(access, request.transactionalId)
        ? next(request)
        : { ...TRANSACTION_DENIED, ...NO_PRODUCER }
    const isAllowed = access.mayWriteSomeTopic() || access.check('IDEMPOTENT_WRITE', 'CLUSTER')
    return isAllowed ? next(request) : { ...CLUSTER_DENIED, ...NO_PRODUCER }
  },

  AddPartitionsToTxn(call, request, next) {
    const { access, context } = call
    if (context.apiVersion >= BROKERS_ONLY_SINCE_VERSION)
      return access.check('CLUSTER_ACTION', 'CLUSTER') ? next(request) : CLUSTER_DENIED
    const isOwner = mayWrite(access, request.v3AndBelowTransactionalId)
    const failures = request.v3AndBelowTopics.map((topic) =>
      isOwner ? checkTopic(call, 'WRITE', topic) : TRANSACTION_DENIED,
    )
    if (isOwner && failures.every((failure) => failure === null)) return next(request)
    // All partitions are added, or none.
    return {
      resultsByTopicV3AndBelow: request.v3AndBelowTopics.map(({ name, partitions }, index) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => ({
          partitionIndex,
          partitionErrorCode: failures[index]?.errorCode ?? errorCode('OPERATION_NOT_ATTEMPTED'),
        })),
      })),
    }
  },

  AddOffsetsToTxn: ({ access }, request, next) => checkOffsets(access, request) ?? next(request),

  EndTxn: ({ access }, request, next) =>
    mayWrite(access, request.transactionalId) ? next(request) : TRANSACTION_DENIED,

  WriteTxnMarkers({ access }, request, next) {
    if (access.allows('ALTER', 'CLUSTER') || access.check('CLUSTER_ACTION', 'CLUSTER')) return next(request)
    return {
      markers: request.markers.map(({ producerId, topics }) => ({
        producerId,
        topics: topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...CLUSTER_DENIED })),
        })),
      })),
    }
  },

  async TxnOffsetCommit({ access }, request, next) {
    const failure = checkOffsets(access, request)
    if (failure !== null) return { topics: request.topics.map((topic) => failPartitions(topic, failure)) }
    return {
      topics: await perItem(
        request.topics,
        (topic) => (access.check('READ', 'TOPIC', topic.name) ? null : failPartitions(topic, TOPIC_DENIED)),
        async (topics) => (await next({ ...request, topics })).topics,
      ),
    }
  },

  DescribeProducers: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      ({ name, partitionIndexes }) => {
        if (access.check('READ', 'TOPIC', name)) return null
        const partitions = partitionIndexes.map((partitionIndex) => ({
          partitionIndex,
          activeProducers: [],
          ...TOPIC_DENIED,
        }))
        return { name, partitions }
      },
      async (topics) => (await next({ ...request, topics })).topics,
    ),
  }),

  DescribeTransactions: async ({ access }, request, next) => ({
    transactionStates: await perItem(
      request.transactionalIds,
      (transactionalId) => {
        if (access.check('DESCRIBE', 'TRANSACTIONAL_ID', transactionalId)) return null
        return {
          ...TRANSACTION_DENIED,
          transactionalId,
          transactionState: '',
          transactionTimeoutMs: 0,
          transactionStartTimeMs: 0,
          producerId: 0,
          producerEpoch: 0,
          topics: [],
        }
      },
      async (transactionalIds) =>
        (await next({ ...request, transactionalIds })).transactionStates.map((state) => ({
          ...state,
          topics: state.topics.filter(({ topic }) => access.allows('DESCRIBE', 'TOPIC', topic)),
        })),
    ),
  }),

  async ListTransactions({ access }, request, next) {
    const response = await next(request)
    const transactionStates = response.transactionStates.filter(({ transactionalId }) =>
      access.allows('DESCRIBE', 'TRANSACTIONAL_ID', transactionalId),
    )
    return { ...response, transactionStates }
  },
}

function mayWrite(access: Access, transactionalId: string): boolean {
  return access.check('WRITE', 'TRANSACTIONAL_ID', transactionalId)
}

function checkOffsets(
  access: Access,
  { transactionalId, groupId }: { readonly transactionalId: string; readonly groupId: string },
): Outcome | null {
  if (!mayWrite(access, transactionalId)) return TRANSACTION_DENIED
  return access.check('READ', 'GROUP', groupId) ? null : GROUP_DENIED
}
