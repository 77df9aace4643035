/**
 * ShareFetch (API key 78): applies a member's acknowledgements, then locks and returns records of its session's partitions,
 * waiting up to `maxWaitMs` for some.
 *
 * Data plane. The acknowledgements are committed after the first attempt to acquire, so that one write stores both.
 */
import { Turns } from '../../../base/turns.ts'
import type { Cancel } from '../../../env/index.ts'
import type { ShareFailure } from '../delivery/acknowledgements.ts'
import { PartitionTurns } from '../delivery/partition-turns.ts'
import type { RecordRange } from '../../../queue-model/record-ranges.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import {
  BACKLOG_BITS,
  FEATURE_BITS,
  SHARE_ACQUIRE_MODES,
  URGENCY,
  WORKER_STATES,
} from '../../../protocol/messages/share-fetch.ts'
import { RecordError } from '../../../records/record-error.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { RequestContext } from '../../../broker/services.ts'
import type { AcquireRequest, Acquisition } from '../partition/acquisition.ts'
import { byPriority, holdsBack } from './priorities.ts'
import type { Loaded } from '../leader/share-coordination.ts'
import { SharePartition } from '../partition/share-partition.ts'
import {
  CLOSE_EPOCH,
  OPEN_EPOCH,
  partitionKey,
  SESSION_PARTITIONS_MAX,
  type SessionPartition,
  type ShareSession,
} from '../leader/share-sessions.ts'
import { responseBudgetAvailable } from '../../../broker/handlers/records/fetch.ts'
import { LeaderHints } from '../../../broker/handlers/records/leader-hints.ts'
import {
  applyAcknowledgements,
  byTopic,
  commitAcknowledgements,
  findLedPartition,
  identify,
  leaderHint,
  LOAD_RETRY_MS,
  shareFailureResponse,
  SUCCESS,
  type PartitionId,
  type ShareCall,
} from './share-acknowledge.ts'
import { takeReplacementHints } from '../../../broker/partitions/replacement-hint.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import type { QueueServices } from '../parts.ts'

/** How soon a fetch that waits long notices a change of its queue's settings, in ms. */
const SETTINGS_CHECK_MS = 500

type Request = RequestOf<'ShareFetch'>
type Response = ResponseInputOf<'ShareFetch'>

/** One partition of the share session, with its state during one attempt to acquire records. */
interface Target {
  readonly wanted: SessionPartition
  /** The share partition; null if loading it failed, or it cannot be loaded yet. */
  readonly source: SharePartition | null
  readonly wakeCount: number
  failure: ShareFailure
  acquisition: Acquisition | null
  /** Whether this attempt tried the partition and found no record to deliver. */
  isEmpty: boolean
  lacksSlots: boolean
  delivered: readonly RecordRange[]
}

export async function handleShareFetch(
  services: QueueServices,
  request: Request,
  context: RequestContext,
): Promise<Response> {
  const { clock, shares } = services
  const deadlineMs = clock.monotonicMs() + Math.max(0, request.maxWaitMs)
  const session = enterSession(services, request, context)
  if ('error' in session) {
    // Delay this error until the deadline, because clients retry it at once.
    if (session.error === 'SHARE_SESSION_LIMIT_REACHED')
      await wait(services, context, '', [], deadlineMs, false)
    return shareFailureResponse(session)
  }
  session.mayHaveMissed = false
  const call = { services, context, session }
  const applied = await applyAcknowledgements(call, request, false)
  if (request.shareSessionEpoch === CLOSE_EPOCH) shares.sessions.end(session)
  let committing: ReturnType<typeof commitAcknowledgements> | null = null
  const commit = (): NonNullable<typeof committing> => (committing ??= commitAcknowledgements(applied))
  const wantsRecords = session.isOpen && !request.isRenewAck
  const targets = wantsRecords ? await fetchRecords(call, request, deadlineMs, () => void commit()) : []
  const acknowledged = await commit()
  for (const target of targets) deliver(call, target)
  session.mayHaveMissed = targets.some(({ delivered }) => delivered.length > 0)
  if (request.maxWaitMs > 0 && clock.monotonicMs() >= deadlineMs && acknowledged.length === 0)
    addReplacementHints(call, targets)
  shares.sessions.keepAlive(session, 0)
  const response = respond(call, targets, acknowledged, request.batchSize)
  if (request.workerState === WORKER_STATES.unknown) return response
  const config = shares.configOf(session.groupId)
  const { adaptsPrefetch, deliveryCountLimit, priorities, honorsNotBefore } = config
  const backlog = backlogOf(targets, servedTargets(call, targets))
  session.lacksSlots =
    targets.some(({ lacksSlots }) => lacksSlots) ||
    (request.maxRecords === 0 && session.lacksSlots === true && (backlog & BACKLOG_BITS.ready) !== 0)
  // With a limit of 1, every attempt is a last one.
  const mayPrefetch = adaptsPrefetch && deliveryCountLimit > 1 && !session.lacksSlots
  session.isAwaited = isAwaited(session, targets)
  return {
    ...response,
    backlog:
      backlog |
      BACKLOG_BITS.delaysRetries |
      (mayPrefetch ? BACKLOG_BITS.mayPrefetch : 0) |
      (session.isAwaited ? BACKLOG_BITS.awaitsMember : 0),
    urgency: priorities.length === 1 ? URGENCY.noPriorities : urgencyOf(call, targets),
    delayTimeMs: honorsNotBefore ? Math.floor(clock.wallTimeMs()) : 0,
    features:
      FEATURE_BITS.hasSettings |
      FEATURE_BITS.postpones |
      FEATURE_BITS.readsReceived |
      (yields(request, context) ? FEATURE_BITS.yields : 0) |
      (config.storesOutcomes ? FEATURE_BITS.storesOutcomes : 0) |
      (config.honorsNotBefore && config.deadLetterTopic !== '' ? FEATURE_BITS.needsDueTimes : 0) |
      (config.ordersByKey || config.keyConcurrency > 0 ? FEATURE_BITS.limitsKeys : 0),
    priorities: priorities.length === 1 ? '' : priorities.join(),
    retryBackoffMs: config.retryBackoffMs,
    retryBackoffMaxMs: config.retryBackoffMsMax,
    retryJitterPercent: config.retryJitterPercent,
    deliveryLimit: deliveryCountLimit,
    readySides: readySidesOf(call, targets),
    dueCount: targets.reduce((sum, { acquisition }) => sum + (acquisition?.choice.takenDueCount ?? 0), 0),
  }
}

/**
 * Whether the fetch stops waiting when another request arrives behind it. Millrace's worker sends one when it has an
 * acknowledgement. The connection of a forwarded fetch is on another broker, so that fetch cannot tell.
 */
function yields({ workerState }: Request, { connection }: RequestContext): boolean {
  return workerState !== WORKER_STATES.unknown && connection.hasQueued !== undefined
}

function targetsByPriority(call: ShareCall, targets: readonly Target[]): (readonly Target[])[] {
  const { priorities } = call.services.shares.configOf(call.session.groupId)
  return priorities.length === 1 ? [targets] : byPriority(call, priorities, targets)
}

/** The bits of `SIDES` that the most urgent ready priority has. */
function readySidesOf(call: ShareCall, targets: readonly Target[]): number {
  const sidesOf = ({ source, failure }: Target): number =>
    failure === SUCCESS && source?.mayHaveRecords === true ? source.readySides : 0
  const byUrgency = targetsByPriority(call, targets).map((some) =>
    some.reduce((bits, one) => bits | sidesOf(one), 0),
  )
  return byUrgency.find((bits) => bits !== 0) ?? 0
}

/** The partitions from which a fetch may take records now, given the queue's priorities. */
function servedTargets(call: ShareCall, targets: readonly Target[]): readonly Target[] {
  const lists = targetsByPriority(call, targets)
  return lists.length === 1 ? targets : lists.flat()
}

/**
 * The index of the most urgent priority that has records ready, or holds back the others. A partition in which this fetch has found no record does not
 * count. Otherwise the worker would keep favouring this broker and neglect the other brokers.
 */
function urgencyOf(call: ShareCall, targets: readonly Target[]): number {
  const isReady = (target: Target): boolean =>
    holdsBack(call, target) ||
    (target.failure === SUCCESS && target.source?.mayHaveRecords === true && !target.isEmpty)
  const index = targetsByPriority(call, targets).findIndex((some) => some.some(isReady))
  return index < 0 ? URGENCY.noneReady : index
}

/**
 * For a fetch that waited until its deadline and found nothing, reports NOT_LEADER_OR_FOLLOWER for partitions whose leadership
 * may have moved. These are partition-level errors, so the session and the member's locks are kept.
 */
function addReplacementHints({ services, context }: ShareCall, targets: readonly Target[]): void {
  if (targets.some(({ delivered }) => delivered.length > 0)) return
  // A share partition cannot be loaded while its coordinator is out of reach, so `source` may be null.
  const partitionOf = ({ wanted, failure }: Target): Partition | null => {
    const found = failure === SUCCESS ? findLedPartition(services, null, wanted) : failure
    return 'error' in found ? null : found
  }
  const hinted = takeReplacementHints(services, context, () =>
    targets.flatMap((target) => partitionOf(target) ?? []),
  )
  if (hinted === null) return
  for (const target of targets)
    if (hinted.partitions.has(partitionOf(target)!))
      target.failure = { error: 'NOT_LEADER_OR_FOLLOWER', message: null }
}

function isAwaited({ memberId }: ShareSession, targets: readonly Target[]): boolean {
  return targets.some(({ source }) => source?.awaits(memberId) === true)
}

function enterSession(
  services: QueueServices,
  request: Request,
  context: RequestContext,
): ShareSession | ShareFailure {
  const { sessions } = services.shares
  const member = identify(request)
  if ('error' in member) return member
  const invalid = findInvalid(request)
  if (invalid !== null) return { error: 'INVALID_REQUEST', message: `Cannot fetch: ${invalid}` }
  const session =
    request.shareSessionEpoch === OPEN_EPOCH
      ? sessions.open(
          member.groupId,
          member.memberId,
          context.isForwarded ? null : context.channel,
          request.reconnectMs,
        )
      : sessions.resume(member.groupId, member.memberId, request.shareSessionEpoch)
  if ('error' in session) return session
  for (const { topicId, partitions } of request.topics) {
    for (const { partitionIndex: index } of partitions) {
      const key = partitionKey(topicId, index)
      if (!session.partitions.has(key))
        session.partitions.set(key, { topicId, index, lastError: null, isChecked: false })
    }
  }
  for (const { topicId, partitions } of request.forgottenTopicsData)
    for (const index of partitions) session.partitions.delete(partitionKey(topicId, index))
  if (session.partitions.size > SESSION_PARTITIONS_MAX) {
    sessions.end(session)
    return {
      error: 'INVALID_REQUEST',
      message: `Cannot fetch: a share session has at most ${SESSION_PARTITIONS_MAX} partitions`,
    }
  }
  // The connection may have ended before the session could watch it.
  if (context.connection.isEnding && !context.isForwarded && request.shareSessionEpoch === OPEN_EPOCH)
    sessions.end(session, request.reconnectMs)
  else if (request.shareSessionEpoch === OPEN_EPOCH)
    for (const each of services.shares.partitionsOf(member.groupId)) each.reconnect(member.memberId)
  sessions.keepAlive(session, Math.max(0, request.maxWaitMs))
  return session
}

function findInvalid(request: Request): string | null {
  const { maxBytes, minBytes, maxRecords, maxWaitMs } = request
  if (request.isRenewAck && [maxBytes, minBytes, maxRecords, maxWaitMs].some((value) => value !== 0))
    return 'with isRenewAck, maxBytes, minBytes, maxRecords and maxWaitMs must be 0'
  const isEarly =
    request.shareSessionEpoch === OPEN_EPOCH &&
    request.topics.some(({ partitions }) => partitions.some((each) => each.acknowledgementBatches.length > 0))
  return isEarly ? 'the request that opens a session cannot acknowledge records' : null
}

/** Resolves when records are locked and committed, a partition has a new error, or time is up. */
async function fetchRecords(
  call: ShareCall,
  request: Request,
  deadlineMs: number,
  onAttempt: () => void,
): Promise<Target[]> {
  const { services, context, session } = call
  const { clock } = services
  const isYielding = yields(request, context)
  const config = services.shares.configOf(session.groupId)
  // A worker learns of new settings from a response.
  const hasNewSettings = (): boolean => isYielding && services.shares.configOf(session.groupId) !== config
  const mustYield = (): boolean => (isYielding && context.connection.hasQueued === true) || hasNewSettings()
  if (services.responseBudget.isExhausted) {
    onAttempt()
    await responseBudgetAvailable(services, deadlineMs)
  }
  for (;;) {
    const targets = await loadTargets(call)
    const bytesMax = Math.min(
      Math.max(0, request.maxBytes),
      services.config.fetchBytesMax,
      context.answerBytesMax,
    )
    const minBytes = clock.monotonicMs() < deadlineMs ? Math.min(request.minBytes, bytesMax) : 0
    // A negative `bytesMax` means that the client is over its quota.
    const hasBudget = request.maxBytes > 0 && bytesMax >= 0
    if (hasBudget) await acquire(call, request, targets, { bytesMax, minBytes })
    onAttempt()
    const locking = targets.filter(({ acquisition }) => acquisition !== null)
    await Promise.all(locking.map((target) => commitLocks(request, target)))
    const isProbe = hasBudget && request.maxRecords === 0 && request.workerState !== WORKER_STATES.unknown
    const hasNews =
      targets.some(
        ({ acquisition, failure, wanted, lacksSlots }) =>
          acquisition !== null ||
          (lacksSlots && request.workerState !== WORKER_STATES.unknown) ||
          (failure !== SUCCESS && failure.error !== wanted.lastError),
      ) ||
      (isProbe && servedTargets(call, targets).some(({ source }) => source?.mayHaveRecords === true))
    const canWait = targets.some(({ failure }) => failure === SUCCESS) && isWaiting(call)
    if (hasNews || !canWait || mustYield()) return targets
    // With key ordering, return at once if other records wait for a record that this member has locked. The member's
    // acknowledgement would otherwise queue behind this fetch on the connection. This is needed only once: after the response has
    // told the worker, it stops long-polling this broker.
    const isOurs = request.workerState !== WORKER_STATES.unknown
    if (isOurs && session.isAwaited !== true && isAwaited(session, targets)) return targets
    // After the deadline, make one last attempt that ignores `minBytes`.
    if (clock.monotonicMs() >= deadlineMs && minBytes <= 1) return targets
    const isLoading = targets.some(({ source, failure }) => source === null && failure === SUCCESS)
    await wait(
      services,
      context,
      session.memberId,
      targets,
      Math.min(deadlineMs, isLoading ? clock.monotonicMs() + LOAD_RETRY_MS : Infinity),
      isYielding,
      hasNewSettings,
    )
    if (!isWaiting(call)) return session.isOpen ? targets : []
  }
}

function isWaiting({ session, context }: ShareCall): boolean {
  return session.isOpen && !context.connection.isEnding
}

async function loadTargets({ services, context, session }: ShareCall): Promise<Target[]> {
  const access = services.authorizer.accessOf(context, 'ShareFetch')
  // READ access was revoked during the wait, so lock no records for this member. The authorization rule reports the error.
  if (access?.allows('READ', 'GROUP', session.groupId) === false) return []
  const wanted = [...session.partitions.values()]
  const loading = wanted.map((each) => {
    const partition = findLedPartition(services, access, each)
    return 'error' in partition ? partition : services.shares.load(session.groupId, partition, context)
  })
  const loaded = loading.some((each) => each instanceof Promise)
    ? await Promise.all(loading.map((each) => Promise.resolve(each)))
    : (loading as Loaded[])
  return loaded.map((each, position): Target => {
    const source = each instanceof SharePartition ? each : null
    const isFailed = !(each instanceof SharePartition) && each.error !== 'COORDINATOR_NOT_AVAILABLE'
    const target = wanted[position]!
    // On the session's first use of a share partition, commit its state to check that it is current. If the group's offsets were
    // reset after the last member left, the commit fails and closes the share partition.
    if (!target.isChecked) void source?.commit()
    target.isChecked ||= source !== null
    const wakeCount = source?.wakeCount ?? 0
    return {
      wanted: target,
      source,
      wakeCount,
      failure: isFailed ? each : SUCCESS,
      acquisition: null,
      isEmpty: false,
      lacksSlots: false,
      delivered: [],
    }
  })
}

async function hasBytes(
  { services }: ShareCall,
  targets: readonly Target[],
  minBytes: number,
): Promise<boolean> {
  let bytes = 0
  for (const target of targets) {
    if (target.source?.mayHaveRecords !== true) continue
    try {
      bytes += await target.source.readableBytes(minBytes - bytes)
    } catch (error) {
      target.failure = readFailure(services, error)
    }
    if (bytes >= minBytes) return true
  }
  return false
}

/** Acquires records of only one priority, because another broker may have records that are more urgent than this broker's next priority. */
async function acquire(
  call: ShareCall,
  request: Request,
  targets: readonly Target[],
  { bytesMax, minBytes }: { readonly bytesMax: number; readonly minBytes: number },
): Promise<void> {
  if (request.maxRecords <= 0) return
  if (targets.some(({ source }) => source !== null && source.suspectCount > 0)) {
    if (await isolateSuspect(call, request, targets, bytesMax)) return
  }
  if (minBytes > 1 && !(await hasBytes(call, targets, minBytes))) return
  for (const [index] of targetsByPriority(call, targets).entries()) {
    if (index > request.urgencyMax) return
    // Group the targets again, because an attempt can make a more urgent priority hold back the others.
    const some = targetsByPriority(call, targets)[index] ?? []
    const turns = ((call.session.turns ??= [])[index] ??= new PartitionTurns())
    if (await acquireInTurn(call, request, some, bytesMax, turns)) return
  }
}

/**
 * Acquires from the targets, in the order of their turns.
 *
 * @returns Whether a record was locked, or waits for a free slot.
 */
async function acquireInTurn(
  call: ShareCall,
  request: Request,
  targets: readonly Target[],
  bytesMax: number,
  turns: PartitionTurns,
): Promise<boolean> {
  const { memberId } = call.session
  const isOurs = request.workerState !== WORKER_STATES.unknown
  let freeSlotCount = isOurs ? request.freeSlots : Infinity
  const isLimitExact = request.shareAcquireMode === SHARE_ACQUIRE_MODES.recordLimit
  let recordCount = 0
  let bytes = 0
  for (const target of turns.order(targets, request.wantedSide)) {
    if (recordCount >= request.maxRecords || (bytes > 0 && bytes >= bytesMax) || !isWaiting(call)) break
    if (target.source?.mayHaveRecords !== true || target.failure !== SUCCESS) continue
    await acquireFrom(call, target, {
      memberId,
      recordsMax: request.maxRecords - recordCount,
      isLimitExact,
      bytesMax: bytesMax - bytes,
      atLeastOneBatch: bytes === 0,
      takesSuspects: false,
      throttlesRetries: !isOurs,
      freeSlotCount,
    })
    recordCount += target.acquisition?.recordCount ?? 0
    bytes += target.acquisition?.bytes ?? 0
    target.isEmpty = target.acquisition === null && !target.lacksSlots
    freeSlotCount -= target.acquisition?.lastAttemptCount ?? 0
    if (target.acquisition !== null) turns.noteServed(target.wanted, target.acquisition.choice)
  }
  return recordCount > 0 || targets.some(({ lacksSlots }) => lacksSlots)
}

/**
 * Gives one suspect (a record that may have crashed a worker) to a member that holds no locks, so that a crash can be blamed on
 * that record alone.
 *
 * @returns Whether the member holds a suspect, and so must get no other record.
 */
async function isolateSuspect(
  call: ShareCall,
  { workerState }: Request,
  targets: readonly Target[],
  bytesMax: number,
): Promise<boolean> {
  const { memberId } = call.session
  if (workerState === WORKER_STATES.busy) return false
  if (workerState !== WORKER_STATES.alone) {
    const locks = targets.flatMap(({ source }) => source?.locksOf(memberId) ?? [])
    if (locks.length > 0) return locks.some(({ isSuspect }) => isSuspect)
  }
  const one = {
    memberId,
    recordsMax: 1,
    isLimitExact: true,
    bytesMax,
    atLeastOneBatch: true,
    takesSuspects: true,
    throttlesRetries: false,
    freeSlotCount: 1,
  }
  for (const target of targets) {
    if (target.source?.hasSuspect !== true || !isWaiting(call)) continue
    await acquireFrom(call, target, one)
    if (target.acquisition !== null) return true
  }
  return false
}

async function acquireFrom({ services }: ShareCall, target: Target, request: AcquireRequest): Promise<void> {
  try {
    const acquisition = await target.source!.acquire(request)
    if (acquisition.recordCount > 0) target.acquisition = acquisition
    target.lacksSlots = acquisition.lacksSlots
  } catch (error) {
    target.failure = readFailure(services, error)
  }
}

function backlogOf(targets: readonly Target[], served: readonly Target[]): number {
  const isReady = served.some(({ source, failure }) => failure === SUCCESS && source?.mayHaveRecords === true)
  let bits = isReady ? BACKLOG_BITS.ready : 0
  for (const { source, failure, delivered } of targets) {
    if (source === null || failure !== SUCCESS) continue
    if (source.hasSuspect) bits |= BACKLOG_BITS.suspectWaits
    if (delivered[0]?.isSuspect === true) bits |= BACKLOG_BITS.suspectSent
  }
  return bits
}

export function readFailure({ logger }: QueueServices, cause: unknown): ShareFailure {
  if (cause instanceof RecordError) return { error: 'CORRUPT_MESSAGE', message: cause.message }
  const error = storageErrorOf(logger, cause)
  // OFFSET_OUT_OF_RANGE means that retention deleted the records during the read. The next attempt starts at the new log start offset.
  return error === 'OFFSET_OUT_OF_RANGE' ? SUCCESS : { error, message: null }
}

async function commitLocks({ workerState }: Request, target: Target): Promise<void> {
  const { source, acquisition } = target
  if (source === null || acquisition === null) return
  const error = await source.commit()
  if (error === 'NONE') return
  // The locks may be stored all the same. An error makes Millrace's worker tell the next leader that it never got them.
  if (workerState !== WORKER_STATES.unknown) target.failure = { error, message: null }
  source.cancel(acquisition)
  target.acquisition = null
}

/**
 * Finalizes an acquisition, or cancels it if the client has gone. It runs in the same turn as the response, so that the locks
 * last as long as the response states.
 */
function deliver(call: ShareCall, target: Target): void {
  const { source, acquisition } = target
  if (source === null || acquisition === null) return
  if (isWaiting(call)) target.delivered = source.deliver(acquisition)
  else source.cancel(acquisition)
}

/** Waits until a partition of the share session may have records, the connection ends, or the deadline passes. @param isYielding - See `yields`. */
async function wait(
  { clock }: QueueServices,
  { connection }: RequestContext,
  memberId: string,
  targets: readonly Target[],
  deadlineMs: number,
  isYielding: boolean,
  hasNewSettings: () => boolean = () => false,
): Promise<void> {
  // A partition may have changed during the asynchronous attempt, when no watcher was registered.
  const hasChanged = targets.some(
    ({ source, wakeCount }) => source !== null && (source.wakeCount !== wakeCount || !source.isOpen),
  )
  if (hasChanged || connection.isEnding) return
  await new Promise<void>((resolve) => {
    const wake = (): void => {
      cancel()
      connection.unwatchEnd(wake)
      if (isYielding) connection.onQueued = null
      for (const { source } of targets) source?.unwatch(wake)
      resolve()
    }
    const sleep = (): Cancel => {
      const leftMs = Math.max(0, deadlineMs - clock.monotonicMs())
      if (!isYielding || leftMs <= SETTINGS_CHECK_MS) return clock.after(leftMs, wake)
      // All fetches check at the same times, so that the process wakes once.
      return clock.after(SETTINGS_CHECK_MS - (Math.floor(clock.monotonicMs()) % SETTINGS_CHECK_MS), () =>
        hasNewSettings() ? wake() : void (cancel = sleep()),
      )
    }
    let cancel = sleep()
    connection.watchEnd(wake)
    if (isYielding) connection.onQueued = wake
    for (const { source } of targets) source?.watch(wake, memberId)
  })
  // Many waits can end at once, so spread their work over several event-loop turns.
  const turn = Turns.of(clock).next('delayed ShareFetch')
  if (turn !== undefined) await turn
}

/** Builds the ShareFetch response. As in Kafka, a partition is omitted if it has nothing new since the session's last response. */
function respond(
  { services, context, session }: ShareCall,
  targets: readonly Target[],
  acknowledged: readonly (PartitionId & ShareFailure)[],
  batchSize: number,
): Response {
  const results = new Map<string, PartitionId & { target?: Target; acknowledgement?: ShareFailure }>()
  for (const target of targets) {
    const { wanted, failure, delivered } = target
    const { topicId, index } = wanted
    if (delivered.length > 0 || failure !== SUCCESS || wanted.lastError !== 'NONE')
      results.set(partitionKey(topicId, index), { topicId, index, target })
    wanted.lastError = failure.error
  }
  for (const { topicId, index, ...acknowledgement } of acknowledged) {
    const key = partitionKey(topicId, index)
    results.set(key, { ...results.get(key), topicId, index, acknowledgement })
  }
  const hints = new LeaderHints(services, context)
  const responses = byTopic(results.values(), ({ target, acknowledgement = SUCCESS, ...id }) => {
    const { failure = SUCCESS, delivered = [] } = target ?? {}
    const sent = delivered.length > 0 ? target!.acquisition : null
    services.counters.fetchedBytes += sent?.bytes ?? 0
    return {
      partitionIndex: id.index,
      errorCode: errorCode(failure.error),
      errorMessage: failure.message,
      acknowledgeErrorCode: errorCode(acknowledgement.error),
      acknowledgeErrorMessage: acknowledgement.message,
      currentLeader: leaderHint(
        services,
        hints,
        id,
        failure === SUCCESS ? acknowledgement.error : failure.error,
      ),
      records: sent?.chunks ?? [],
      acquiredRecords: acquiredRecordsOf(delivered, batchSize > 0 ? batchSize : Infinity),
    }
  })
  const acquisitionLockTimeoutMs = services.shares.configOf(session.groupId).lockDurationMs
  return { errorCode: errorCode('NONE'), acquisitionLockTimeoutMs, responses, nodeEndpoints: hints.endpoints }
}

/** Joins the ranges of consecutive batches until they have `batchSize` records. */
function acquiredRecordsOf(
  ranges: readonly RecordRange[],
  batchSize: number,
): { firstOffset: number; lastOffset: number; deliveryCount: number }[] {
  const acquired: ReturnType<typeof acquiredRecordsOf> = []
  for (const { startOffset, endOffset, deliveryCount } of ranges) {
    const last = acquired.at(-1)
    if (
      last?.lastOffset === startOffset - 1 &&
      last.deliveryCount === deliveryCount &&
      startOffset - last.firstOffset < batchSize
    )
      last.lastOffset = endOffset - 1
    else acquired.push({ firstOffset: startOffset, lastOffset: endOffset - 1, deliveryCount })
  }
  return acquired
}
