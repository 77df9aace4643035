/** Which append checks a topic has, and how a conflict is reported (docs/applications/conditional-append.md). */
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import { ReadBarrier } from '../../coordinator/read-barrier.ts'
import type { Clock } from '../../env/index.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import {
  CHECKS_ID,
  CHECKS_KEY,
  CHECKS_NAME,
  CHECKS_OFFSET,
  CHECKS_TOKEN,
  keyConflictMessage,
  PARTITIONS_ADDED,
} from '../../records/append-conditions.ts'
import type { BatchHeader } from '../../records/batch-header.ts'
import { RECORD_ERRORS_MAX } from '../../records/produce-rejection.ts'
import type { InvalidRecord } from '../../records/produce-rejection.ts'
import { duplicateMessage } from '../../records/record-ids.ts'
import type { Original } from '../../records/record-ids.ts'
import type { Partition } from '../../replication/partition.ts'
import { ReplicaLog } from '../coordinator/replica-log.ts'
import type { KeyConflicts } from './key-conditions.ts'

export interface ConditionFailure {
  readonly error: ErrorName
  readonly message: string
  /** The failure reports the log end offset, and must pass `confirmConflict` first. */
  readonly isConflict?: true
  /** Whether the state outside the log that a conflict relies on is current. It never rejects. */
  readonly confirm?: () => Promise<boolean>
  readonly recordErrors?: readonly InvalidRecord[]
}

/** The headers that a topic enforces, as bits. */
export function checksOf(config: TopicConfig): number {
  return (
    (config.conditionalAppendEnable ? CHECKS_OFFSET : 0) |
    (config.deduplicationWindowMs > 0 ? CHECKS_ID : 0) |
    (config.retentionShareGroups.length > 0 ? CHECKS_NAME : 0) |
    (config.keyConditionEnable ? CHECKS_KEY : 0) |
    (config.fencingLock === '' ? 0 : CHECKS_TOKEN)
  )
}

/** @param records - By index in the batch. An original is null if it is an earlier record of the batch. */
export function duplicateFailure(records: readonly (readonly [number, Original | null])[]): ConditionFailure {
  const recordErrors = records.slice(0, RECORD_ERRORS_MAX).map(([batchIndex, original]) => ({
    batchIndex,
    batchIndexErrorMessage: duplicateMessage(batchIndex, original),
  }))
  return { error: 'INVALID_RECORD', message: recordErrors[0]!.batchIndexErrorMessage, recordErrors }
}

export function staleCount({ recordCount }: BatchHeader, retryOffset: number): ConditionFailure {
  const indexes = Array.from({ length: Math.min(recordCount, RECORD_ERRORS_MAX) }, (_, index) => index)
  const failure = keyConflict({ indexes, isCertain: false }, retryOffset)
  return { ...failure, message: failure.message + PARTITIONS_ADDED }
}

export function keyConflict({ indexes, isCertain }: KeyConflicts, retryOffset: number): ConditionFailure {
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
