/**
 * Requests about the stored delivery state of share groups: those of partition leaders, and the offset admin APIs.
 *
 * Invariants:
 * - A state has one owner, the leader that opened it last. Opening, resetting or deleting it fences the previous owner.
 * - A leader cannot open a state in an older leader epoch than its owner's.
 * - An owner gets no state for offsets that the log has reused since that state was stored.
 * - A write that was overtaken by a later one of the same owner changes nothing.
 *
 * Methods reject with `CoordinatorFailure`, whose error applies to the whole group.
 */
import { PACKED_RUN_MAX } from '../../../../queue-model/packed-retries.ts'
import { assert } from '../../../../base/assert.ts'
import { isSameBytes } from '../../../../bytes/is-same-bytes.ts'
import { ZERO_UUID } from '../../../../bytes/uuid.ts'
import type { TopicImage } from '../../../../metadata/cluster-image.ts'
import { findDeliveryProblem } from '../../../../protocol/messages/queue-delivery.ts'
import type { RequestOf, ResponseInputOf } from '../../../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../../../protocol/errors.ts'
import type { GroupContext } from '../group-context.ts'
import { CoordinatorFailure } from '../../../../coordinator/shard-context.ts'
import { RecordState, type RecordRange } from '../../../../queue-model/record-ranges.ts'
import { ShareGroup, type ShareRecord } from './share-group.ts'
import type { ShareGroups } from './share-groups.ts'
import { NO_EPOCH, NO_OFFSET, type StoredState } from './stored-state.ts'
import type { EndedQueues } from './ended-queues.ts'
import { isHeldBy } from './held-topics.ts'
import { largerCounts } from '../../../../queue-model/stored-types.ts'

type OffsetsQuery = RequestOf<'DescribeShareGroupOffsets'>['groups'][number]
type AlterResult = ResponseInputOf<'AlterShareGroupOffsets'>['responses'][number]['partitions'][number]

export interface TopicStates {
  readonly topicName: string
  /** `ZERO_UUID` if the topic does not exist. */
  readonly topicId: string
  readonly states: readonly StoredState[]
}

export class ShareStates {
  readonly #context: GroupContext
  readonly #groups: ShareGroups

  readonly #ends: EndedQueues

  constructor(context: GroupContext, groups: ShareGroups, ends: EndedQueues) {
    this.#ends = ends
    this.#context = context
    this.#groups = groups
  }

  async open(request: RequestOf<'OpenShareState'>): Promise<ResponseInputOf<'OpenShareState'>> {
    const { groupId, topicId, partition, ownerId, leaderEpoch } = request
    const group = this.#groups.get(groupId)
    if (!group.topics.has(topicId)) throw stateFailure('GROUP_ID_NOT_FOUND')
    // An admin request can open a newly added partition before any heartbeat has registered it. The partition must still start at
    // offset 0, not at its end.
    const isAdded = partition >= group.topics.get(topicId)!.partitionCount
    const topic = isAdded ? this.#context.image().topicsById.get(topicId) : undefined
    const stored = (topic && group.statesIn(topic)[partition]) ?? group.stateOf(topicId, partition)
    const state = stored.truncated(validEndOf(stored, request))
    if (leaderEpoch < state.head.leaderEpoch) throw stateFailure('FENCED_LEADER_EPOCH')
    const { nextOffset, deadLetteredCount, deadLetterError, counts, cancellations } = state.head
    const { ranges, marks } = state.ranges.toStored()
    const { spans } = state
    const retries = state.ranges.retries.pack()
    await this.#store(
      state.update({
        ...state.head,
        ownerId,
        leaderEpoch,
        resetEpoch: NO_EPOCH,
        sequence: 0,
        ranges: [],
        spans: [],
      }),
    )
    return {
      errorCode: errorCode('NONE'),
      nextOffset,
      deadLetteredCount,
      deadLetterError,
      counts,
      ranges,
      spans,
      marks,
      retries,
      cancellations,
    }
  }

  /**
   * Handles WriteShareState. A write without changes appends nothing. It only confirms that the sending partition leader still
   * owns the state.
   */
  async write(request: Omit<RequestOf<'WriteShareState'>, 'attempts'>): Promise<void> {
    const { groupId, topicId, partition, reachedLimit, ...update } = request
    const state = this.#groups.find(groupId)?.stateOf(topicId, partition)
    if (state?.head.ownerId !== update.ownerId) throw stateFailure('FENCED_STATE_EPOCH')
    if (update.ownerId === ZERO_UUID || !update.ranges.every(isWellFormed))
      throw stateFailure('INVALID_REQUEST')
    const { head } = state
    if (update.sequence > head.sequence) state.noteLimit(reachedLimit)
    const isChange =
      update.ranges.length + update.spans.length + update.cancellations.replacements.length > 0 ||
      update.nextOffset !== head.nextOffset ||
      update.keyOrder.blockedCount !== head.keyOrder.blockedCount ||
      !isSameBytes(update.cancellations.unreported, head.cancellations.unreported) ||
      update.deadLetterError !== head.deadLetterError
    const isNew = isChange && update.sequence > head.sequence
    await this.#store(
      isNew ? state.update({ ...head, ...update, counts: largerCounts(head.counts, update.counts) }) : [],
    )
  }

  /** Returns a group's stored states. As in Kafka, an unknown group, topic or partition has no start offset and is not an error. */
  async describe({ groupId, topics, includeDelivery }: OffsetsQuery): Promise<TopicStates[]> {
    await this.#context.read()
    const { topicsById, topicsByName } = this.#context.image()
    const group = this.#groups.find(groupId) ?? new ShareGroup(groupId)
    if (includeDelivery && topics === null)
      return group
        .subscribedTopics({ topicsById, topicsByName })
        .map((topic) => ({ topicName: topic.name, topicId: topic.id, states: group.statesIn(topic) }))
    if (topics === null)
      return [...group.topics.keys()].flatMap((topicId) => {
        const topic = topicsById.get(topicId)
        if (topic === undefined) return []
        // List all partitions of a topic that retains jobs for the queue. Kafka shows an added partition only after a heartbeat,
        // which would hide those jobs.
        const states = isHeldBy(this.#context.image(), topic.name, groupId)
          ? group.statesIn(topic)
          : group.partitionsOf(topicId).map((partition) => group.stateOf(topicId, partition))
        return { topicName: topic.name, topicId, states }
      })
    return topics.map(({ topicName, partitions }) => {
      const topicId = topicsByName.get(topicName)?.id ?? ZERO_UUID
      return { topicName, topicId, states: partitions.map((partition) => group.stateOf(topicId, partition)) }
    })
  }

  /** The partitions of a topic in which the group has no position. */
  findUnstarted(groupId: string, topic: TopicImage): number[] {
    const group = this.#groups.find(groupId) ?? new ShareGroup(groupId)
    return group
      .statesIn(topic)
      .flatMap(({ head, key }) => (head.nextOffset === NO_OFFSET ? key.partition : []))
  }

  /**
   * Creates a queue's group, or adds topics to it. A partition that still has no position gets the given one, or the end of a deleted queue
   * of the same name if that is later.
   */
  async start(
    groupId: string,
    topics: readonly TopicImage[],
    positions: readonly { readonly topic: string; readonly partition: number; readonly offset: number }[],
  ): Promise<void> {
    const group = this.#groups.getOrBlank(groupId)
    const byName = new Map(topics.map((topic) => [topic.name, topic]))
    const states = positions.flatMap(({ topic: name, partition, offset }) => {
      const topic = byName.get(name)!
      const state = group.stateOf(topic.id, partition)
      if (state.head.nextOffset !== NO_OFFSET) return []
      const end = this.#ends.find(groupId, topic.id, partition)
      if (end !== null && end.offset >= offset) return state.reset(end.offset, end.leaderEpoch)
      return state.reset(offset, topic.partitions[partition]!.leaderEpoch)
    })
    const used = this.#ends.removalsOf(
      (key) => key.groupId === groupId && topics.some(({ id }) => id === key.topicId),
    )
    const isKnown = !group.isBlank && topics.every(({ id }) => group.topics.has(id))
    await this.#context.write([...(isKnown ? [] : [group.addTopicsRecord(topics)]), ...states, ...used])
  }

  /** Handles AlterShareGroupOffsets, and creates the group if it does not exist. */
  async alter(
    request: RequestOf<'AlterShareGroupOffsets'>,
  ): Promise<ResponseInputOf<'AlterShareGroupOffsets'>> {
    const group = this.#groups.getOrBlank(request.groupId)
    const { topicsByName } = this.#context.image()
    // A partition's first delivery state may be set while the group has members, because workers may be waiting for a topic that
    // is being restored.
    const usedIds = new Set(Array.from(group.states(), ({ key }) => `${key.topicId} ${key.partition}`))
    const isFirstState = request.topics.flatMap(({ topicName, partitions }) =>
      partitions.map(
        ({ partitionIndex, delivery }) =>
          delivery.nextOffset !== NO_OFFSET &&
          !usedIds.has(`${topicsByName.get(topicName)?.id} ${partitionIndex}`),
      ),
    )
    if (isFirstState.length === 0 || isFirstState.includes(false)) checkEmpty(group)
    let storesDelivery = false
    const resets: ShareRecord[][] = []
    const topics: TopicImage[] = []
    const responses = request.topics.map(({ topicName, partitions }) => {
      const topic = topicsByName.get(topicName)
      if (topic !== undefined) topics.push(topic)
      const results = partitions.map(({ partitionIndex, startOffset, delivery }) => {
        const result = (error: ErrorName, errorMessage: string | null = null): AlterResult => ({
          partitionIndex,
          errorCode: errorCode(error),
          errorMessage,
        })
        const leaderEpoch = topic?.partitions[partitionIndex]?.leaderEpoch
        if (topic === undefined || leaderEpoch === undefined) return result('UNKNOWN_TOPIC_OR_PARTITION')
        if (!Number.isSafeInteger(startOffset) || startOffset < NO_OFFSET) return result('INVALID_REQUEST')
        const state = group.stateOf(topic.id, partitionIndex)
        if (request.keepsPositions && state.head.nextOffset !== NO_OFFSET) return result('NONE')
        const hasDelivery = delivery.nextOffset !== NO_OFFSET
        if (delivery.marks.length > 0)
          return result('INVALID_REQUEST', 'Cannot store the delivery state: its marks are packed')
        const problem = hasDelivery ? findDeliveryProblem(delivery) : null
        if (problem !== null) return result('INVALID_REQUEST', `Cannot store the delivery state: ${problem}`)
        resets.push(
          hasDelivery ? state.replace(delivery, leaderEpoch) : state.reset(startOffset, leaderEpoch),
        )
        storesDelivery ||= hasDelivery
        return result('NONE')
      })
      return { topicName, topicId: topic?.id ?? ZERO_UUID, partitions: results }
    })
    await this.#store([group.addTopicsRecord(topics), ...resets.flat()])
    return { errorCode: errorCode('NONE'), responses, storesDelivery }
  }

  async delete(
    request: RequestOf<'DeleteShareGroupOffsets'>,
  ): Promise<ResponseInputOf<'DeleteShareGroupOffsets'>> {
    const group = checkEmpty(this.#groups.get(request.groupId))
    const { topicsByName } = this.#context.image()
    const topicIds = new Set<string>()
    const responses = request.topics.map(({ topicName }) => {
      const topicId = topicsByName.get(topicName)?.id ?? ZERO_UUID
      if (group.topics.has(topicId)) {
        topicIds.add(topicId)
        return { topicName, topicId, errorCode: errorCode('NONE') }
      }
      const errorMessage = 'Cannot delete the offsets: the group has none for this topic'
      return {
        topicName,
        topicId: ZERO_UUID,
        errorCode: errorCode('UNKNOWN_TOPIC_OR_PARTITION'),
        errorMessage,
      }
    })
    await this.#groups.writeEach(
      group.removeTopicsWrites(topicIds, new Set(request.topics.map(({ topicName }) => topicName))),
    )
    return { errorCode: errorCode('NONE'), responses }
  }

  /** Writes each new part of packed retries alone, and then the other records atomically. All writes start in this turn. */
  async #store(records: readonly ShareRecord[]): Promise<void> {
    if (records.length <= 1) return this.#context.write(records)
    const writes: Promise<void>[] = []
    const others: ShareRecord[] = []
    for (const record of records) {
      if (record.kind !== 'ShareRetries' || record.value === null) {
        others.push(record)
        continue
      }
      writes.push(this.#context.write([record]))
      const { groupId, topicId, partition, part } = record.key
      if (this.#groups.find(groupId)?.stateOf(topicId, partition).hasPart(part, record.value.bytes) === true)
        continue
      // The write was rejected. The snapshot is smaller and might be accepted, so do not attempt it.
      await Promise.all(writes)
      assert(false, 'A write that was not replayed must be rejected')
    }
    await Promise.all([...writes, this.#context.write(others)])
  }
}

/**
 * Returns the offset up to which a stored delivery state still matches the partition's log. That is where the first leader epoch
 * after the state's own epoch begins. Records from there on were written after the state was stored, so the state does not
 * describe them, even if it covers their offsets.
 */
function validEndOf(state: StoredState, { epochs, lossEpoch }: RequestOf<'OpenShareState'>): number {
  // Do not truncate a state that an offset reset created (it has no owner), unless the log has lost data since. Such a state can
  // validly point into a later leader epoch: the coordinator's metadata may have been stale, or an operator may have chosen an
  // offset beyond the log end.
  if (state.head.ownerId === ZERO_UUID && !state.predatesLoss(lossEpoch)) return Infinity
  return epochs.find(({ epoch }) => epoch > state.logEpoch)?.startOffset ?? Infinity
}

function checkEmpty(group: ShareGroup): ShareGroup {
  if (group.members.size === 0) return group
  throw new CoordinatorFailure(
    'NON_EMPTY_GROUP',
    'Cannot change the offsets: the group has members. Stop them first',
  )
}

function stateFailure(error: ErrorName): CoordinatorFailure {
  return new CoordinatorFailure(error, `Cannot use the state of the share partition: ${error}`)
}

function isWellFormed(range: RecordRange): boolean {
  const { startOffset, endOffset, state, dueMs, deliveryCount, isMoved } = range
  const isRetry =
    endOffset <= startOffset + PACKED_RUN_MAX && deliveryCount >= (isMoved ? 0 : 1) && dueMs >= 0
  const isKnownState =
    (state >= RecordState.AVAILABLE && state <= RecordState.FINISHED) ||
    state === RecordState.CANCELLED ||
    (state === RecordState.PACKED && isRetry)
  return isKnownState && startOffset >= 0 && startOffset < endOffset && Number.isSafeInteger(endOffset)
}
