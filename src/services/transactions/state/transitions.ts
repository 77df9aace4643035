/**
 * The state machine of one transactional id, as pure functions. See docs/development/transaction-design.md.
 *
 * Invariant T5: the state moves only along `SUCCESSORS`, so a decision is final.
 */
import { isIssuedBefore } from '../../../metadata/producer-id-base.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import {
  NO_TOPICS,
  NONE,
  type ProducerIdentity,
  type TopicPartitions,
  type Transaction,
  type TransactionState,
} from './transaction-record.ts'

/** The highest epoch that a producer gets. The one above is reserved for the marker that fences it. */
export const EPOCH_MAX = 32_766
const EPOCH_BUMP_VERSION = 2

/** A result that tells the caller to allocate a producer ID, and to decide again with `freshProducerId`. */
export const NEEDS_PRODUCER_ID = Symbol('needs a producer id')

/** The next state, the current state if nothing changes, or an error. */
export type Decision = Transaction | ErrorName | typeof NEEDS_PRODUCER_ID

export interface DecisionInputs {
  readonly nowMs: number
  readonly freshProducerId: number | null
  /**
   * The first producer ID issued since the last recovery. The recovery may have lost later epochs of a lower ID, so a lower ID
   * gets no new epoch.
   */
  readonly firstProducerId?: number
}

const AFTER_IDLE: readonly TransactionState[] = ['Empty', 'Ongoing', 'PrepareAbort']
const SUCCESSORS: Readonly<Record<TransactionState, readonly TransactionState[]>> = {
  Empty: AFTER_IDLE,
  Ongoing: ['Ongoing', 'PrepareCommit', 'PrepareAbort'],
  PrepareCommit: ['CompleteCommit'],
  PrepareAbort: ['CompleteAbort'],
  CompleteCommit: AFTER_IDLE,
  CompleteAbort: AFTER_IDLE,
}

export function isLegalTransition(from: Transaction | undefined, to: Transaction): boolean {
  return from === undefined ? to.state === 'Empty' : SUCCESSORS[from.state].includes(to.state)
}

export function isPrepared({ state }: Transaction): boolean {
  return state === 'PrepareCommit' || state === 'PrepareAbort'
}

export function isIdle(transaction: Transaction): boolean {
  return transaction.state !== 'Ongoing' && !isPrepared(transaction)
}

/**
 * InitProducerId. An open transaction is aborted first, and the producer must then retry.
 *
 * @param claimed - `NONE` for a new instance, which fences all others. Otherwise the producer's present identity (KIP-360).
 */
export function initialize(
  current: Transaction | undefined,
  claimed: ProducerIdentity,
  timeoutMs: number,
  inputs: DecisionInputs,
): Decision {
  if (current === undefined) return withFreshId(claimed.producerId, claimed.producerEpoch, timeoutMs, inputs)
  const isRetry = heldLastEpoch(current, claimed)
  const isNewInstance = claimed.producerId === NONE
  if (!isNewInstance && !isRetry && findIdentityError(current, claimed) !== null) return 'PRODUCER_FENCED'
  if (isPrepared(current)) return 'CONCURRENT_TRANSACTIONS'
  if (current.state === 'Ongoing') return fence(current, inputs)
  const empty: Transaction = {
    ...current,
    state: 'Empty',
    timeoutMs,
    startMs: NONE,
    updateMs: inputs.nowMs,
    transactionVersion: 0,
  }
  if (isRetry) return empty
  if (isSpent(current, inputs))
    return withFreshId(current.producerId, claimed.producerEpoch, timeoutMs, inputs)
  return { ...empty, producerEpoch: current.producerEpoch + 1, lastProducerEpoch: claimed.producerEpoch }
}

/** Why the producer cannot write in a transaction now, or null. */
export function findWriteError(current: Transaction, producer: ProducerIdentity): ErrorName | null {
  // After an epoch overflow, the producer learns its next ID before the markers are written, and must retry.
  if (isPrepared(current) && findIdentityError(nextIdentity(current), producer) === null)
    return 'CONCURRENT_TRANSACTIONS'
  return findIdentityError(current, producer) ?? (isPrepared(current) ? 'CONCURRENT_TRANSACTIONS' : null)
}

export function addPartitions(
  current: Transaction,
  added: readonly TopicPartitions[],
  nowMs: number,
): Transaction {
  const byTopic = partitionSets(current.topics)
  const isOngoing = current.state === 'Ongoing'
  const hasAll = added.every(({ name, partitions }) =>
    partitions.every((index) => byTopic.get(name)?.has(index)),
  )
  if (isOngoing && hasAll) return current
  const merged = partitionSets([...current.topics, ...added])
  return {
    ...current,
    state: 'Ongoing',
    topics: Array.from(merged, ([name, partitions]) => ({ name, partitions: [...partitions] })),
    lastProducerEpoch: NONE,
    startMs: isOngoing ? current.startMs : nowMs,
    updateMs: nowMs,
    transactionVersion: 0,
  }
}

export function partitionSets(topics: readonly TopicPartitions[]): Map<string, Set<number>> {
  const byTopic = new Map<string, Set<number>>()
  for (const { name, partitions } of topics)
    for (const index of partitions) byTopic.set(name, (byTopic.get(name) ?? new Set<number>()).add(index))
  return byTopic
}

export interface EndRequest extends ProducerIdentity {
  readonly isCommit: boolean
  /** Whether ending the transaction bumps the producer epoch (KIP-890). */
  readonly bumpsEpoch: boolean
}

export function end(current: Transaction, request: EndRequest, inputs: DecisionInputs): Decision {
  const { isCommit, bumpsEpoch } = request
  if (bumpsEpoch && current.transactionVersion === EPOCH_BUMP_VERSION && heldLastEpoch(current, request))
    return repeatEnd(current, isCommit)
  const error = bumpsEpoch ? findWriteError(current, request) : findIdentityError(current, request)
  if (error !== null) return error
  if (current.state === 'Ongoing') return prepare(current, request, inputs)
  if (!bumpsEpoch) return repeatEnd(current, isCommit)
  // The producer cannot know whether a write of its own is still in flight, so this abort must bump the epoch too.
  return isCommit ? 'INVALID_TXN_STATE' : prepare({ ...current, startMs: inputs.nowMs }, request, inputs)
}

/** Aborts an open transaction without its producer, whose epoch becomes invalid. */
export function fence(current: Transaction, inputs: DecisionInputs): Decision {
  return prepare(current, { isCommit: false, bumpsEpoch: true }, inputs)
}

/** The state after all markers are committed. */
export function complete(prepared: Transaction, nowMs: number): Transaction {
  return {
    ...prepared,
    ...nextIdentity(prepared),
    state: prepared.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort',
    previousProducerId: prepared.nextProducerId === NONE ? prepared.previousProducerId : prepared.producerId,
    nextProducerId: NONE,
    topics: NO_TOPICS,
    updateMs: nowMs,
  }
}

/** The identity with which the producer starts its next transaction. */
export function nextIdentity({ producerId, producerEpoch, nextProducerId }: Transaction): ProducerIdentity {
  return nextProducerId === NONE
    ? { producerId, producerEpoch }
    : { producerId: nextProducerId, producerEpoch: 0 }
}

function prepare(
  current: Transaction,
  { isCommit, bumpsEpoch }: Pick<EndRequest, 'isCommit' | 'bumpsEpoch'>,
  inputs: DecisionInputs,
): Decision {
  const { nowMs, freshProducerId } = inputs
  const prepared: Transaction = {
    ...current,
    state: isCommit ? 'PrepareCommit' : 'PrepareAbort',
    updateMs: nowMs,
  }
  if (!bumpsEpoch) return prepared
  const nextProducerId = isSpent(current, inputs) ? freshProducerId : NONE
  if (nextProducerId === null) return NEEDS_PRODUCER_ID
  return {
    ...prepared,
    producerEpoch: current.producerEpoch + 1,
    lastProducerEpoch: current.producerEpoch,
    nextProducerId,
    transactionVersion: EPOCH_BUMP_VERSION,
  }
}

function isSpent(
  { producerId, producerEpoch }: Transaction,
  { firstProducerId = 0 }: DecisionInputs,
): boolean {
  return producerEpoch >= EPOCH_MAX || isIssuedBefore(producerId, firstProducerId)
}

function repeatEnd(current: Transaction, isCommit: boolean): Decision {
  if (current.state === (isCommit ? 'CompleteCommit' : 'CompleteAbort')) return current
  return current.state === (isCommit ? 'PrepareCommit' : 'PrepareAbort')
    ? 'CONCURRENT_TRANSACTIONS'
    : 'INVALID_TXN_STATE'
}

function withFreshId(
  previousProducerId: number,
  lastProducerEpoch: number,
  timeoutMs: number,
  { nowMs, freshProducerId }: DecisionInputs,
): Decision {
  if (freshProducerId === null) return NEEDS_PRODUCER_ID
  return {
    state: 'Empty',
    producerId: freshProducerId,
    producerEpoch: 0,
    // A client can send any int64 as its producer ID, but only a safe integer is stored.
    previousProducerId: Number.isSafeInteger(previousProducerId) ? previousProducerId : NONE,
    nextProducerId: NONE,
    lastProducerEpoch,
    timeoutMs,
    topics: NO_TOPICS,
    startMs: NONE,
    updateMs: nowMs,
    transactionVersion: 0,
  }
}

function heldLastEpoch(current: Transaction, { producerId, producerEpoch }: ProducerIdentity): boolean {
  const lastProducerId = current.producerEpoch === 0 ? current.previousProducerId : current.producerId
  return (
    producerEpoch !== NONE && producerEpoch === current.lastProducerEpoch && producerId === lastProducerId
  )
}

function findIdentityError(current: ProducerIdentity, claimed: ProducerIdentity): ErrorName | null {
  if (claimed.producerId !== current.producerId) return 'INVALID_PRODUCER_ID_MAPPING'
  return claimed.producerEpoch === current.producerEpoch ? null : 'PRODUCER_FENCED'
}
