/**
 * Declarations of the transaction APIs. If a forwarded request gets no response, the client gets an error that it retries.
 * DescribeProducers is the exception: this broker then handles it locally.
 */
import type { ClientApiName, RequestOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import { writeMarkers } from './marker-writes.ts'
import { partitionResults } from './transaction-coordination.ts'
import {
  HANDLE_LOCALLY,
  READ_ONLY,
  type ApiDeclarations,
  type FanOut,
  type Forwarding,
} from '../../broker/handlers/api-declaration.ts'
import { byCoordinator } from '../../broker/handlers/fan-out.ts'
import { handleInitProducerId, rejectInitProducerId } from './init-producer-id.ts'
import { toBroker, toCoordinator, toLeader, type RoutePorts } from '../../broker/handlers/routes.ts'
import {
  failedDescription,
  failedListing,
  handleDescribeProducers,
  handleDescribeTransactions,
  handleListTransactions,
} from './transaction-queries.ts'
import {
  BATCHED_ADD_VERSION,
  handleAddOffsetsToTxn,
  handleAddPartitionsToTxn,
  handleEndTxn,
  handleTxnOffsetCommit,
  rejectTxnOffsetCommit,
} from './transaction-requests.ts'
import { transactionRules } from './transaction-rules.ts'
import { TRANSACTION_KEY_TYPE } from '../../broker/coordinator/coordinator-kind.ts'
import type { TransactionServices } from './parts.ts'
import {
  FIXED,
  BY_REQUEST,
  BY_STATE,
  CALL_BYTES,
  type RetainedItem,
} from '../../broker/handlers/api-limits.ts'
import { partitionChanges } from '../../broker/handlers/change-audit.ts'
import { groupItems } from '../groups/group-limits.ts'

type TransactionApi =
  | 'InitProducerId'
  | 'AddPartitionsToTxn'
  | 'AddOffsetsToTxn'
  | 'EndTxn'
  | 'WriteTxnMarkers'
  | 'TxnOffsetCommit'
  | 'DescribeProducers'
  | 'DescribeTransactions'
  | 'ListTransactions'

const UNAVAILABLE = 'COORDINATOR_NOT_AVAILABLE'

/** Splits DescribeTransactions among the coordinators of its transactional IDs, in the same way as a request for several groups. */
const describeFanOut: FanOut<'DescribeTransactions'> = byCoordinator({
  groupIds: ({ transactionalIds }) => transactionalIds,
  restrict: ({ transactionalIds }, isIncluded) => ({ transactionalIds: transactionalIds.filter(isIncluded) }),
  results: ({ transactionStates }) =>
    transactionStates.map((state) => ({ groupId: state.transactionalId, state })),
  response: (results) => ({ transactionStates: results.map(({ state }) => state) }),
})

/** Lists the transactions of all brokers for a client that cannot query each. */
const listFanOut: FanOut<'ListTransactions'> = {
  split({ nodeId, image, hasSharedAddress }, request) {
    if (request.brokerId >= 0 || !hasSharedAddress) return null
    const live = [...image().brokers.values()].filter(({ id, isFenced }) => !isFenced || id === nodeId)
    return live.map(({ id }) => ({ brokerId: id === nodeId ? null : id, request }))
  },
  merge(_request, lists) {
    const failed = lists.find((list) => list.errorCode !== 0)
    if (failed !== undefined) return failed
    const byId = new Map(
      lists.flatMap((list) => list.transactionStates.map((state) => [state.transactionalId, state])),
    )
    return {
      errorCode: 0,
      unknownStateFilters: lists[0]?.unknownStateFilters ?? [],
      transactionStates: [...byId.values()],
    }
  },
}

export const transactionApis: ApiDeclarations<TransactionApi, TransactionServices> = {
  InitProducerId: {
    authorize: transactionRules.InitProducerId,
    handle: handleInitProducerId,
    pipelining: 'none',
    limits: {
      ...FIXED,
      retains: {
        items: ({ transactionalId }, services) => transactionItems(services, transactionalId),
        reject: () => rejectInitProducerId('POLICY_VIOLATION'),
      },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: forward(byTransactionalId, () => rejectInitProducerId(UNAVAILABLE)),
  },
  AddPartitionsToTxn: {
    authorize: transactionRules.AddPartitionsToTxn,
    handle: handleAddPartitionsToTxn,
    pipelining: 'none',
    // Count only the request's memory here. The coordinator accounts for a transaction's partitions itself, including those that
    // a Produce adds.
    limits: BY_REQUEST,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: forward(
      (ports, request) =>
        byTransactionalId(
          ports,
          request.transactions[0] ?? { transactionalId: request.v3AndBelowTransactionalId },
        ),
      (request, { context }) =>
        context.apiVersion >= BATCHED_ADD_VERSION
          ? { errorCode: errorCode(UNAVAILABLE) }
          : { resultsByTopicV3AndBelow: partitionResults(request.v3AndBelowTopics, () => UNAVAILABLE) },
    ),
  },
  AddOffsetsToTxn: {
    authorize: transactionRules.AddOffsetsToTxn,
    handle: handleAddOffsetsToTxn,
    pipelining: 'none',
    limits: FIXED,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: forward(byTransactionalId, () => ({ errorCode: errorCode(UNAVAILABLE) })),
  },
  EndTxn: {
    authorize: transactionRules.EndTxn,
    handle: handleEndTxn,
    pipelining: 'none',
    limits: FIXED,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: forward(byTransactionalId, () => ({ errorCode: errorCode(UNAVAILABLE) })),
  },
  WriteTxnMarkers: {
    authorize: transactionRules.WriteTxnMarkers,
    handle: writeMarkers,
    pipelining: 'none',
    limits: BY_REQUEST,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: (_, { markers }) =>
      markers.flatMap(({ producerId, topics }) => partitionChanges(topics, { producerId })),
    forwarding: forward(
      (ports, { markers }) => byLeader(ports, { topics: markers.flatMap(({ topics }) => topics) }),
      ({ markers }) => ({
        markers: markers.map(({ producerId, topics }) => ({
          producerId,
          topics: topics.map(({ name, partitionIndexes }) => ({
            name,
            partitions: partitionIndexes.map((partitionIndex) => ({
              partitionIndex,
              errorCode: errorCode('REQUEST_TIMED_OUT'),
            })),
          })),
        })),
      }),
    ),
  },
  TxnOffsetCommit: {
    authorize: transactionRules.TxnOffsetCommit,
    handle: handleTxnOffsetCommit,
    pipelining: 'none',
    limits: {
      ...BY_REQUEST,
      retains: {
        items: ({ groupId }, services) => groupItems(services, groupId),
        reject: (request) => rejectTxnOffsetCommit(request, 'INVALID_COMMIT_OFFSET_SIZE'),
      },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: forward(
      (ports, { groupId }) => toCoordinator(ports, [groupId]),
      (request) => rejectTxnOffsetCommit(request, UNAVAILABLE),
    ),
  },
  DescribeProducers: {
    authorize: transactionRules.DescribeProducers,
    handle: handleDescribeProducers,
    pipelining: 'none',
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
    forwarding: forward(byLeader, () => HANDLE_LOCALLY),
  },
  DescribeTransactions: {
    authorize: transactionRules.DescribeTransactions,
    handle: handleDescribeTransactions,
    pipelining: 'none',
    limits: {
      ...BY_STATE,
      workBytes: ({ transactionalIds }) => transactionalIds.length * CALL_BYTES,
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: forward(
      (ports, { transactionalIds }) => toCoordinator(forTransactions(ports), transactionalIds),
      ({ transactionalIds }) => ({
        transactionStates: transactionalIds.map((id) => failedDescription(id, UNAVAILABLE)),
      }),
      {
        split: (ports, request) => describeFanOut.split(forTransactions(ports), request),
        merge: describeFanOut.merge,
      },
    ),
  },
  ListTransactions: {
    authorize: transactionRules.ListTransactions,
    handle: handleListTransactions,
    pipelining: 'none',
    limits: BY_STATE,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: forward(
      (ports, { brokerId }) => toBroker(ports, brokerId),
      () => failedListing(UNAVAILABLE),
      listFanOut,
    ),
  },
}

function forward<K extends ClientApiName>(
  route: Forwarding<K>['route'],
  errorResponse: Forwarding<K>['errorResponse'],
  fanOut: FanOut<K> | null = null,
): Forwarding<K> {
  return { route, errorResponse, maxWaitMs: () => 0, isLongPoll: false, fanOut }
}

function forTransactions(ports: RoutePorts): RoutePorts {
  return { ...ports, findCoordinator: (id) => ports.findCoordinatorOf(TRANSACTION_KEY_TYPE, id) }
}

function byTransactionalId(
  ports: RoutePorts,
  { transactionalId }: { readonly transactionalId: string | null },
): number | null {
  return transactionalId === null ? null : toCoordinator(forTransactions(ports), [transactionalId])
}

function byLeader(ports: RoutePorts, { topics }: RequestOf<'DescribeProducers'>): number | null {
  return toLeader(
    ports,
    topics.map(({ name, partitionIndexes }) => ({ name, indexes: partitionIndexes })),
  )
}

function transactionItems({ transactionKind }: TransactionServices, key: string | null): RetainedItem[] {
  return key === null ? [] : [{ kind: transactionKind, key, addsPart: false }]
}
