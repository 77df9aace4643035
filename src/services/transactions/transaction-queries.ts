/** The admin queries about transactions (KIP-664): DescribeProducers (61), DescribeTransactions (65) and ListTransactions (66). */
import { sleep } from '../../base/wait.ts'
import { SubscriptionPattern } from '../groups/state/subscription-pattern.ts'
import { TRANSACTION_STATES, type Transaction } from './state/transaction-record.ts'
import { findTopicNameProblem } from '../../metadata/topic-name.ts'
import type { RequestOf, ResponseInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import { partitionSets } from './state/transitions.ts'
import type { RequestContext } from '../../broker/services.ts'
import { answerOr } from '../groups/group-requests.ts'
import type { TransactionServices } from './parts.ts'

type Description = ResponseOf<'DescribeTransactions'>['transactionStates'][number]
type Listing = ResponseInputOf<'ListTransactions'>

/** Kafka has two more states, which it never stores. They are valid filters that match nothing. */
const STATE_NAMES: ReadonlySet<string> = new Set([...TRANSACTION_STATES, 'Dead', 'PrepareEpochFence'])
/** Matching a pattern yields to other work after this long. */
const MATCH_SLICE_MS = 5

export function handleDescribeProducers(
  { partitions }: TransactionServices,
  request: RequestOf<'DescribeProducers'>,
): ResponseInputOf<'DescribeProducers'> {
  // Deduplicate the partitions, so that a small request cannot cause a huge response.
  const requested = partitionSets(
    request.topics.map(({ name, partitionIndexes }) => ({ name, partitions: partitionIndexes })),
  )
  const topics = Array.from(requested, ([name, indexes]) => ({
    name,
    partitions: Array.from(indexes, (partitionIndex) => {
      const replica =
        findTopicNameProblem(name) === null
          ? partitions.lookupReplica(name, partitionIndex)
          : 'INVALID_TOPIC_EXCEPTION'
      if (typeof replica === 'string')
        return { partitionIndex, errorCode: errorCode(replica), activeProducers: [] }
      const activeProducers = Array.from(replica.log.producers().entries(), (entry) => ({
        producerId: entry.producerId,
        producerEpoch: entry.epoch,
        lastSequence: entry.lastSequence,
        lastTimestamp: entry.lastTimestampMs,
        coordinatorEpoch: entry.coordinatorEpoch,
        currentTxnStartOffset: entry.transactionFirstOffset,
      }))
      return { partitionIndex, errorCode: 0, activeProducers }
    }),
  }))
  return { topics }
}

export async function handleDescribeTransactions(
  { transactions }: TransactionServices,
  { transactionalIds }: RequestOf<'DescribeTransactions'>,
): Promise<ResponseInputOf<'DescribeTransactions'>> {
  const descriptions = Array.from(new Set(transactionalIds), (id) =>
    answerOr(
      transactions.withShard(id, async (shard) => description(id, await shard.describe(id))),
      (error) => failedDescription(id, error),
    ),
  )
  return { transactionStates: await Promise.all(descriptions) }
}

function description(transactionalId: string, transaction: Transaction): Description {
  return {
    errorCode: 0,
    transactionalId,
    transactionState: transaction.state,
    transactionTimeoutMs: transaction.timeoutMs,
    transactionStartTimeMs: transaction.startMs,
    producerId: transaction.producerId,
    producerEpoch: transaction.producerEpoch,
    topics: transaction.topics.map(({ name, partitions }) => ({ topic: name, partitions: [...partitions] })),
  }
}

export function failedDescription(transactionalId: string, error: ErrorName): Description {
  return {
    errorCode: errorCode(error),
    transactionalId,
    transactionState: '',
    transactionTimeoutMs: 0,
    transactionStartTimeMs: 0,
    producerId: 0,
    producerEpoch: 0,
    topics: [],
  }
}

export function handleListTransactions(
  services: TransactionServices,
  request: RequestOf<'ListTransactions'>,
  context: RequestContext,
): Promise<Listing> {
  return answerOr(list(services, request, context), () => failedListing('COORDINATOR_LOAD_IN_PROGRESS'))
}

async function list(
  { transactions, clock }: TransactionServices,
  {
    stateFilters,
    producerIdFilters,
    durationFilter,
    transactionalIdPattern,
    brokerId,
  }: RequestOf<'ListTransactions'>,
  { connection }: RequestContext,
): Promise<Listing> {
  if (transactions.loadingCount > 0) return failedListing('COORDINATOR_LOAD_IN_PROGRESS')
  const pattern = transactionalIdPattern ? SubscriptionPattern.compile(transactionalIdPattern) : null
  if (typeof pattern === 'string') return failedListing('INVALID_REGULAR_EXPRESSION')
  const states = new Set(stateFilters)
  const producerIds = new Set(producerIdFilters)
  const nowMs = clock.wallTimeMs()
  const isIncluded = ({ state, producerId, startMs }: Transaction): boolean =>
    (states.size === 0 || states.has(state)) &&
    (producerIds.size === 0 || producerIds.has(producerId)) &&
    (durationFilter < 0 || nowMs - startMs > durationFilter)
  const coverage = brokerId >= 0 ? transactions.coverage : {}
  const lists = await Promise.all(Array.from(transactions.shards(), (shard) => shard.list(isIncluded)))
  const transactionStates: ResponseOf<'ListTransactions'>['transactionStates'] = []
  let sliceStartMs = clock.monotonicMs()
  for (const [transactionalId, { producerId, state }] of lists.flat()) {
    if (pattern?.matches(transactionalId) ?? true)
      transactionStates.push({ transactionalId, producerId, transactionState: state })
    if (pattern === null || clock.monotonicMs() - sliceStartMs < MATCH_SLICE_MS) continue
    if (connection.isEnding) return failedListing('COORDINATOR_NOT_AVAILABLE')
    await sleep(clock, 0)
    sliceStartMs = clock.monotonicMs()
  }
  return {
    errorCode: 0,
    unknownStateFilters: [...states].filter((state) => !STATE_NAMES.has(state)),
    transactionStates,
    ...coverage,
  }
}

export function failedListing(error: ErrorName): Listing {
  return { errorCode: errorCode(error), unknownStateFilters: [], transactionStates: [] }
}
