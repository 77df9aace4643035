/**
 * Commits and fetches a group's offsets on behalf of one member.
 *
 * Invariants (the IDs refer to docs/development/faults.md):
 * - Commits are sent one at a time, in call order. Each is retried until it succeeds, fails permanently or times out,
 *   and only then does the next one start. So a retry of an older commit never overwrites a newer offset (CG-8).
 * - A commit without a response may still arrive after newer ones. `undoDelayed` repairs that.
 * - Every commit carries the member epoch, so a member that was removed from the group cannot commit (G3). Offsets that
 *   it read before the removal are not committed after it has rejoined either.
 * - A partition that is revoked while its commit is waiting is left out of the commit, because its next owner may have
 *   committed a higher offset (CG-8).
 * - Topics are identified by the IDs with which they were assigned. An offset of a deleted topic thus never applies to
 *   a recreated topic of the same name (CG-9).
 */
import { onAbort } from '../../../base/on-abort.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import type { Cancel } from '../../../env/index.ts'
import { errorByCode, errorCode as codeOf } from '../../../protocol/errors.ts'
import { abortable, settledBy } from '../../abortable-waits.ts'
import { brokerError, ClientError, type ErrorLocation } from '../../client-error.ts'
import type { TopicPartition } from '../../cluster/topic-info.ts'
import { isRetriable, type GroupCoordinator } from '../../cluster/group-coordinator.ts'
import type { ReadyLink } from '../../cluster/broker-link.ts'
import { UnansweredCommits, type SentOffset } from './unanswered-commits.ts'
import { nameOf } from '../../cluster/leader-calls.ts'
import type { Membership } from '../membership/membership.ts'
import { isUncommitted, OBSOLETE } from './processed-offset.ts'
import type { CommitRequest, TopicPartitionState } from './progress.ts'
import type { OffsetToCommit } from '../../cluster/commit-types.ts'

/** An assigned partition, with the ID that its topic had at the time of the assignment. */
export interface OwnedPartition extends TopicPartition {
  readonly topicId: string
}

/**
 * An offset to commit. `owned` is the partition's state for the assignment in which the offset was read. Once that
 * assignment has ended, the offset cannot be committed, even if the member is assigned the partition again.
 */
export interface OwnedOffset extends OffsetToCommit {
  readonly owned: TopicPartitionState
  /** The text for the finished records above `offset` (finished-records.ts). */
  readonly finished?: string
  readonly request?: CommitRequest
}

/** A group's committed offset in a partition; null if there is none. */
export interface CommittedOffset extends TopicPartition {
  readonly offset: number | null
  readonly metadata: string | null
}

/** Options of `commit` and `committed`. */
export interface OffsetOptions {
  readonly signal?: AbortSignal | undefined
  /** The timeout in ms. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined
}

interface Limits {
  /** When retries end, on the monotonic clock. */
  readonly deadlineMs: number
  readonly signal?: AbortSignal | undefined
}

const UNKNOWN_TOPIC_ID = codeOf('UNKNOWN_TOPIC_ID')
const UNKNOWN_TOPIC = codeOf('UNKNOWN_TOPIC_OR_PARTITION')
const NOT_A_MEMBER: ReadonlySet<string> = new Set([
  'UNKNOWN_MEMBER_ID',
  'FENCED_INSTANCE_ID',
  'ILLEGAL_GENERATION',
  'GROUP_ID_NOT_FOUND',
])
/**
 * The errors with which a classic group rejects commits during a rebalance. They are retried, because the member will
 * probably belong to the next generation.
 */
const NEXT_GENERATION: ReadonlySet<string> = new Set(['REBALANCE_IN_PROGRESS', 'ILLEGAL_GENERATION'])
/** The first version of OffsetFetch that takes a list of groups instead of a single group. */
const GROUPS_SINCE_VERSION = 8
/** The first version of OffsetFetch that can wait for open transactions. */
const STABLE_SINCE_VERSION = 7
/** The maximum number of commits that may be queued behind each other. */
const COMMITS_WAITING_MAX = 1000
/** The timeout of `undoDelayed` and `complete`, in ms. It is short because the application's commits wait behind those calls. */
const UNDO_TIMEOUT_MS = 5_000

/** A task in the queue of commits. It commits offsets by calling `send`, at most once. */
type CommitTask = (send: (offsets: readonly SentOffset[]) => Promise<void>, limits: Limits) => Promise<void>

export class GroupOffsets {
  /** Whether the last coordinator can store lists of finished records. Those came with AlterQueue, and Kafka has neither. */
  mayStoreLists = false
  readonly #coordinator: GroupCoordinator
  readonly #membership: Membership
  readonly #instanceId: string | null
  readonly #commits = new SerialQueue(COMMITS_WAITING_MAX)
  readonly #unanswered: UnansweredCommits
  /** An abort controller for each pending commit. All are aborted if a shutdown exceeds `closeTimeoutMs`. */
  readonly #pending = new Set<AbortController>()
  /** The number of `whileStopping` calls in progress. */
  #stoppingCount = 0
  #cancelCloseTimer: Cancel | null = null
  /**
   * The end of a period in which a shutdown waits only `closeTimer.graceMs` for commits, on the monotonic clock. The
   * period starts when a shutdown's commit times out. It lasts for `requestTimeoutMs`, or until a commit succeeds.
   *
   * Without it, the final commit of `run` and then `close` would each wait `closeTimeoutMs` for an unresponsive
   * coordinator.
   */
  #shortCloseUntilMs = -Infinity

  constructor(coordinator: GroupCoordinator, membership: Membership, instanceId: string | null) {
    this.#coordinator = coordinator
    this.#membership = membership
    this.#instanceId = instanceId
    this.#unanswered = new UnansweredCommits(coordinator.cluster.ports.clock)
  }

  /**
   * Commits offsets, after all earlier commits have ended, and stores them in their partitions' `committed`.
   *
   * @param isSent - Selects the offsets to send. It is called when the earlier commits have ended.
   * @throws {ClientError} `CLIENT_NOT_A_MEMBER` if the member was removed from the group; `CLIENT_TIMED_OUT` if the
   *   outcome is unknown; `UNKNOWN_TOPIC_ID` if some topics were deleted, in which case the other offsets are
   *   committed; or another Kafka error, such as `OFFSET_METADATA_TOO_LARGE`.
   */
  commit(
    offsets: readonly OwnedOffset[],
    options: OffsetOptions = {},
    isSent: (one: OwnedOffset) => boolean = () => true,
  ): Promise<void> {
    const requested = offsets.map((one) => ({ ...one, rewindCount: one.owned.rewindCount }))
    return this.#run((send) => send(requested.filter((_, index) => isSent(offsets[index]!))), options)
  }

  /** Completes the application's commits, except where a transaction has committed another offset since. @throws {ClientError} As `commit`. */
  async complete(offsets: readonly OwnedOffset[]): Promise<void> {
    const requested = offsets
      .filter(isUncommitted)
      .map((one) => ({ ...one, rewindCount: one.owned.rewindCount }))
    if (requested.length === 0) return
    const task: CommitTask = async (send, { signal }) => {
      const stored = await this.committed(
        requested.map(({ owned }) => owned),
        { signal, timeoutMs: UNDO_TIMEOUT_MS },
      )
      const current = new Map(stored.map((one) => [nameOf(one), one.offset]))
      for (const { owned, request, offset } of requested) {
        const found = current.get(nameOf(owned)) ?? -1
        const committed = owned.committed ?? -1
        // An unconfirmed commit is an earlier attempt to complete this request, so its offset is at most the present one.
        const lastOwnOffset = owned.hasUnconfirmedCommit ? offset : committed
        if (owned.request === request && (found < committed || found > lastOwnOffset)) owned.request = null
      }
      await send(requested.filter(({ owned, request }) => owned.request === request))
    }
    await this.#run(task, { timeoutMs: UNDO_TIMEOUT_MS })
  }

  /**
   * Commits the newest offset again in each of these partitions where an older commit has arrived late and overwritten it. It sends no
   * request unless a commit has gone unanswered.
   *
   * @throws {ClientError} As `commit`.
   */
  async undoDelayed(partitions: readonly TopicPartitionState[]): Promise<void> {
    const atRisk = partitions.filter((owned) => this.#unanswered.isAtRisk(owned))
    if (atRisk.length === 0) return
    const task: CommitTask = async (send, { signal }) => {
      const stored = await this.committed(
        atRisk,
        { signal, timeoutMs: UNDO_TIMEOUT_MS },
        { waitsForTransactions: false },
      )
      const offsets = new Map(stored.map((one) => [nameOf(one), one.offset]))
      await send(
        atRisk.flatMap((one) => this.#unanswered.findRepair(one, offsets.get(nameOf(one)) ?? -1) ?? []),
      )
    }
    await this.#run(task, { timeoutMs: UNDO_TIMEOUT_MS })
  }

  async #run(task: CommitTask, options: OffsetOptions): Promise<void> {
    const pending = new AbortController()
    const { signal } = options
    if (signal?.aborted === true) pending.abort(signal.reason)
    const forget = onAbort(signal, () => pending.abort(signal?.reason))
    this.#pending.add(pending)
    this.#updateCloseTimer()
    try {
      await this.#enqueue(task, { ...options, signal: pending.signal })
    } catch (error) {
      throw pending.signal.aborted && signal?.aborted !== true ? pending.signal.reason : error
    } finally {
      forget()
      this.#pending.delete(pending)
      this.#updateCloseTimer()
    }
  }

  /**
   * Runs one step of a shutdown, such as the final commit or revocation. During the step, pending commits fail with
   * `CLIENT_TIMED_OUT` once the client's `closeTimeoutMs` has expired.
   */
  async whileStopping(step: () => Promise<void>): Promise<void> {
    this.#stoppingCount++
    this.#updateCloseTimer()
    try {
      await step()
    } finally {
      this.#stoppingCount--
      this.#updateCloseTimer()
    }
  }

  #updateCloseTimer(): void {
    if (this.#stoppingCount === 0 || this.#pending.size === 0) {
      this.#cancelCloseTimer?.()
      this.#cancelCloseTimer = null
      return
    }
    const { closeTimer, ports, config } = this.#coordinator.cluster
    const onExpired = (): void => {
      this.#cancelCloseTimer = null
      this.#shortCloseUntilMs = ports.clock.monotonicMs() + config.requestTimeoutMs
      const message = `Cannot commit offsets of group '${this.#groupId}': the coordinator did not confirm them within closeTimeoutMs`
      const error = new ClientError('CLIENT_TIMED_OUT', message, { retriable: true })
      for (const pending of this.#pending) pending.abort(error)
      this.#pending.clear()
    }
    const limitMs = ports.clock.monotonicMs() < this.#shortCloseUntilMs ? closeTimer.graceMs : Infinity
    this.#cancelCloseTimer ??= closeTimer.start(onExpired, limitMs)
  }

  async #enqueue(task: CommitTask, options: OffsetOptions): Promise<void> {
    const { incarnation } = this.#membership
    if (this.#commits.depth >= COMMITS_WAITING_MAX) {
      const message = `Cannot commit: ${COMMITS_WAITING_MAX} commits are already pending; await them`
      throw new ClientError('CLIENT_BAD_ARGUMENT', message, { retriable: true })
    }
    const attempted = `Cannot commit offsets of group '${this.#groupId}'`
    const limits = this.#limits(options)
    const queued = { hasStarted: false }
    const committing = this.#commits.run(() => {
      queued.hasStarted = true
      return task((offsets) => this.#commit(attempted, offsets, incarnation, limits), limits)
    })
    // Apply this commit's timeout while the commit is still queued, too. An earlier commit with a longer timeout could
    // otherwise delay it past its deadline.
    const { clock } = this.#coordinator.cluster.ports
    await settledBy(clock, limits.deadlineMs, abortable(committing, attempted, limits.signal))
    if (queued.hasStarted) return committing
    const message = `${attempted}: earlier commits are still pending`
    throw new ClientError('CLIENT_TIMED_OUT', message, { retriable: true })
  }

  get hasPendingCommit(): boolean {
    return this.#commits.depth > 0
  }

  /** Resolves when all commits requested so far have succeeded or failed. */
  settled(): Promise<void> {
    return this.#commits.depth === 0 ? Promise.resolve() : this.#commits.idle()
  }

  /**
   * Fetches the group's committed offsets, with their metadata exactly as it is stored.
   *
   * By default it waits for offsets that are pending in open transactions. Without `keepsFinished`, the coordinator removes the
   * lists of finished records. That is always safe, so it needs no membership.
   *
   * @throws {ClientError} As `commit`.
   */
  async committed(
    partitions: readonly OwnedPartition[],
    options: OffsetOptions = {},
    { waitsForTransactions = true, keepsFinished = true } = {},
  ): Promise<CommittedOffset[]> {
    if (partitions.length === 0) return []
    const attempted = `Cannot fetch the committed offsets of group '${this.#groupId}'`
    const limits = this.#limits(options)
    return this.#coordinator.withRetries(attempted, limits, async (timeoutMs) => {
      const { memberId, epoch, isClassic } = this.#membership
      const topics = byTopic(
        partitions,
        ({ topicId }) => topicId,
        ({ partition }) => partition,
      )
      const request = {
        groupId: this.#groupId,
        topics: topics.map(({ name, topicId, items }) => ({ name, topicId, partitionIndexes: items })),
      }
      const member = epoch > 0 && !isClassic && keepsFinished ? { memberId, memberEpoch: epoch } : {}
      let version = GROUPS_SINCE_VERSION
      const response = await this.#coordinator.request(
        'OffsetFetch',
        (ready) => {
          version = ready.version('OffsetFetch')
          this.mayStoreLists = ready.serves('AlterQueue')
          return {
            ...(version >= GROUPS_SINCE_VERSION ? { groups: [{ ...request, ...member }] } : request),
            ...(waitsForTransactions && version >= STABLE_SINCE_VERSION ? { requireStable: true } : {}),
            keepsFinished,
          }
        },
        { timeoutMs, signal: options.signal },
      )
      const group =
        version >= GROUPS_SINCE_VERSION
          ? response.groups[0]
          : { ...response, topics: response.topics.map((topic) => ({ ...topic, topicId: '' })) }
      if (group === undefined)
        throw new ClientError('CLIENT_PROTOCOL_VIOLATED', `${attempted}: the response has no group`)
      if (!(await this.#checkErrorCode(attempted, group.errorCode, limits))) return null
      const found: CommittedOffset[] = []
      for (const { name, topicId, partitions: results } of group.topics) {
        const topic = topics.find((one) => (name === '' ? one.topicId === topicId : one.name === name))
        for (const { partitionIndex, committedOffset, metadata, errorCode } of results) {
          const location = topic && { topic: topic.name, partition: partitionIndex }
          if (!(await this.#checkErrorCode(attempted, errorCode, limits, location))) return null
          const isNone = committedOffset < 0
          if (topic !== undefined) found.push({ topic: topic.name, partition: partitionIndex, offset: isNone ? null : committedOffset, metadata: isNone ? null : metadata }) // prettier-ignore
        }
      }
      return found
    })
  }

  get #groupId(): string {
    return this.#coordinator.groupId
  }

  async #commit(
    attempted: string,
    offsets: readonly SentOffset[],
    incarnation: number,
    limits: Limits,
  ): Promise<void> {
    if (offsets.length === 0) return
    const outcome = await this.#coordinator.withRetries(attempted, limits, async (timeoutMs) => {
      const { epoch, memberId } = this.#membership
      const present = offsets.filter(({ owned }) => !owned.isUnassigned)
      const isMember = epoch > 0 && incarnation === this.#membership.incarnation
      if (!isMember || present.length === 0) throw notAMember(attempted)
      const topics = byTopic(
        present,
        ({ owned }) => owned.topicId,
        ({ partition, offset, metadata, owned, finished = '' }) => ({
          partitionIndex: partition,
          committedOffset: offset,
          committedMetadata: metadata ?? owned.defaultMetadata,
          finishedRecords: typeof metadata === 'string' ? '' : finished,
        }),
      )
      const body = {
        groupId: this.#groupId,
        generationIdOrMemberEpoch: epoch,
        memberId,
        groupInstanceId: this.#instanceId,
        topics: topics.map(({ name, topicId, items }) => ({ name, topicId, partitions: items })),
      }
      let sent: readonly SentOffset[] = []
      const bodyFor = (ready: ReadyLink): typeof body => {
        this.mayStoreLists = ready.serves('AlterQueue')
        sent = present
        for (const { owned } of sent) owned.hasUnconfirmedCommit = true
        return body
      }
      const response = await this.#coordinator
        .request('OffsetCommit', bodyFor, { timeoutMs, signal: limits.signal })
        .catch((error: unknown) => {
          // Remember that the commit may still arrive, unless the request could not be encoded and so was never sent.
          if (!(error instanceof ClientError && error.code === 'CLIENT_BAD_ARGUMENT'))
            this.#unanswered.noteUnanswered(sent)
          throw error
        })
      let hasDeletedTopic = false
      for (const { name, topicId, partitions } of response.topics) {
        for (const { errorCode, partitionIndex } of partitions) {
          if (errorCode === 0) continue
          const failed = present.find(
            ({ topic, partition, owned }) =>
              partition === partitionIndex && (name === '' ? owned.topicId === topicId : topic === name),
          )
          // Do not retry UNKNOWN_TOPIC_ID. The coordinator knew this topic ID when it assigned the partition, so the
          // error means that the topic was deleted. A topic ID is never reused.
          // A broker that commits by topic name reports UNKNOWN_TOPIC_OR_PARTITION instead.
          const isDeleted =
            errorCode === UNKNOWN_TOPIC &&
            failed !== undefined &&
            this.#coordinator.cluster.seemsDeleted(failed.topic, failed.owned.topicId)
          if (errorCode === UNKNOWN_TOPIC_ID || isDeleted) hasDeletedTopic = true
          else if (!(await this.#checkErrorCode(attempted, errorCode, limits, failed))) return null
        }
      }
      return hasDeletedTopic ? 'but for topics that are no more' : 'all'
    })
    this.#shortCloseUntilMs = -Infinity
    for (const one of offsets) this.#unanswered.noteCommitted(one)
    if (outcome !== 'all') throw brokerError(attempted, UNKNOWN_TOPIC_ID)
    for (const { owned, offset, finished = '', request, rewindCount } of offsets) {
      owned.committed = offset
      owned.committedFinished = finished === '' || rewindCount === owned.rewindCount ? finished : OBSOLETE
      if (request !== undefined)
        Object.assign(request, { isAccepted: true, offset: Math.max(request.offset, offset) })
      owned.hasUnconfirmedCommit = false
    }
  }

  /**
   * Checks an error code in a coordinator's response. Returns true for success, and false if the request should be
   * retried.
   *
   * @throws {ClientError} If a retry cannot fix the error.
   */
  async #checkErrorCode(
    attempted: string,
    code: number,
    limits: Limits,
    location?: ErrorLocation,
  ): Promise<boolean> {
    if (code === 0) return true
    const { name } = errorByCode(code)
    if (this.#coordinator.handleTransientError(code)) return false
    if (name === 'STALE_MEMBER_EPOCH' || (this.#membership.isClassic && NEXT_GENERATION.has(name))) {
      // The member epoch is outdated. Wait for a heartbeat, which returns the new epoch, and then retry.
      const heartbeat = abortable(this.#membership.awaitHeartbeat(), attempted, limits.signal)
      await settledBy(this.#coordinator.cluster.ports.clock, limits.deadlineMs, heartbeat)
      return false
    }
    if (NOT_A_MEMBER.has(name)) {
      throw notAMember(attempted, brokerError(attempted, code))
    }
    if (isRetriable(code)) return false
    throw brokerError(attempted, code, null, location)
  }

  #limits({ timeoutMs, signal }: OffsetOptions): Limits {
    const { ports, config } = this.#coordinator.cluster
    return { deadlineMs: ports.clock.monotonicMs() + (timeoutMs ?? config.requestTimeoutMs), signal }
  }
}

interface TopicItems<U> {
  readonly name: string
  readonly topicId: string
  readonly items: U[]
}

function byTopic<T extends TopicPartition, U>(
  items: readonly T[],
  idOf: (item: T) => string,
  map: (item: T) => U,
): TopicItems<U>[] {
  const topics = new Map<string, TopicItems<U>>()
  for (const item of items) {
    const { topic: name } = item
    const topicId = idOf(item)
    // The key includes the name, because brokers without topic IDs report the same ID for all topics.
    const key = `${topicId} ${name}`
    const known = topics.get(key)
    if (known === undefined) topics.set(key, { name, topicId, items: [map(item)] })
    else known.items.push(map(item))
  }
  return [...topics.values()]
}

export function notAMember(attempted: string, cause?: Error): ClientError {
  const message = `${attempted}: this member was removed from the group; records processed since its last commit will be delivered again`
  return new ClientError('CLIENT_NOT_A_MEMBER', message, cause === undefined ? {} : { cause })
}
