/**
 * Broker membership (KIP-631): registration, heartbeats, controlled shutdown and unregistration.
 *
 *   absent ── register ──> fenced ── heartbeat, caught up ──> live ── session expiry, exit or new registration ──> fenced
 *                            ▲                                 │
 *                            └── all live brokers know the ◄───┘ controlled shutdown: leaderships move
 *                                new leaders
 *
 * Each process (incarnation) registers once. Its broker epoch is the offset of the registration record. Registration
 * removes all leaderships of the previous incarnation, and the heartbeat that unfences the broker elects it again where
 * it is eligible. No incarnation therefore continues another's leader epoch, whatever data was lost in between.
 *
 * A restarted broker may have lost data, so it is removed from the ELR too (KIP-966, docs/development/faults.md RP-11,
 * RP-12). After a clean shutdown, it stays in the ELR only where no other log can be compared with its own.
 */
import { pushAll } from '../base/arrays.ts'
import { ZERO_UUID, isUuidText } from '../bytes/uuid.ts'
import {
  ALL_BROKERS,
  BROKER_RESOURCE,
  configsOf,
  TOPIC_RESOURCE,
  type BrokerImage,
  type ListenerImage,
  type TopicImage,
} from '../metadata/cluster-image.ts'
import { isInMemory } from '../metadata/config-resolution.ts'
import { excludedConfig, isExcluded } from '../metadata/config-runtime.ts'
import { FEATURES } from '../metadata/features.ts'
import { REGISTRATION_ITEMS_MAX, REGISTRATION_TEXT_LENGTH_MAX } from '../metadata/limits.ts'
import { NO_LEADER } from '../metadata/partition-replay.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { Rejection, type Operation, type Decision, type DecisionContext } from './operation.ts'
import { isFarSlower, isStalledAlone, type DiskCondition } from './disk-conditions.ts'
import { electForShutdown, electForUnfenced, removeFromPartitions, type Loss } from './elections.ts'
import type { Reach } from './unreachable-leaders.ts'

export interface RegisterBroker {
  readonly brokerId: number
  /** Unique to each process. */
  readonly incarnationId: string
  readonly listeners: readonly ListenerImage[]
  readonly rack: string | null
  /** The IDs of its data directories. */
  readonly logDirs: readonly string[]
  /** The feature levels that the broker supports. Default: the controller's, for a broker in the same process. */
  readonly features?: readonly {
    readonly name: string
    readonly minSupportedVersion: number
    readonly maxSupportedVersion: number
  }[]
  /**
   * The previous incarnation's broker epoch if it shut down cleanly, so that the directories hold everything it
   * acknowledged. The broker must store it in the clean shutdown marker; otherwise an older epoch could hide a later
   * incarnation's loss. Default: -1, for an unclean shutdown.
   */
  readonly previousBrokerEpoch?: number
  /** True if startup has verified that every log is unchanged since that clean shutdown. @internal */
  readonly areLogsVerified?: boolean
  /** The logs that were flushed at shutdown but whose directory is now missing, as `topic-partition`. @internal */
  readonly missingLogs?: readonly string[]
  /** The `min.insync.replicas` that the broker's settings specify, or 0 if they do not. @internal */
  readonly minInsyncReplicas?: number
  /** The node has no broker role. It gets no broker epoch and sends no heartbeats. */
  readonly isDedicatedController?: boolean
}

export interface BrokerRegistered {
  readonly error: ErrorName
  readonly errorMessage: string | null
  /** -1 unless `error` is `NONE`. */
  readonly brokerEpoch: number
}

export interface BrokerHeartbeat {
  readonly brokerId: number
  readonly brokerEpoch: number
  /** The offset after the last metadata record that the broker has applied. */
  readonly metadataEndOffset: number
  /** The offset below which the broker has also created and removed the required logs. Default: `metadataEndOffset`. */
  readonly openedEndOffset?: number
  readonly disk?: DiskCondition
  readonly reach?: Reach
  /** As in `RegisterBroker`. @internal */
  readonly minInsyncReplicas?: number
  readonly wantsFence: boolean
  readonly wantsShutdown: boolean
}

export interface BrokerHeartbeatResult {
  readonly error: ErrorName
  readonly errorMessage: string | null
  readonly isCaughtUp: boolean
  readonly isFenced: boolean
  /** Every leadership that can move has moved, and all live brokers know it. */
  readonly mayShutDown: boolean
}

export interface UnregisterBroker {
  readonly brokerId: number
}

export interface BrokerUnregistered {
  readonly error: ErrorName
  readonly errorMessage: string | null
}

export const registerBroker: Operation<RegisterBroker, BrokerRegistered> = {
  decide: (request, context) => attempt(registerBroker, request, () => register(request, context)),
  reject: (_request, error, errorMessage) => ({ error, errorMessage, brokerEpoch: -1 }),
}

export const brokerHeartbeat: Operation<BrokerHeartbeat, BrokerHeartbeatResult> = {
  decide: (request, context) => attempt(brokerHeartbeat, request, () => heartbeat(request, context)),
  reject: (_request, error, errorMessage) => ({
    error,
    errorMessage,
    isCaughtUp: false,
    isFenced: true,
    mayShutDown: false,
  }),
}

export const unregisterBroker: Operation<UnregisterBroker, BrokerUnregistered> = {
  decide: (request, context) => attempt(unregisterBroker, request, () => unregister(request, context)),
  reject: (_request, error, errorMessage) => ({ error, errorMessage }),
}

export interface FenceBroker {
  readonly brokerId: number
  /** Checked when the command is decided: a heartbeat may have arrived while it waited for another change. */
  readonly isStillExpired: () => boolean
}

/** Fences a broker whose session has expired. No effect if it is already fenced or unregistered. */
export const fenceBroker: Operation<FenceBroker, BrokerUnregistered> = {
  decide({ brokerId, isStillExpired }, context) {
    const broker = context.image.brokers.get(brokerId)
    const isDue = broker !== undefined && !broker.isFenced && isStillExpired()
    const records = isDue ? fence(broker, context) : []
    return { records, response: { error: 'NONE', errorMessage: null } }
  },
  reject: (_request, error, errorMessage) => ({ error, errorMessage }),
}

export interface FenceExitedBroker {
  readonly brokerId: number
  /** Checked when the command is decided: the broker may have reconnected or restarted meanwhile. */
  readonly hasExited: () => boolean
}

/**
 * Fences a broker that appears to have exited, before its session expires. The evidence can be wrong, so if fencing would cause
 * an unclean election, the broker is left to the session timeout (faults.md R18).
 *
 * The response is whether the broker was fenced.
 */
export const fenceExitedBroker: Operation<FenceExitedBroker, boolean> = {
  decide({ brokerId, hasExited }, context) {
    const broker = context.image.brokers.get(brokerId)
    if (broker === undefined || broker.isFenced || !hasExited()) return { records: [], response: false }
    const records = fence(broker, context)
    const mayLoseRecords = records.some((record) => isUncleanElection(record, context))
    return mayLoseRecords ? { records: [], response: false } : { records, response: true }
  },
  reject: () => false,
}

function isUncleanElection(record: MetadataRecordInput, { image }: DecisionContext): boolean {
  if (record.kind !== 'partitionChange') return false
  const { topicId, partitionId, leader = NO_LEADER } = record
  const { isr, eligibleLeaderReplicas } = image.topicsById.get(topicId)!.partitions[partitionId!]!
  return leader !== NO_LEADER && !isr.includes(leader) && !eligibleLeaderReplicas.includes(leader)
}

function register(request: RegisterBroker, context: DecisionContext): Decision<BrokerRegistered> {
  const { brokerId, incarnationId, listeners, rack, logDirs, previousBrokerEpoch = -1 } = request
  if (request.isDedicatedController === true) return registerController(request, context)
  checkRegistration(request)
  checkFeatures(request, context)
  const current = context.image.brokers.get(brokerId)
  if (current?.incarnationId === incarnationId) {
    return { records: [], response: { error: 'NONE', errorMessage: null, brokerEpoch: current.epoch } }
  }
  if (
    current !== undefined &&
    !current.isFenced &&
    context.mayBeAlive(brokerId) &&
    (!isSameDisk(current, request) || mayBeCopy(current, request, context))
  ) {
    throw new Rejection(
      'DUPLICATE_BROKER_REGISTRATION',
      `Broker ${brokerId} is already registered by another running process`,
    )
  }
  const brokerEpoch = context.nextOffset
  const registration: MetadataRecordInput = {
    kind: 'registerBroker',
    brokerId,
    incarnationId,
    brokerEpoch,
    endPoints: listeners,
    features: featuresOf(request),
    rack,
    fenced: true,
    logDirs,
  }
  const isSame = current !== undefined && isSameDisk(current, request)
  const isClean = isSame && previousBrokerEpoch === current.epoch && logDirs.length === current.logDirs.length
  // Topics in memory are lost with the process, even after a clean shutdown.
  const lossOf = ({ name }: TopicImage): Loss => {
    if (isInMemory(configsOf(context.image, { type: TOPIC_RESOURCE, name }))) return 'memory'
    if (!isSame) return 'log'
    return isClean ? 'unverified' : 'memory'
  }
  const records = [registration, ...removeFromPartitions(brokerId, lossOf, context, request)]
  pushAll(records, initialMinIsr(request, context))
  return { records, response: { error: 'NONE', errorMessage: null, brokerEpoch } }
}

/**
 * Takes the cluster's default `min.insync.replicas` from the first broker that registers, if the controller has no such setting.
 * No client can have set a default before a broker exists.
 */
function initialMinIsr(
  { minInsyncReplicas = 0 }: RegisterBroker,
  { image, settings }: DecisionContext,
): MetadataRecordInput[] {
  const name = 'min.insync.replicas'
  const isUnset =
    !settings.staticEntries.has(name) &&
    configsOf(image, { type: BROKER_RESOURCE, name: ALL_BROKERS }).get(name) === '1'
  if (minInsyncReplicas <= 1 || !isUnset || image.brokers.size > 0 || image.topicsById.size > 0) return []
  return [
    {
      kind: 'config',
      resourceType: BROKER_RESOURCE,
      resourceName: ALL_BROKERS,
      name,
      value: String(minInsyncReplicas),
    },
  ]
}

/** Registers a dedicated controller. If the node was a broker before, it must hold no replicas, and that broker is unregistered. */
function registerController(request: RegisterBroker, context: DecisionContext): Decision<BrokerRegistered> {
  const { image } = context
  const { brokerId: nodeId } = request
  checkFeatures(request, context)
  if (replicaCountOf(nodeId, context) > 0)
    throw new Rejection('INVALID_REGISTRATION', `Cannot register node ${nodeId} as a dedicated controller`)
  const broker = image.brokers.get(nodeId)
  if (broker !== undefined && !broker.isFenced && !isSameDisk(broker, request))
    throw new Rejection('DUPLICATE_BROKER_REGISTRATION', `Broker ${nodeId} is running`)
  const records = broker === undefined ? [] : removalOf(broker, context)
  if (!image.dedicatedControllers.includes(nodeId)) records.push({ kind: 'dedicatedController', nodeId })
  return { records, response: { error: 'NONE', errorMessage: null, brokerEpoch: -1 } }
}

/** The records that unregister a broker. They also clear its exclusion, which a later broker with the same ID must not inherit. */
function removalOf(
  { id: brokerId, epoch: brokerEpoch }: BrokerImage,
  { image }: DecisionContext,
): MetadataRecordInput[] {
  const records: MetadataRecordInput[] = [{ kind: 'unregisterBroker', brokerId, brokerEpoch }]
  if (isExcluded(image, brokerId))
    records.push({
      kind: 'config',
      resourceType: BROKER_RESOURCE,
      resourceName: String(brokerId),
      name: excludedConfig.name,
      value: null,
    })
  return records
}

function featuresOf({ features }: RegisterBroker): NonNullable<RegisterBroker['features']> {
  if (features !== undefined) return features
  return [...FEATURES].map(([name, { min, max }]) => ({
    name,
    minSupportedVersion: min,
    maxSupportedVersion: max,
  }))
}

/**
 * Rejects a broker that does not support the finalized feature levels, because the metadata log may contain records that it
 * cannot understand.
 */
function checkFeatures(request: RegisterBroker, { image }: DecisionContext): void {
  const features = featuresOf(request)
  for (const [name, level] of image.features) {
    const found = features.find((feature) => feature.name === name)
    if (found !== undefined && found.minSupportedVersion <= level && level <= found.maxSupportedVersion)
      continue
    const range =
      found === undefined ? 'none' : `${found.minSupportedVersion} to ${found.maxSupportedVersion}`
    const problem = `the cluster runs ${name} at level ${level}, the broker supports ${range}`
    throw new Rejection('UNSUPPORTED_VERSION', `Cannot register broker ${request.brokerId}: ${problem}`)
  }
}

/**
 * Whether a new registration comes from the same data directory as the current one. Only one process can lock a directory, so the
 * registered process has then exited, even if its session has not expired. The request cannot be a late one from that process:
 * once a new incarnation has connected, nothing more is delivered from the old one (rpc/peer-sessions.ts).
 */
function isSameDisk(current: BrokerImage, { logDirs }: RegisterBroker): boolean {
  return logDirs.length > 0 && logDirs.every((id) => id !== ZERO_UUID && current.logDirs.includes(id))
}

/**
 * Whether a registration may come from a copy of the broker's data directory on another host, so that the registered process may
 * still be running. The active controller's own broker never counts as a copy, because its peers have elected it.
 */
function mayBeCopy(current: BrokerImage, request: RegisterBroker, { settings }: DecisionContext): boolean {
  if (request.brokerId === settings.nodeId || request.previousBrokerEpoch === current.epoch) return false
  return !request.listeners.some(({ host }) => current.listeners.some((listener) => listener.host === host))
}

function checkRegistration(request: RegisterBroker): void {
  const { brokerId, incarnationId, listeners, rack, logDirs, features = [] } = request
  const reject = (problem: string): never => {
    throw new Rejection('INVALID_REGISTRATION', `Cannot register broker ${brokerId}: ${problem}`)
  }
  if (!Number.isInteger(brokerId) || brokerId < 0 || brokerId >= 2 ** 31)
    reject('its id must be from 0 to 2147483647')
  if (!isUuidText(incarnationId) || incarnationId === ZERO_UUID) reject('it has no incarnation id')
  if (listeners.length === 0) reject('it has no listener')
  const counts = [listeners.length, logDirs.length, features.length]
  if (counts.some((count) => count > REGISTRATION_ITEMS_MAX))
    reject(`it has more than ${REGISTRATION_ITEMS_MAX} listeners, directories or features`)
  if (new Set(listeners.map(({ name }) => name)).size < listeners.length)
    reject('two listeners have the same name')
  const texts = [
    rack ?? '',
    ...listeners.flatMap(({ name, host }) => [name, host]),
    ...features.map(({ name }) => name),
  ]
  if (texts.some((text) => text.length > REGISTRATION_TEXT_LENGTH_MAX)) {
    reject(`a name is longer than ${REGISTRATION_TEXT_LENGTH_MAX} characters`)
  }
  if (listeners.some(({ port }) => port < 1 || port > 65_535)) reject('a listener has no port')
}

function heartbeat(request: BrokerHeartbeat, context: DecisionContext): Decision<BrokerHeartbeatResult> {
  // A broker epoch beyond this metadata means that this controller has been replaced, or restored from an old copy. Return
  // NOT_CONTROLLER, because any other error would make the broker exit.
  if (request.brokerEpoch >= context.image.endOffset)
    throw new Rejection(
      'NOT_CONTROLLER',
      `Broker ${request.brokerId} has newer metadata than this controller`,
    )
  const broker = getBroker(request.brokerId, context)
  if (broker.epoch !== request.brokerEpoch) {
    throw new Rejection(
      'STALE_BROKER_EPOCH',
      `Broker ${broker.id} has epoch ${broker.epoch}, but the heartbeat has epoch ${request.brokerEpoch}`,
    )
  }
  // A broker that has applied its own registration has also applied every decision about its previous incarnation.
  const isCaughtUp = request.metadataEndOffset > broker.epoch
  if (request.wantsShutdown) return shutDown(broker, isCaughtUp, context)
  const disks = context.diskConditions()
  const isStalled = isStalledAlone(broker.id, context.image, disks)
  // A broker in controlled shutdown is never unfenced; only its next incarnation is.
  const shouldBeFenced = broker.isInControlledShutdown
    ? broker.isFenced
    : request.wantsFence || isStalled || (broker.isFenced && !isCaughtUp)
  const records =
    shouldBeFenced === broker.isFenced
      ? []
      : shouldBeFenced
        ? fence(broker, context)
        : unfence(broker, context)
  // Report a broker whose metadata has stalled as not caught up. It cannot detect that itself, and shows this flag in /readyz.
  const isFollowing = isCaughtUp && !context.isMetadataStalled(broker.id)
  const isSlow = isFarSlower(broker, disks)
  if (isSlow !== (broker.isDiskSlow === true)) {
    const { id: brokerId, epoch: brokerEpoch } = broker
    records.push({ kind: 'brokerRegistrationChange', brokerId, brokerEpoch, diskSlow: isSlow ? 1 : -1 })
  }
  return {
    records,
    response: heartbeatResult({ isCaughtUp: isFollowing, isFenced: shouldBeFenced, mayShutDown: false }),
  }
}

/**
 * Handles a controlled shutdown by moving the broker's leaderships. Once all live brokers know the new leaders, the broker is
 * fenced, and the partitions that only it could lead go offline.
 */
function shutDown(
  broker: BrokerImage,
  isCaughtUp: boolean,
  context: DecisionContext,
): Decision<BrokerHeartbeatResult> {
  if (broker.isFenced)
    return { records: [], response: heartbeatResult({ isCaughtUp, isFenced: true, mayShutDown: true }) }
  const moves = electForShutdown(broker.id, context)
  if (moves.length > 0) {
    const shutdownRecords: MetadataRecordInput[] = broker.isInControlledShutdown
      ? []
      : [
          {
            kind: 'brokerRegistrationChange',
            brokerId: broker.id,
            brokerEpoch: broker.epoch,
            inControlledShutdown: 1,
          },
        ]
    const records = [...shutdownRecords, ...moves]
    return { records, response: heartbeatResult({ isCaughtUp, isFenced: false, mayShutDown: false }) }
  }
  if (broker.isInControlledShutdown && !context.isShutdownPropagated(broker.id))
    return { records: [], response: heartbeatResult({ isCaughtUp, isFenced: false, mayShutDown: false }) }
  return {
    records: fence(broker, context),
    response: heartbeatResult({ isCaughtUp, isFenced: true, mayShutDown: true }),
  }
}

function heartbeatResult(
  fields: Pick<BrokerHeartbeatResult, 'isCaughtUp' | 'isFenced' | 'mayShutDown'>,
): BrokerHeartbeatResult {
  return { error: 'NONE', errorMessage: null, ...fields }
}

function unregister({ brokerId }: UnregisterBroker, context: DecisionContext): Decision<BrokerUnregistered> {
  const broker = getBroker(brokerId, context)
  if (!broker.isFenced)
    throw new Rejection('INVALID_REQUEST', `Broker ${brokerId} is still running: stop it first`)
  const heldCount = replicaCountOf(brokerId, context)
  if (heldCount > 0) {
    const problem = `it holds replicas of ${heldCount} partitions, which must be moved to other brokers first`
    throw new Rejection('INVALID_REQUEST', `Cannot unregister broker ${brokerId}: ${problem}`)
  }
  return { records: removalOf(broker, context), response: { error: 'NONE', errorMessage: null } }
}

function replicaCountOf(brokerId: number, { image }: DecisionContext): number {
  let count = 0
  for (const topic of image.topicsById.values())
    for (const { replicas } of topic.partitions) if (replicas.includes(brokerId)) count++
  return count
}

function fence(broker: BrokerImage, context: DecisionContext): MetadataRecordInput[] {
  return [change(broker, 1), ...removeFromPartitions(broker.id, () => 'nothing', context)]
}

function unfence(broker: BrokerImage, context: DecisionContext): MetadataRecordInput[] {
  return [change(broker, -1), ...electForUnfenced(broker.id, context)]
}

function change(broker: BrokerImage, fenced: 1 | -1): MetadataRecordInput {
  return { kind: 'brokerRegistrationChange', brokerId: broker.id, brokerEpoch: broker.epoch, fenced }
}

function getBroker(brokerId: number, { image }: DecisionContext): BrokerImage {
  const broker = image.brokers.get(brokerId)
  if (broker === undefined)
    throw new Rejection('BROKER_ID_NOT_REGISTERED', `Broker ${brokerId} is not registered`)
  return broker
}

function attempt<Q, R>(operation: Operation<Q, R>, request: Q, task: () => Decision<R>): Decision<R> {
  try {
    return task()
  } catch (error) {
    if (!(error instanceof Rejection)) throw error
    return { records: [], response: operation.reject(request, error.error, error.message) }
  }
}
