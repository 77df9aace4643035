/**
 * The checks that a topic can require of an append: an expected offset, key conditions, a fencing token, unique IDs, job names,
 * and each key's partition. Produce knows only this class, and calls it in this order:
 *
 *   findMissing ─► prepare ─► findFailure ─► the append, then appended
 *                                  └───────► confirm, if the failure is a conflict
 *
 * Invariant (docs/development/faults.md K6): everything from `findFailure` on happens in one turn of the event loop, so only one
 * of several appends with the same expected offset succeeds. Data plane.
 */
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import {
  CHECKS_ID,
  CHECKS_KEY,
  CHECKS_NAME,
  CHECKS_OFFSET,
  CHECKS_TOKEN,
  conflictMessage,
  NO_CONDITION,
  staleTokenMessage,
} from '../../records/append-conditions.ts'
import { isLogAppendTime, isTransactional, type BatchHeader } from '../../records/batch-header.ts'
import { NO_READER, type NamedRecord } from '../../records/job-names.ts'
import type { RecordsJob, RecordsResult } from '../../records/produced-records.ts'
import type { Partition } from '../../replication/partition.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import {
  checksOf,
  confirmConflict,
  keyConflict,
  staleCount,
  type ConditionFailure,
} from './conditional-append.ts'
import type { DeduplicationPort } from './deduplication-port.ts'
import type { JobNamesPort } from './job-names-port.ts'
import type { KeyConditions } from './key-conditions.ts'
import { KeyPlacement } from './key-placement.ts'
import { isCountStale, noteCountedAppend } from './partition-count-fence.ts'
import type { TokenFences } from './token-fences.ts'

export const NOT_DEDUPLICATED =
  'Cannot append a record with an ID: the topic does not deduplicate. Set deduplication.window.ms'

export type PartitionData = RequestOf<'Produce'>['topicData'][number]['partitionData'][number]
type ValidRecords = Extract<RecordsResult, { kind: 'valid' }>

/** The results that `prepare` passes to `findFailure`. */
export interface Preparation {
  /** Whether the key store has reported the state of the fencing lock since the batch arrived. */
  readonly isLockKnown: boolean
}

export interface AppendChecksParts {
  readonly clock: Clock
  readonly image: () => ClusterImage
  readonly partitions: PartitionRegistry
  readonly keyConditions: KeyConditions
  readonly fences: TokenFences
  readonly deduplication: DeduplicationPort
  readonly jobNames: JobNamesPort
}

export class AppendChecks {
  readonly keyPlacement: KeyPlacement
  readonly #parts: AppendChecksParts

  constructor(parts: AppendChecksParts) {
    this.#parts = parts
    this.keyPlacement = new KeyPlacement(parts)
  }

  /**
   * Checks that the topic has enabled every append check that the producer requires, such as an expected offset. A topic that has
   * not would silently ignore the record headers that carry the conditions. @returns An error message, or null.
   */
  findMissing({ requiredChecks }: PartitionData, config: TopicConfig): string | null {
    const missing = requiredChecks & ~checksOf(config)
    if (missing === 0) return null
    if ((missing & CHECKS_NAME) !== 0)
      return `Cannot append a job with a name: the topic's retention.share.groups lists no queue. ${NO_READER}`
    if ((missing & CHECKS_ID) !== 0) return NOT_DEDUPLICATED
    if ((missing & CHECKS_KEY) !== 0)
      return 'Cannot append with a key condition: the topic does not check it. Set key.condition.enable=true'
    return (missing & CHECKS_OFFSET) !== 0
      ? 'Cannot append at an expected offset: the topic does not check it. Set conditional.append.enable=true'
      : 'Cannot append with a fencing token: the topic does not check it. Set fencing.lock to the name of the lock'
  }

  /** Whether `prepare` must be called. */
  needsPreparation({ checks = 0 }: RecordsJob): boolean {
    return (checks & (CHECKS_TOKEN | CHECKS_KEY | CHECKS_ID | CHECKS_NAME)) !== 0
  }

  /**
   * Loads the data that the batch's checks need (job names, earlier record IDs, earlier keys, or the key store's lock), and then
   * calls `next`.
   *
   * @returns Undefined if `next` has been called already.
   */
  prepare(
    partition: Partition,
    data: PartitionData,
    records: RecordsResult,
    next: (records: RecordsResult, preparation: Preparation | null) => void,
  ): Promise<void> | undefined {
    const { deduplication, jobNames, keyConditions, fences, partitions } = this.#parts
    const conditions = records.kind === 'valid' ? records.conditions : undefined
    const checkToken = (): Promise<void> | undefined => {
      const token = conditions?.token ?? NO_CONDITION
      const { leaderState, topic } = partition
      const needsCheck = token !== NO_CONDITION && leaderState !== null
      const asking = needsCheck ? fences.prepare(partition, partitions.topicConfig(topic), token) : null
      if (asking === null) next(records, null)
      return asking?.then((wasHeard) =>
        next(records, { isLockKnown: wasHeard && partition.leaderState === leaderState }),
      )
    }
    const readKeys = (): Promise<void> | undefined => {
      const keys = conditions?.keys ?? null
      const reading = keys === null ? null : keyConditions.prepare(partition, keys)
      return reading === null ? checkToken() : reading.then(checkToken)
    }
    const readIds = (): Promise<void> | undefined => {
      const reading = conditions?.ids === undefined ? null : deduplication.prepare(partition, conditions.ids)
      return reading === null ? readKeys() : reading.then(readKeys)
    }
    const named = checkedNames(data, conditions?.named)
    const reading = named === undefined ? null : jobNames.prepare(partition, named)
    return reading === null ? readIds() : reading.then(readIds)
  }

  /** @returns Why the batch must not be appended, or null. */
  findFailure(
    partition: Partition,
    data: PartitionData,
    { header, checks }: RecordsJob,
    { conditions }: ValidRecords,
    acks: number,
    preparation: Preparation | null,
  ): ConditionFailure | null {
    const { partitions, deduplication, jobNames, fences, keyConditions, image } = this.#parts
    const { partitionCount, requiredChecks } = data
    const config = partitions.topicConfig(partition.topic)
    if (checksOf(config) !== checks)
      return {
        error: 'NOT_ENOUGH_REPLICAS',
        message: 'Cannot append the batch: the topic configs have changed',
      }
    if (conditions === undefined) return null
    const { ids, expectedOffset, token, keys, misplaced } = conditions
    const placementFailure = misplaced && this.keyPlacement.findFailure(misplaced, config)
    if (placementFailure && partition.log.producers().check(header).kind === 'new') return placementFailure
    const isPlacedById = (requiredChecks & CHECKS_ID) !== 0
    const idFailure = ids && deduplication.findFailure(partition, { header, ids, acks, isPlacedById })
    if (idFailure) return idFailure
    const named = checkedNames(data, conditions.named)
    if (named !== undefined && partition.log.producers().check(header).kind === 'new') {
      if (acks !== -1 || isTransactional(header.attributes))
        return {
          error: 'INVALID_RECORD',
          message: 'Cannot append a job with a name: it needs acks=all, and no transaction',
        }
      const nameFailure = jobNames.findFailure(partition, named, data.onePriorityQueue)
      if (nameFailure !== null) return nameFailure
    }
    const hasStaleCount = isCountStale(image(), partition, partitionCount)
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
    // Skip the conditions for a duplicate or out-of-sequence batch. The log will not append that batch, and the log's result
    // takes precedence over a failed condition.
    if (partition.log.producers().check(header).kind !== 'new') return null
    if (verdict === 'holder' && isAtEnd)
      return conflicts === null ? staleCount(header, logEndOffset) : keyConflict(conflicts, logEndOffset)
    if (verdict === 'holder')
      return {
        error: 'INVALID_RECORD',
        message: conflictMessage(expectedOffset, logEndOffset),
        isConflict: true,
      }
    if (verdict === 'stale' || (verdict === 'unknown' && preparation?.isLockKnown === true))
      return { error: 'INVALID_RECORD', message: staleTokenMessage(token) }
    // Use NOT_ENOUGH_REPLICAS, because every client retries it.
    const message = 'Cannot check the fencing token: the key store is not available'
    return { error: 'NOT_ENOUGH_REPLICAS', message }
  }

  /**
   * Confirms a conflict before it is reported to the producer. @returns Null if the conflict is final; otherwise the retriable
   * error to report instead.
   */
  confirm(partition: Partition, failure: ConditionFailure, deadlineMs: number): Promise<ErrorName | null> {
    const confirmed = confirmConflict(this.#parts.clock, partition, deadlineMs)
    if (failure.confirm === undefined) return confirmed
    return failure.confirm().then((isCurrent) => (isCurrent ? confirmed : 'NOT_ENOUGH_REPLICAS'))
  }

  /**
   * Whether the batch must get the broker's append time instead of the producer's timestamp. The next leader uses the timestamp
   * to find an ID's deduplication window, and jobs with the same name are ordered by it.
   */
  needsAppendTime(data: PartitionData, { conditions }: ValidRecords): boolean {
    return conditions?.ids !== undefined || checkedNames(data, conditions?.named) !== undefined
  }

  /** Records a successful append. Do not call it for a retry of a batch that the log already has. */
  appended(
    partition: Partition,
    { partitionCount }: PartitionData,
    { checks = 0 }: RecordsJob,
    { conditions }: ValidRecords,
    baseOffset: number,
    header: BatchHeader,
  ): void {
    const keys = conditions?.keys ?? null
    if (keys !== null) this.#parts.keyConditions.appended(partition, keys, baseOffset)
    if ((checks & CHECKS_ID) !== 0)
      this.#parts.deduplication.appended(partition, conditions?.ids, baseOffset, header.maxTimestamp)
    if ((checks & CHECKS_NAME) !== 0) {
      // Ignore the job names in a transactional batch: the transaction may be aborted, so its records must not replace queued
      // jobs of the same name.
      const named = isTransactional(header.attributes) ? undefined : conditions?.named
      this.#parts.jobNames.appended(partition, named ?? [], baseOffset, ({ timestampDelta }) =>
        isLogAppendTime(header.attributes) ? header.maxTimestamp : header.baseTimestamp + timestampDelta,
      )
    }
    if (conditions?.misplaced !== undefined) this.keyPlacement.note(partition)
    if (partitionCount > 0) noteCountedAppend(this.#parts.image(), partition)
  }
}

/**
 * Returns the records whose job names must be checked for conflicts, or undefined if the producer did not request that check.
 * Without the check, as in a restore or from another client, each record replaces the queued job with the same name.
 */
function checkedNames(
  { requiredChecks }: PartitionData,
  named: readonly NamedRecord[] | undefined,
): readonly NamedRecord[] | undefined {
  return (requiredChecks & CHECKS_NAME) === 0 ? undefined : named
}
