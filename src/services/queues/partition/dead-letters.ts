/**
 * Copies the failed records of one share partition to its group's dead-letter topic.
 *
 *   failure committed ─► outcome committed, if any ─► copy committed with acks=all ─► record finished
 *
 * Invariants:
 * - A record is finished only after its copy is committed. A crash in between repeats the copy and loses nothing.
 * - The broker has no rights of its own here: it writes only while a consumer of the partition may write to the topic, and
 *   while the user who chose the topic may read the partition.
 * - A record that cannot be copied is kept and retried, and `error` says why.
 */
import { backoffMs } from '../../../base/backoff.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'
import { hasFailed, indexAfter, RecordState, type RecordRange } from '../../../queue-model/record-ranges.ts'
import type { Cancel, Clock, Logger, Random } from '../../../env/index.ts'
import { configsOf, TOPIC_RESOURCE, type ClusterImage } from '../../../metadata/cluster-image.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import { topicConfigs } from '../../../metadata/topic-config.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import type { CodecSet } from '../../../records/compression/codec-set.ts'
import { CAUSE_SEPARATOR } from '../../../protocol/messages/share-acknowledge.ts'
import { RecordError } from '../../../records/record-error.ts'
import type { Partition } from '../../../replication/partition.ts'
import { isSamePrincipal } from '../../../security/principal.ts'
import type { Authorizer, Requester } from '../../../broker/authorization/authorizer.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import { buildDeadLetters, failureMessage } from './dead-letter-batch.ts'
import type { FailureStacks } from './failure-stacks.ts'
import { mayWriteOutcomes, type EndedJob } from './outcome-writer.ts'

const RETRY_BACKOFF = { initialMs: 100, maxMs: 5000 }
/** The most records copied in one batch, which bounds the work of one event-loop turn. */
const RECORDS_PER_COPY_MAX = 500
/** How many recent distinct consumers are remembered for the authorization check. */
const CONSUMERS_MAX = 16
/** The errors that reject a particular record, so other records may still succeed. */
const RECORD_ERRORS: ReadonlySet<ErrorName> = new Set([
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'INVALID_RECORD',
  'CORRUPT_MESSAGE',
])

export interface DeadLetterPorts {
  readonly clock: Clock
  readonly logger: Logger
  readonly random: Random
  readonly image: () => ClusterImage
  readonly authorizer: Authorizer
  readonly links: {
    produce(topic: string, partition: number, records: Uint8Array): Promise<ErrorName>
    writeState(request: RequestOf<'WriteShareState'>): Promise<ErrorName>
    takePermits(request: RequestOf<'TakePermits'>): Promise<{ count: number; waitMs: number }>
  }
  readonly codecs: CodecSet
  readonly onDefect: (error: Error) => void
}

export interface DeadLetterOwner {
  readonly groupId: string
  readonly partition: Partition
  readonly window: DeliveryWindow
  readonly stacks: FailureStacks
  readonly batchBytesMax: (topic: string) => number
  readonly config: () => ShareConfig
  readonly commit: () => Promise<ErrorName>
  /** Writes the outcomes of failed jobs to the queue's outcome topic. @returns NONE, or an error after which a retry may succeed. */
  readonly writeOutcomes: (jobs: Iterable<EndedJob>) => Promise<ErrorName>
  /** Called when the window, `copiedCount` or `error` has changed. */
  readonly onChange: () => void
}

export class DeadLetters {
  readonly #ports: DeadLetterPorts
  readonly #owner: DeadLetterOwner
  #consumers: Requester[] = []
  /** The offsets of failed records whose outcomes are already written. Retrying a blocked dead letter must not write its outcome again. */
  #reported = new Set<number>()
  #copiedCount: number
  #error: string | null = null
  /** Whether a copy pass is running or scheduled. */
  #isBusy = false
  #isClosed = false
  #failureCount = 0
  #cancelRetry: Cancel | null = null

  constructor(ports: DeadLetterPorts, owner: DeadLetterOwner, copiedCount: number, error: string | null) {
    this.#error = owner.window.ranges.deadLetterCount > 0 ? error : null
    this.#ports = ports
    this.#owner = owner
    this.#copiedCount = copiedCount
  }

  get copiedCount(): number {
    return this.#copiedCount
  }

  /** Why the last attempt to copy failed records to the dead-letter topic left some uncopied, or null. */
  get error(): string | null {
    return this.#error
  }

  /** The recent consumers of the partition. */
  get consumers(): readonly Requester[] {
    return this.#consumers
  }

  /** The first failed offset from this one on whose outcome is not written yet, or Infinity. */
  findUnreported(fromOffset: number): number {
    const { all, deadLetterCount } = this.#owner.window.ranges
    if (deadLetterCount === 0) return Infinity
    for (let index = indexAfter(all, fromOffset); index < all.length; index++) {
      const range = all[index]!
      if (!hasFailed(range)) continue
      for (let offset = Math.max(fromOffset, range.startOffset); offset < range.endOffset; offset++)
        if (!this.#reported.has(offset)) return offset
    }
    return Infinity
  }

  /**
   * Remembers a consumer whose permissions may authorize writes to the dead-letter topic.
   *
   * @param consumer - Must be authorized to read the group and the partition.
   */
  noteConsumer({ principal, clientHost, clientId }: Requester): void {
    const isKnown = this.#consumers.some(
      (known) => known.clientHost === clientHost && isSamePrincipal(known.principal, principal),
    )
    if (!isKnown)
      this.#consumers = [{ principal, clientHost, clientId }, ...this.#consumers].slice(0, CONSUMERS_MAX)
  }

  /**
   * Starts copying failed records to the dead-letter topic. Does nothing until a consumer is known whose permissions can
   * authorize the write.
   */
  start(): void {
    if (this.#consumers.length === 0) return
    if (this.#isBusy || this.#isClosed || this.#owner.window.ranges.deadLetterCount === 0) return
    this.#isBusy = true
    this.#run().catch(this.#ports.onDefect)
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRetry?.()
  }

  async #run(): Promise<void> {
    const { clock, random } = this.#ports
    const { window, commit } = this.#owner
    const failed = window.ranges.all.filter(
      ({ state }) => state === RecordState.REJECTED || state === RecordState.EXHAUSTED,
    )
    // Commit the failures first, so that a fenced leader does not copy a record that its successor delivers again.
    const isCommitted = (await commit()) === 'NONE'
    const error = isCommitted
      ? ((await this.#writeOutcomes(failed)) ?? (await this.#copyAll(failed)))
      : this.#error
    if (this.#isClosed) return
    this.#report(error)
    this.#failureCount = isCommitted && error === null ? 0 : this.#failureCount + 1
    const pauseMs = this.#failureCount === 0 ? 0 : backoffMs(RETRY_BACKOFF, this.#failureCount, random)
    this.#cancelRetry = clock.after(pauseMs, () => {
      this.#isBusy = false
      this.#owner.stacks.prune()
      this.start()
    })
  }

  /**
   * Writes the outcomes of failed jobs, if the queue stores outcomes.
   *
   * @returns The reason if the write failed, or null.
   */
  async #writeOutcomes(failed: readonly RecordRange[]): Promise<string | null> {
    if (!this.#owner.config().storesOutcomes) return null
    const jobs = failed.flatMap(({ startOffset, endOffset, state, deliveryCount, reason }) =>
      Array.from({ length: endOffset - startOffset }, (_, index): EndedJob => {
        // Only a `RejectError` rejects a job with a reason.
        const userError = state === RecordState.REJECTED ? reason.split(CAUSE_SEPARATOR)[0]! : ''
        const report = {
          state: 'failed',
          error: reason || failureMessage(state),
          ...(userError !== '' && { userError }),
        } as const
        return { offset: startOffset + index, deliveryCount, report }
      }),
    )
    const unreported = jobs.filter(({ offset }) => !this.#reported.has(offset))
    const error = mayWriteOutcomes(this.#ports, this.#owner.groupId, this.#consumers)
      ? await this.#owner.writeOutcomes(unreported)
      : 'NONE'
    if (error !== 'NONE') return `Cannot write the outcomes of failed jobs: ${error}`
    this.#reported = new Set(jobs.map(({ offset }) => offset))
    return null
  }

  /**
   * Copies failed records to the dead-letter topic.
   *
   * @returns Why some records were not copied, or null.
   */
  async #copyAll(failed: readonly RecordRange[]): Promise<string | null> {
    let left = failed
    let countMax = RECORDS_PER_COPY_MAX
    let cause: string | null = null
    while (left.length > 0 && !this.#isClosed) {
      const { deadLetterTopic: topic } = this.#owner.config()
      if (topic === '') {
        // There is no dead-letter topic: the setting was removed, or the records waited only for their outcomes. Drop them
        // without a copy.
        for (const range of left) this.#owner.window.drop(range)
        this.#owner.onChange()
        return null
      }
      const prefix = `Cannot write to dead-letter topic ${topic}: `
      const obstacle = this.#findObstacle(topic)
      if (obstacle !== null) return prefix + obstacle
      const { error, endOffset } = await this.#copy(topic, left, countMax)
      if (error !== 'NONE' && !RECORD_ERRORS.has(error)) return prefix + error
      if (error !== 'NONE' && countMax > 1) {
        countMax = 1
        continue
      }
      if (error !== 'NONE') cause ??= `${prefix}${error} for the record at offset ${endOffset - 1}`
      left = left
        .filter((range) => range.endOffset > endOffset)
        .map((range) => (range.startOffset < endOffset ? { ...range, startOffset: endOffset } : range))
    }
    return cause
  }

  /**
   * Copies one batch of failed records.
   *
   * @returns The result, which applies to the failed records below `endOffset`.
   */
  async #copy(
    topic: string,
    failed: readonly RecordRange[],
    countMax: number,
  ): Promise<{ error: ErrorName; endOffset: number }> {
    const { clock, codecs, image, links, logger } = this.#ports
    const { groupId, partition, window, config, onChange } = this.#owner
    const source = {
      groupId,
      partition,
      codecs,
      copiesRecords: config().copiesDeadLetters,
      nowMs: clock.wallTimeMs(),
      stacks: this.#owner.stacks,
      batchBytesMax: this.#owner.batchBytesMax(topic),
    }
    const built = await buildDeadLetters(source, failed, countMax).catch((error: unknown) =>
      error instanceof RecordError ? ('CORRUPT_MESSAGE' as const) : storageErrorOf(logger, error),
    )
    if (typeof built === 'string') return { error: built, endOffset: failed[0]!.startOffset + 1 }
    const partitionCount = image().topicsByName.get(topic)?.partitions.length ?? 1
    // The added headers must not make a record too large, so accept the batch if the original batch was within the limit.
    const isTooLarge = Math.min(built.batch.length, built.originalBytes) > ownSizeLimitOf(image(), topic)
    const error = isTooLarge
      ? 'MESSAGE_TOO_LARGE'
      : await links.produce(topic, partition.index % partitionCount, built.batch)
    if (error === 'NONE') {
      for (const span of built.spans) window.deadLettered(span)
      this.#copiedCount += built.spans.length
      onChange()
    }
    return { error, endOffset: built.spans.at(-1)!.endOffset }
  }

  #findObstacle(topic: string): string | null {
    const { authorizer, image } = this.#ports
    const mayWrite = this.#consumers.some(
      (consumer) => authorizer.accessOf(consumer, 'ShareAcknowledge')?.check('WRITE', 'TOPIC', topic) ?? true,
    )
    if (!mayWrite) return 'no consumer of the partition has WRITE on it. Grant that permission'
    const { deadLetterSetter: setter } = this.#owner.config()
    const source = this.#owner.partition.topic
    const access =
      setter === null ? null : authorizer.accessOf({ ...setter, clientId: null }, 'ShareAcknowledge')
    if (access?.check('READ', 'TOPIC', source) === false)
      return `the user who set it has no READ on topic ${source}. Grant that permission, or set it again as another user`
    if (!image().topicsByName.has(topic)) return 'it does not exist. Create it'
    if (topic === this.#owner.partition.topic)
      return 'it is the topic that the records came from. Choose another'
    return null
  }

  #report(error: string | null): void {
    if (error === this.#error) return
    const { groupId, partition, onChange } = this.#owner
    const fields = { groupId, topic: partition.topic, partition: partition.index }
    this.#error = error
    if (error === null)
      this.#ports.logger.info('Dead-lettering has resumed', { event: 'share.dead_letter_resumed', ...fields })
    else
      this.#ports.logger.warn('Cannot dead-letter records; keeping them and retrying', {
        event: 'share.dead_letter_failed',
        ...fields,
        reason: error,
      })
    onChange()
  }
}

/** The topic's own `max.message.bytes`. The brokers' default does not apply: the source topic has accepted the record. */
function ownSizeLimitOf(image: ClusterImage, topic: string): number {
  const { name, parse } = topicConfigs.shape.maxMessageBytes
  return parse(configsOf(image, { type: TOPIC_RESOURCE, name: topic }).get(name)?.trim() ?? '') ?? Infinity
}
