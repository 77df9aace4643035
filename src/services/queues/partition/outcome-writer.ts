/**
 * Writes the outcomes that only the leader knows: those of permanently failed jobs and of cancelled jobs. The broker has no rights of
 * its own here, so a caller must first check `mayWriteOutcomes`. Control plane.
 */
import type { JobOutcome } from '../../../queue-model/job-outcome.ts'
import type { Requester } from '../../../broker/authorization/authorizer.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import { decodeUtf8Anew } from '../../../bytes/utf8.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import { errorByCode, errorCode, type ErrorName } from '../../../protocol/errors.ts'
import { outcomeTopic } from '../../../queue-model/queue-topics.ts'
import { BatchBuilder } from '../../../records/batch-builder.ts'
import { jobNameOf } from '../../../records/job-names.ts'
import { OUTCOME_PARTITION, outcomeRecord } from '../../../records/job-outcomes.ts'
import { RecordError } from '../../../records/record-error.ts'
import type { Partition } from '../../../replication/partition.ts'
import { findSpan } from '../../../queue-model/record-ranges.ts'
import type { DeadLetterPorts } from './dead-letters.ts'
import type { ReadBatches } from './delay-reader.ts'

/** The target size of an outcome batch: a quarter of the default `max.message.bytes`. */
const BATCH_BYTES = 262_144

export interface OutcomeSource {
  readonly groupId: string
  readonly partition: Partition
  readonly config: () => ShareConfig
  readonly read: ReadBatches
  /** As `JobIdentity.firstOffset`, for a job with a name. */
  readonly findFirstOffset: (name: Uint8Array, offset: number) => number | undefined
}

export interface EndedJob {
  readonly offset: number
  readonly deliveryCount: number
  readonly report: JobOutcome
}

export function mayWriteOutcomes(
  { authorizer }: DeadLetterPorts,
  groupId: string,
  requesters: readonly Requester[],
): boolean {
  return requesters.some(
    (each) =>
      authorizer.accessOf(each, 'ShareAcknowledge')?.allows('WRITE', 'TOPIC', outcomeTopic(groupId)) ?? true,
  )
}

/**
 * Writes job outcomes to the queue's outcome topic. An outcome is skipped if the job's record is deleted or unreadable, or if the
 * topic is missing or rejects the outcome.
 *
 * @returns NONE, or an error after which a retry may succeed.
 */
export async function writeOutcomes(
  { clock, image, links, logger }: DeadLetterPorts,
  { groupId, partition, config, read, findFirstOffset }: OutcomeSource,
  jobs: Iterable<EndedJob>,
): Promise<ErrorName> {
  const topic = outcomeTopic(groupId)
  if (!config().storesOutcomes || !image().topicsByName.has(topic)) return 'NONE'
  let builder = new BatchBuilder()
  const flush = async (): Promise<ErrorName> => {
    const error =
      builder.recordCount === 0 ? 'NONE' : await links.produce(topic, OUTCOME_PARTITION, builder.seal())
    builder = new BatchBuilder()
    return errorByCode(errorCode(error)).retriable ? error : 'NONE'
  }
  let slice: Awaited<ReturnType<ReadBatches>> = null
  for (const { offset, deliveryCount, report } of jobs) {
    if (offset < partition.startOffset) continue
    try {
      if (findSpan(slice?.batches ?? [], offset) === null) slice = await read(offset)
    } catch (error) {
      if (error instanceof RecordError) continue
      return storageErrorOf(logger, error)
    }
    if (slice === null) return 'OFFSET_NOT_AVAILABLE'
    const batch = findSpan(slice.batches, offset)
    if (batch?.has(offset) !== true) continue
    const { timestamp, headers } = batch.recordAt(batch.indexOf(offset))
    const bytes = jobNameOf(headers)
    const name = bytes && decodeUtf8Anew(bytes, 0, bytes.length)
    const firstOffset = bytes === null ? undefined : findFirstOffset(bytes, offset)
    const job = {
      topic: partition.topic,
      partition: partition.index,
      offset,
      timestamp,
      name,
      headers,
      firstOffset,
    }
    builder.append(outcomeRecord(job, deliveryCount, report, clock.wallTimeMs()))
    const error = builder.sizeBytes >= BATCH_BYTES ? await flush() : 'NONE'
    if (error !== 'NONE') return error
  }
  return flush()
}
