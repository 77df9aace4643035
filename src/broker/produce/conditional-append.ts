/**
 * The checks of a batch with an expected offset, key conditions or a fencing token (docs/applications/conditional-append.md).
 *
 * Invariant (docs/development/faults.md K6): the expected offset is compared with the log end offset in the turn of the append,
 * so one offset has one winner.
 */
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import { ReadBarrier } from '../../coordinator/read-barrier.ts'
import type { Clock } from '../../env/index.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import {
  CHECKS_ID,
  CHECKS_KEY,
  CHECKS_OFFSET,
  CHECKS_TOKEN,
  conflictMessage,
  keyConflictMessage,
  NO_CONDITION,
  PARTITIONS_ADDED,
  staleTokenMessage,
} from '../../records/append-conditions.ts'
import type { AppendConditions } from '../../records/append-conditions.ts'
import { isTransactional } from '../../records/batch-header.ts'
import type { BatchHeader } from '../../records/batch-header.ts'
import { RECORD_ERRORS_MAX } from '../../records/produce-rejection.ts'
import type { InvalidRecord } from '../../records/produce-rejection.ts'
import type { Partition } from '../../replication/partition.ts'
import { ReplicaLog } from '../coordinator/replica-log.ts'
import type { KeyConditions, KeyConflicts } from './key-conditions.ts'
import type { TokenFences } from './token-fences.ts'

export interface ConditionFailure {
  readonly error: ErrorName
  readonly message: string
  /** The failure reports the log end offset, and must pass `confirmConflict` first. */
  readonly isConflict?: true
  readonly recordErrors?: readonly InvalidRecord[]
}

export interface ConditionalBatch {
  readonly header: BatchHeader
  readonly conditions: AppendConditions
  readonly acks: number
  /** The key store has described the lock since the batch arrived. */
  readonly isLockKnown: boolean
  /** Partitions were added since the writer chose this one for a new key. */
  readonly hasStaleCount: boolean
}

/** The headers that a topic enforces, as bits. */
export function checksOf(config: TopicConfig): number {
  return (
    (config.conditionalAppendEnable ? CHECKS_OFFSET : 0) |
    (config.deduplicationWindowMs > 0 ? CHECKS_ID : 0) |
    (config.keyConditionEnable ? CHECKS_KEY : 0) |
    (config.fencingLock === '' ? 0 : CHECKS_TOKEN)
  )
}

/** A topic ignores the headers unless it opts in, so a producer that relies on them says so. @returns Why it cannot. */
export function findMissingCheck(requiredChecks: number, config: TopicConfig): string | null {
  const missing = requiredChecks & ~checksOf(config)
  if (missing === 0) return null
  if ((missing & CHECKS_ID) !== 0)
    return 'Cannot append a record with an ID: the topic does not deduplicate. Set deduplication.window.ms'
  if ((missing & CHECKS_KEY) !== 0)
    return 'Cannot append with a key condition: the topic does not check it. Set key.condition.enable=true'
  return (missing & CHECKS_OFFSET) !== 0
    ? 'Cannot append at an expected offset: the topic does not check it. Set conditional.append.enable=true'
    : 'Cannot append with a fencing token: the topic does not check it. Set fencing.lock to the name of the lock'
}

/** Call in the turn of the append. */
export function findConditionFailure(
  { fences, keyConditions }: { readonly fences: TokenFences; readonly keyConditions: KeyConditions },
  partition: Partition,
  config: TopicConfig,
  { header, conditions: { expectedOffset, token, keys }, acks, isLockKnown, hasStaleCount }: ConditionalBatch,
): ConditionFailure | null {
  if (acks !== -1 && (expectedOffset !== NO_CONDITION || (keys?.unchangedSince.length ?? 0) > 0)) {
    const what = expectedOffset === NO_CONDITION ? 'under a key condition' : 'at an expected offset'
    const message = `Cannot append ${what} with acks=${acks}: set acks=all`
    return { error: 'INVALID_REQUIRED_ACKS', message }
  }
  if (expectedOffset !== NO_CONDITION && isTransactional(header.attributes))
    return { error: 'INVALID_RECORD', message: 'Cannot append at an expected offset in a transaction' }
  const verdict = token === NO_CONDITION ? 'holder' : fences.judge(partition, config, token)
  const { logEndOffset } = partition.log
  const isAtEnd = expectedOffset === NO_CONDITION || expectedOffset === logEndOffset
  const conflicts = keys === null ? null : keyConditions.findConflicts(partition, keys)
  if (verdict === 'holder' && isAtEnd && conflicts === null && !hasStaleCount) return null
  // The log appends neither a retry of a success nor a batch out of sequence, and its result for those comes first.
  if (partition.log.producers().check(header).kind !== 'new') return null
  if (verdict === 'holder' && isAtEnd)
    return conflicts === null ? staleCount(header, logEndOffset) : keyConflict(conflicts, logEndOffset)
  if (verdict === 'holder')
    return {
      error: 'INVALID_RECORD',
      message: conflictMessage(expectedOffset, logEndOffset),
      isConflict: true,
    }
  if (verdict === 'stale' || (verdict === 'unknown' && isLockKnown))
    return { error: 'INVALID_RECORD', message: staleTokenMessage(token) }
  // Every client retries this error.
  const message = 'Cannot check the fencing token: the key store is not available'
  return { error: 'NOT_ENOUGH_REPLICAS', message }
}

function staleCount({ recordCount }: BatchHeader, retryOffset: number): ConditionFailure {
  const indexes = Array.from({ length: Math.min(recordCount, RECORD_ERRORS_MAX) }, (_, index) => index)
  const failure = keyConflict({ indexes, isCertain: false }, retryOffset)
  return { ...failure, message: failure.message + PARTITIONS_ADDED }
}

function keyConflict({ indexes, isCertain }: KeyConflicts, retryOffset: number): ConditionFailure {
  return {
    error: 'INVALID_RECORD',
    message: keyConflictMessage(indexes[0]!, retryOffset, isCertain),
    isConflict: true,
    recordErrors: indexes.slice(0, RECORD_ERRORS_MAX).map((index) => ({
      batchIndex: index,
      batchIndexErrorMessage: keyConflictMessage(index, retryOffset, isCertain),
    })),
  }
}

/**
 * A conflict is a read of the log end offset. It is final once those records are committed and this broker is known to lead;
 * otherwise the winner might be truncated, or the real leader might have the expected offset. Call in the turn of the check.
 *
 * @returns Null, or the retriable error to report instead.
 */
export async function confirmConflict(
  clock: Clock,
  partition: Partition,
  deadlineMs: number,
): Promise<ErrorName | null> {
  const log = new ReplicaLog(partition, () => 0)
  const barrier = new ReadBarrier(clock, log, deadlineMs - clock.monotonicMs())
  log.watch(() =>
    log.isLed && !partition.isEpochSpent ? barrier.release() : barrier.close('NOT_COORDINATOR'),
  )
  const { logEndOffset } = log
  let hasFailed = false
  // Fails if those records are rolled back, after which other records could take their offsets.
  partition.whenAcked(logEndOffset, -1, deadlineMs, (failure) => {
    hasFailed = failure !== null
    if (hasFailed) barrier.close('NOT_COORDINATOR')
  })
  try {
    if (!(hasFailed as boolean)) await barrier.pass(logEndOffset)
  } catch (error) {
    if (!(error instanceof CoordinatorFailure)) throw error
    hasFailed = true
  } finally {
    log.unwatch()
    barrier.close('NOT_COORDINATOR')
  }
  if (!hasFailed) return null
  return log.isLed ? 'NOT_ENOUGH_REPLICAS' : 'NOT_LEADER_OR_FOLLOWER'
}
