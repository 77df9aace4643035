/**
 * Requests about the stored delivery state of share groups: those of partition leaders, and the offset admin APIs.
 *
 * Invariants:
 * - A state has one owner, the leader that opened it last. Opening, resetting or deleting it fences the previous owner.
 * - A leader cannot open a state in an older leader epoch than its owner's.
 * - A write that was overtaken by a later one of the same owner changes nothing.
 *
 * Methods reject with `CoordinatorFailure`, whose error applies to the whole group.
 */
import { ZERO_UUID } from '../../../../bytes/uuid.ts'
import type { TopicImage } from '../../../../metadata/cluster-image.ts'
import type { RequestOf, ResponseInputOf } from '../../../../protocol/apis.ts'
import { errorCode } from '../../../../protocol/errors.ts'
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { GroupContext } from '../group-context.ts'
import { CoordinatorFailure } from '../../../../coordinator/shard-context.ts'
import { RecordState } from '../delivery/record-ranges.ts'
import type { RecordRange } from '../delivery/record-ranges.ts'
import { ShareGroup } from './share-group.ts'
import type { ShareRecord } from './share-group.ts'
import type { ShareGroups } from './share-groups.ts'
import { NO_OFFSET } from './stored-state.ts'
import type { StoredState } from './stored-state.ts'

type OffsetsQuery = RequestOf<'DescribeShareGroupOffsets'>['groups'][number]

export interface TopicStates {
  readonly topicName: string
  /** `ZERO_UUID` if the topic does not exist. */
  readonly topicId: string
  readonly states: readonly StoredState[]
}

export class ShareStates {
  readonly #context: GroupContext
  readonly #groups: ShareGroups

  constructor(context: GroupContext, groups: ShareGroups) {
    this.#context = context
    this.#groups = groups
  }

  async open(request: RequestOf<'OpenShareState'>): Promise<ResponseInputOf<'OpenShareState'>> {
    const { groupId, topicId, partition, ownerId, leaderEpoch } = request
    const group = this.#groups.get(groupId)
    if (!group.topics.has(topicId)) throw stateFailure('GROUP_ID_NOT_FOUND')
    const state = group.stateOf(topicId, partition)
    if (leaderEpoch < state.head.leaderEpoch) throw stateFailure('FENCED_LEADER_EPOCH')
    const { nextOffset, deadLetteredCount } = state.head
    const ranges = [...state.ranges.all]
    const { spans } = state
    await this.#context.write([
      state.update({ ...state.head, ownerId, leaderEpoch, sequence: 0, ranges: [], spans: [] }),
    ])
    return { errorCode: errorCode('NONE'), nextOffset, deadLetteredCount, ranges, spans }
  }

  /** A write without changes appends nothing; it confirms that the sender is still the owner. */
  async write(request: RequestOf<'WriteShareState'>): Promise<void> {
    const { groupId, topicId, partition, ...update } = request
    const state = this.#groups.find(groupId)?.stateOf(topicId, partition)
    if (state?.head.ownerId !== update.ownerId) throw stateFailure('FENCED_STATE_EPOCH')
    if (update.ownerId === ZERO_UUID || !update.ranges.every(isWellFormed))
      throw stateFailure('INVALID_REQUEST')
    const { head } = state
    const isChange =
      update.ranges.length + update.spans.length > 0 ||
      update.nextOffset !== head.nextOffset ||
      update.deadLetterError !== head.deadLetterError
    const isNew = isChange && update.sequence > head.sequence
    await this.#context.write(isNew ? [state.update({ ...update, leaderEpoch: head.leaderEpoch })] : [])
  }

  /** As in Kafka, an unknown group, topic or partition has no start offset and is no error. */
  async describe({ groupId, topics }: OffsetsQuery): Promise<TopicStates[]> {
    await this.#context.read()
    const { topicsById, topicsByName } = this.#context.image()
    const group = this.#groups.find(groupId) ?? new ShareGroup(groupId)
    const requested =
      topics ??
      [...group.topics.keys()].flatMap((topicId) => {
        const topicName = topicsById.get(topicId)?.name
        return topicName === undefined ? [] : [{ topicName, partitions: group.partitionsOf(topicId) }]
      })
    return requested.map(({ topicName, partitions }) => {
      const topicId = topicsByName.get(topicName)?.id ?? ZERO_UUID
      return { topicName, topicId, states: partitions.map((partition) => group.stateOf(topicId, partition)) }
    })
  }

  /** Creates the group if it does not exist. */
  async alter(
    request: RequestOf<'AlterShareGroupOffsets'>,
  ): Promise<ResponseInputOf<'AlterShareGroupOffsets'>> {
    const group = checkEmpty(this.#groups.getOrBlank(request.groupId))
    const { topicsByName } = this.#context.image()
    const resets: ShareRecord[] = []
    const topics: TopicImage[] = []
    const responses = request.topics.map(({ topicName, partitions }) => {
      const topic = topicsByName.get(topicName)
      if (topic !== undefined) topics.push(topic)
      const results = partitions.map(({ partitionIndex, startOffset }) => {
        let error: ErrorName = 'NONE'
        if (topic?.partitions[partitionIndex] === undefined) error = 'UNKNOWN_TOPIC_OR_PARTITION'
        else if (!Number.isSafeInteger(startOffset) || startOffset < NO_OFFSET) error = 'INVALID_REQUEST'
        else resets.push(group.stateOf(topic.id, partitionIndex).reset(startOffset))
        return { partitionIndex, errorCode: errorCode(error) }
      })
      return { topicName, topicId: topic?.id ?? ZERO_UUID, partitions: results }
    })
    await this.#context.write([group.addTopicsRecord(topics), ...resets])
    return { errorCode: errorCode('NONE'), responses }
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

function isWellFormed({ startOffset, endOffset, state }: RecordRange): boolean {
  const isKnownState = state >= RecordState.AVAILABLE && state <= RecordState.FINISHED
  return isKnownState && startOffset >= 0 && startOffset < endOffset && Number.isSafeInteger(endOffset)
}
