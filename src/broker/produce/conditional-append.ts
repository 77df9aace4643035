/** Determines which append checks a topic enables, and builds the errors for conflicts (docs/applications/conditional-append.md). */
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
import { RECORD_ERRORS_MAX, type InvalidRecord } from '../../records/produce-rejection.ts'
import { duplicateMessage, type Original } from '../../records/record-ids.ts'
import type { Partition } from '../../replication/partition.ts'
import { ReplicaLog } from '../coordinator/replica-log.ts'
import type { KeyConflicts } from './key-conditions.ts'

export interface ConditionFailure {
  readonly error: ErrorName
  readonly message: string
  /**
   * True if the failure depends on the log end offset and reports it. The producer gets such a failure only after
   * `confirmConflict` has confirmed it.
   */
  readonly isConflict?: true
  /** Checks that the state outside the log on which the conflict is based is still current. The promise never rejects. */
  readonly confirm?: () => Promise<boolean>
  readonly recordErrors?: readonly InvalidRecord[]
}

/** The append checks that a topic enforces, as a mask of `CHECKS_*` bits. */
export function checksOf(config: TopicConfig): number {
  return (
    (config.conditionalAppendEnable ? CHECKS_OFFSET : 0) |
    (config.deduplicationWindowMs > 0 ? CHECKS_ID : 0) |
    (config.retentionShareGroups.length > 0 ? CHECKS_NAME : 0) |
    (config.keyConditionEnable ? CHECKS_KEY : 0) |
    (config.fencingLock === '' ? 0 : CHECKS_TOKEN)
  )
}

/**
 * @param records - Each duplicate's index in the batch, with the record that it repeats. That is null for an earlier record of
 * the same batch.
 */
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
 * Waits until a conflict is certain. A conflict depends on the log end offset, so it is final only once the records below that
 * offset are committed and this broker is confirmed as the leader. Until then, the conflicting record might be truncated, or the
 * real leader's log might end at the expected offset. Call it in the same event-loop turn as the check.
 *
 * @returns Null if the conflict is final, or else the retriable error to report instead.
 */
export function confirmConflict(
  clock: Clock,
  partition: Partition,
  deadlineMs: number,
): Promise<ErrorName | null> {
  return confirmRead(clock, partition, partition.log.logEndOffset, deadlineMs)
}

/**
 * Waits until the records below `endOffset` are committed, and this broker is confirmed as the leader.
 *
 * @returns Null if so, or else a retriable error.
 */
export async function confirmRead(
  clock: Clock,
  partition: Partition,
  endOffset: number,
  deadlineMs: number,
): Promise<ErrorName | null> {
  const log = new ReplicaLog(partition, () => 0)
  const barrier = new ReadBarrier(clock, log, deadlineMs - clock.monotonicMs())
  log.watch(() =>
    log.isLed && !partition.isEpochSpent ? barrier.release() : barrier.close('NOT_COORDINATOR'),
  )
  let hasFailed = false
  // Fail if the records below `endOffset` are rolled back, because other records could then take their offsets.
  partition.whenAcked(endOffset, -1, deadlineMs, (failure) => {
    hasFailed = failure !== null
    if (hasFailed) barrier.close('NOT_COORDINATOR')
  })
  try {
    if (!(hasFailed as boolean)) await barrier.pass(endOffset)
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
