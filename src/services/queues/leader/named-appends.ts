/**
 * Refuses a record whose name belongs to an unfinished job, unless the record is a replacement. Any queue in the topic's
 * `retention.share.groups` can hold the name, because the new record would replace the job in all of them. Data plane.
 */
import { within } from '../../../base/wait.ts'
import { duplicateFailure, type ConditionFailure } from '../../../broker/produce/conditional-append.ts'
import type { AppendNote } from '../../../broker/produce/deduplication-port.ts'
import type { JobNamesPort } from '../../../broker/produce/job-names-port.ts'
import type { NodeParts } from '../../../broker/service.ts'
import type { Clock } from '../../../env/index.ts'
import {
  hasPrioritiesMessage,
  NO_READER,
  overLimitMessage,
  type NamedRecord,
} from '../../../records/job-names.ts'
import type { Original } from '../../../records/record-ids.ts'
import { findMarkedQueue } from '../../../records/redrive-mark.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { ShareCoordination } from './share-coordination.ts'
import { NOTED_PERCENT, type NamedJob } from '../partition/job-names.ts'
import { SharePartition } from '../partition/share-partition.ts'

/**
 * How long an append waits for the job names to load, in ms. Later batches of the same connection wait with it. After that, the
 * producer must retry.
 */
const LOAD_WAIT_MS = 1000

export class NamedAppends implements JobNamesPort {
  readonly #clock: Clock
  readonly #partitions: NodeParts['partitions']
  readonly #shares: ShareCoordination
  /** For each batch, the queues in the topic's `retention.share.groups` that do not actually read the topic. */
  readonly #absent = new WeakMap<readonly NamedRecord[], Set<string>>()

  constructor(clock: Clock, partitions: NodeParts['partitions'], shares: ShareCoordination) {
    this.#clock = clock
    this.#partitions = partitions
    this.#shares = shares
  }

  prepare(partition: Partition, records: readonly NamedRecord[]): Promise<void> | null {
    const absent = new Set<string>()
    const loading = this.#queuesOf(partition)
      .filter((groupId) => this.#findReady(groupId, partition) === null)
      .map(async (groupId) => {
        const loaded = await this.#shares.load(groupId, partition, null)
        if (loaded instanceof SharePartition) await loaded.names.load()
        else if (loaded.cause === 'GROUP_ID_NOT_FOUND') absent.add(groupId)
      })
    if (loading.length === 0) return null
    this.#absent.set(records, absent)
    return within(this.#clock, LOAD_WAIT_MS, Promise.all(loading)).then(() => undefined)
  }

  findFailure(
    partition: Partition,
    records: readonly NamedRecord[],
    onePriorityQueue: string,
  ): ConditionFailure | null {
    const queues = this.#queuesOf(partition).filter(
      (groupId) => this.#absent.get(records)?.has(groupId) !== true,
    )
    if (queues.length === 0)
      return refusal(`no queue in its retention.share.groups reads the topic. ${NO_READER}`)
    if (queues.includes(onePriorityQueue) && this.#shares.prioritiesOf(onePriorityQueue).length > 1)
      return refusal(hasPrioritiesMessage(onePriorityQueue))
    const sources = queues.flatMap((groupId) => this.#findReady(groupId, partition) ?? [])
    // Use NOT_ENOUGH_REPLICAS, because every client retries it.
    if (sources.length < queues.length)
      return {
        ...refusal('the leader is still reading the names of the queue'),
        error: 'NOT_ENOUGH_REPLICAS',
      }
    const duplicates: [number, Original][] = []
    const repeats: [number, null][] = []
    const seen = new Set<string>()
    const adding: number[] = []
    const replacing: number[] = []
    for (const { index, name, isReplacement, redriveMark } of records) {
      // A redriven job runs in only one queue of the topic. A new job that the others must run too takes its name, instead of joining it.
      const mayJoin = (job: NamedJob | null): boolean =>
        job !== null &&
        (job.isRedriven !== true || queues.length === 1 || redriveMark !== null || isReplacement)
      const holder = sources.map(({ names }) => names.findHolder(name)).find(mayJoin) ?? null
      if (holder !== null && !isReplacement) duplicates.push([index, holder])
      else if (seen.has(name) && !isReplacement) repeats.push([index, null])
      if (holder === null) adding.push(index)
      if (holder !== null || seen.has(name)) replacing.push(index)
      seen.add(name)
    }
    if (duplicates.length > 0)
      return { ...duplicateFailure(duplicates), isConflict: true, confirm: () => areCurrent(sources) }
    if (repeats.length > 0) return duplicateFailure(repeats)
    if (adding.length > 0 && !sources.every(({ names }) => names.hasRoom()))
      return overLimit(
        adding,
        "the broker's memory for names is full. It frees up as named jobs finish; add brokers, or raise their heap limit",
      )
    if (replacing.length > 0 && sources.some(({ hasManyMarks }) => hasManyMarks))
      return overLimit(
        replacing,
        'the partition remembers too many replaced and cancelled jobs that are not yet due or that no worker has reached. Try again when some are',
      )
    return null
  }

  appended(
    partition: Partition,
    records: readonly NamedRecord[],
    baseOffset: number,
    timestampOf: (record: NamedRecord) => number,
  ): void {
    for (const groupId of this.#queuesOf(partition))
      this.#shares.find(groupId, partition)?.names.appended(() =>
        records.flatMap((record): [string, NamedJob][] => {
          const { name, index, dueMs, redriveMark, isReplacement } = record
          const marked = findMarkedQueue(redriveMark, partition.topic)
          const job = {
            offset: baseOffset + index,
            timestamp: timestampOf(record),
            dueMs,
            isRedriven: marked !== null,
            isReplacement,
          }
          return (marked ?? groupId) === groupId ? [[name, job]] : []
        }),
      )
  }

  describe(nodeId: number): AppendNote[] {
    return this.#shares.groupIds().flatMap((groupId) => {
      const full = this.#shares.partitionsOf(groupId).filter(({ names }) => names.isNearlyFull())
      if (full.length === 0) return []
      return {
        key: `names ${nodeId} ${groupId}`,
        message: `Queue ${groupId} has used at least ${NOTED_PERCENT} % of its memory for names on broker ${nodeId}; when that is full, new names are rejected`,
        advice: "Let named jobs finish or cancel them, add brokers, or raise the brokers' heap limit",
        partitions: full.map(({ topic, index }) => `${topic}-${index}`),
        isRefusing: false,
      }
    })
  }

  #queuesOf({ topic }: Partition): readonly string[] {
    return this.#partitions.topicConfig(topic).retentionShareGroups
  }

  #findReady(groupId: string, partition: Partition): SharePartition | null {
    const source = this.#shares.find(groupId, partition)
    source?.use(null)
    source?.forgetDeleted()
    return source?.names.load() === null ? source : null
  }
}

/**
 * Whether the share partitions' delivery states in memory are still current. If the queue's offsets were reset since a state was
 * loaded, the job that seems to hold a name might never run.
 */
async function areCurrent(sources: readonly SharePartition[]): Promise<boolean> {
  return (await Promise.all(sources.map((source) => source.commit()))).every((error) => error === 'NONE')
}

/** Refuses a batch because of some of its records. Millrace's producer fails only those, and sends the others again. */
function overLimit(indexes: readonly number[], cause: string): ConditionFailure {
  return {
    ...refusal(overLimitMessage(cause, indexes[0]!)),
    recordErrors: indexes.map((batchIndex) => ({
      batchIndex,
      batchIndexErrorMessage: 'it exceeds the limit',
    })),
  }
}

function refusal(cause: string): ConditionFailure {
  return { error: 'POLICY_VIOLATION', message: `Cannot append a job with a name: ${cause}` }
}
