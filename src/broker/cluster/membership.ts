/**
 * Manages this broker's membership in the cluster: registration, heartbeats and controlled shutdown (KIP-631).
 *
 *   join ─► registered (fenced) ── heartbeats, metadata in effect ──► live ── leave: leaderships move ──► gone
 *
 * Control plane. Requests go to the active controller, and are retried while there is none.
 *
 * Invariants:
 * - One heartbeat is in flight at a time. It reports the metadata offset that this broker has applied, never
 *   one that was only fetched.
 * - A broker whose epoch the controller does not know any more has been replaced by another process: it stops at once.
 */
import { sleep, within } from '../../base/wait.ts'
import type { DiskCondition } from '../../controller/disk-conditions.ts'
import { NOT_PROBED, type Reach } from '../../controller/unreachable-leaders.ts'
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import { FLOOR_LEVEL } from '../../metadata/features.ts'
import { errorByCode, errorCode } from '../../protocol/errors.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { BrokerError } from '../broker-error.ts'
import { FINALIZE_REMEDY } from './migration-guard.ts'

/** The part of the controller gateway that this class needs. It rejects if no controller was reached in time. */
export interface MembershipGateway {
  /** The leader of the metadata quorum, as far as this node knows. */
  readonly leaderId?: number | null
  call<A extends 'BrokerRegistration' | 'BrokerHeartbeat'>(
    api: A,
    request: RequestOf<A>,
    timeoutMs: number,
  ): Promise<ResponseOf<A>>
}

export interface MembershipOptions {
  readonly registration: Omit<
    RequestOf<'BrokerRegistration'>,
    'previousBrokerEpoch' | 'areLogsVerified' | 'missingLogs'
  >
  /** What startup has found in the data directory. @internal */
  readonly logs?: Pick<RequestOf<'BrokerRegistration'>, 'areLogsVerified' | 'missingLogs'>
  /** The broker epoch of the previous incarnation if it stopped cleanly. Otherwise -1, because its unsynced data may be lost. */
  readonly previousBrokerEpoch: number
  /**
   * Whether the controller is in this process and there is no other broker. No periodic heartbeats are needed
   * then.
   */
  readonly isAlone: boolean
  readonly heartbeatMs: number
  readonly sessionMs: number
  /** The quorum's leader epoch, as far as this node knows it. */
  readonly controllerEpoch: () => number
  /** The offset after the last metadata record that this broker has applied. */
  readonly metadataEndOffset: () => number
  /** The metadata offset below which this broker has also created and removed the partition logs. Default: `metadataEndOffset`. */
  readonly openedEndOffset?: () => number
  readonly disk?: () => DiskCondition
  readonly reach?: () => Reach
  /** Whether another broker could take over this broker's leaderships, as far as this broker knows. */
  readonly hasHeirs: () => boolean
  /**
   * Whether a partition that cannot commit without this broker still has no commit point (a recorded position that covers every
   * committed record). @internal
   */
  readonly awaitsCommitPoints?: () => boolean
  /** Called when the controller no longer recognizes this process's broker epoch. */
  readonly onReplaced: (error: BrokerError) => void
  readonly onFenced?: () => void
}

/** The first and the longest backoff between two registration attempts, in ms. */
const RETRY_MIN_MS = 50
const RETRY_MAX_MS = 1000
/** How long a stopping broker waits for its leaderships to move, in ms. The second limit applies while no controller responds. */
const LEAVE_MS = 10_000
const LEAVE_WITHOUT_CONTROLLER_MS = 1000
/**
 * The number of disk syncs and round trips by which a stopping broker extends its wait for the controller, which responds only
 * after up to two commits. `LEAVE_EXTRA_MS_MAX` limits the extension.
 */
const LEAVE_STEPS = 6
const LEAVE_EXTRA_MS_MAX = 4000
/**
 * How long a stopping broker waits for a controller when no other broker can take over. A controlled shutdown then only saves the
 * next incarnation from waiting for the session to expire.
 */
const LEAVE_WITHOUT_HEIRS_MS = 200
/**
 * How long a stopping broker keeps its voter running so that the partitions' commit points can be recorded, in ms. The wait is
 * limited because a partition's leader may be dead.
 */
const COMMIT_POINTS_MS = 3000

const ADVICE: ReadonlyMap<string, string> = new Map([
  [
    'DUPLICATE_BROKER_REGISTRATION',
    'another process runs under this node.id. Stop it, or give this one another',
  ],
  [
    'UNSUPPORTED_VERSION',
    `the cluster is below feature level ${FLOOR_LEVEL}, unless it runs a newer release than this node. ${FINALIZE_REMEDY}`,
  ],
  [
    'INCONSISTENT_CLUSTER_ID',
    'the controller belongs to another cluster. Set cluster.id to that of the cluster',
  ],
])

/** The transient errors that are reported while a start waits, each with its explanation. */
const OBSTACLES: ReadonlyMap<string, string> = new Map([
  [
    'DUPLICATE_BROKER_REGISTRATION',
    'another process with this node.id still has a session with the controller',
  ],
  [
    'KAFKA_STORAGE_ERROR',
    'the controller’s disk is full or it has too many open files: see the log of that node',
  ],
])

/**
 * A heartbeat that the controller has acknowledged. It grants a lease (a period in which the controller does not move this
 * broker's leaderships) once this broker has applied the metadata up to `metadataEndOffset`, the committed offset at that time.
 */
interface AcknowledgedHeartbeat {
  readonly sentMs: number
  readonly metadataEndOffset: number
  /** The value of `#revocationCount` when the heartbeat was sent. */
  readonly revocationCount: number
  readonly isFromItself: boolean
}

export class Membership {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #gateway: MembershipGateway
  readonly #options: MembershipOptions
  #brokerEpoch = -1
  #cancelBeat: Cancel = () => undefined
  #beating: Promise<void> | null = null
  /** True if another heartbeat must follow at once, because something changed while one was in flight. */
  #isBeatDue = false
  #hasStarted = false
  #isStopped = false
  #isLive = false
  #isCaughtUp = true
  #shouldProbe = false
  /**
   * The send time of the last request that the controller responded to. The controller's session timeout for this broker started
   * no earlier than this.
   */
  #heardAtMs = 0
  /** How long the last heartbeat with a response took. */
  #roundTripMs = 0
  /** Counts calls of `revokeLease`. */
  #revocationCount = 0
  #newestLease: AcknowledgedHeartbeat = {
    sentMs: 0,
    metadataEndOffset: 0,
    revocationCount: 0,
    isFromItself: false,
  }
  /** The previous leadership lease. It stays in force until the broker has applied the metadata that `#newestLease` requires. */
  #earlierLease = this.#newestLease
  #obstacle: string | null = null
  #pausing: AbortController | null = null
  #whenLive: (() => void)[] = []

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    gateway: MembershipGateway,
    options: MembershipOptions,
  ) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#gateway = gateway
    this.#options = options
  }

  /** Epoch of this incarnation; -1 before it is registered. */
  get brokerEpoch(): number {
    return this.#brokerEpoch
  }

  /** Why a reachable controller has not registered this broker yet, or null. */
  get obstacle(): string | null {
    return this.#obstacle
  }

  /**
   * Whether the session with the controller has certainly not expired. Once it expires, the controller fences this broker and
   * elects other leaders.
   */
  get isHeard(): boolean {
    return this.#isWithinSession(this.#heardAtMs)
  }

  /** Whether the controller's last response said that the broker is not fenced. */
  get isLive(): boolean {
    return this.#isLive
  }

  /** Whether the controller's last response asked this broker to probe the other brokers. */
  get shouldProbe(): boolean {
    return this.#shouldProbe
  }

  /**
   * Whether this broker holds a lease: the controller cannot yet have moved its leaderships because the broker seemed
   * unresponsive, dead or stalled on metadata.
   */
  get hasLease(): boolean {
    const { sentMs, revocationCount, isFromItself } = this.#lease
    // A leadership lease that this node granted itself as controller ends when it stops being the controller. An isolated
    // controller keeps renewing its own session until it resigns, possibly after its successor has started the session timeout.
    if (isFromItself && !this.#isController) return false
    return this.#isWithinSession(sentMs) && revocationCount === this.#revocationCount
  }

  get #lease(): AcknowledgedHeartbeat {
    const isBehind = this.#options.metadataEndOffset() < this.#newestLease.metadataEndOffset
    return isBehind ? this.#earlierLease : this.#newestLease
  }

  #isWithinSession(sinceMs: number): boolean {
    return this.#options.isAlone || this.#clock.monotonicMs() - sinceMs < this.#options.sessionMs
  }

  #recordResponse(lease: Omit<AcknowledgedHeartbeat, 'isFromItself'>): void {
    this.#heardAtMs = lease.sentMs
    // Do not replace a lease that still waits for its metadata, or a broker that is always slightly behind would never get a lease.
    if (this.#lease !== this.#newestLease && this.#isWithinSession(this.#newestLease.sentMs)) return
    this.#earlierLease = this.#lease
    this.#newestLease = { ...lease, isFromItself: this.#isController }
  }

  get #isController(): boolean {
    return this.#gateway.leaderId === this.#options.registration.brokerId
  }

  /**
   * Revokes the lease after all connections to a node were lost, because that node may conclude that this broker has exited. The
   * next heartbeat renews the lease.
   */
  revokeLease(): void {
    this.#revocationCount++
    this.beatNow()
  }

  /** Why the broker is not a full member of the cluster; null if it is. */
  unreadiness(): string | null {
    if (!this.isHeard) return 'The broker has no live session with the controller'
    if (!this.#isLive) return 'The controller has fenced the broker'
    if (!this.#isCaughtUp)
      return 'Cannot replicate the metadata log: no progress within broker.session.timeout.ms'
    return null
  }

  /**
   * Registers the broker. It retries every failure that can end by itself, such as a controller's full disk.
   *
   * @throws {BrokerError} `BROKER_NOT_REGISTERED`: the controller has rejected this broker.
   */
  async join(): Promise<void> {
    const { registration, previousBrokerEpoch, sessionMs } = this.#options
    const { logs = { areLogsVerified: false, missingLogs: [] } } = this.#options
    let taken = { controllerEpoch: -1, sinceMs: Infinity }
    let pauseMs = RETRY_MIN_MS
    while (!this.#isStopped) {
      const sentMs = this.#clock.monotonicMs()
      const found = await this.#ask(
        'BrokerRegistration',
        { ...registration, ...logs, previousBrokerEpoch },
        this.#options.sessionMs,
      )
      // Count only the time in which the controller was responding, because a controller does not count its own pauses toward a
      // session's expiry.
      const nowMs = this.#clock.monotonicMs()
      taken.sinceMs = typeof found === 'string' ? nowMs + pauseMs : taken.sinceMs + nowMs - sentMs
      if (typeof found !== 'string') {
        const { name, retriable } = errorByCode(found.errorCode)
        if (name === 'NONE') {
          this.#brokerEpoch = found.brokerEpoch
          this.#obstacle = null
          this.#recordResponse({ sentMs, metadataEndOffset: 0, revocationCount: 0 })
          return
        }
        // The session of a dead process with this ID must expire first, which takes the controller's session timeout. Each new
        // controller restarts that timeout.
        const isTaken = name === 'DUPLICATE_BROKER_REGISTRATION'
        const controllerEpoch = this.#options.controllerEpoch()
        if (isTaken && controllerEpoch !== taken.controllerEpoch) taken = { controllerEpoch, sinceMs: nowMs }
        const longestSessionMs = Math.max(sessionMs, found.sessionTimeoutMs)
        const isTemporary = isTaken ? nowMs - taken.sinceMs < 2 * longestSessionMs : retriable
        if (!isTemporary) throw refused(registration, name)
        this.#obstacle = OBSTACLES.get(name) ?? null
      }
      await this.#pause(pauseMs)
      pauseMs = Math.min(pauseMs * 2, RETRY_MAX_MS)
    }
    throw new BrokerError('BROKER_NOT_REGISTERED', 'Cannot register the broker: it is stopping')
  }

  /** Begins to send heartbeats. */
  start(): void {
    this.#hasStarted = true
    this.#beat()
  }

  /** Sends a heartbeat at once, to report a change that the controller is waiting for. */
  beatNow(): void {
    if (this.#isStopped || !this.#hasStarted) return
    this.#isBeatDue = true
    if (this.#beating !== null) return
    this.#cancelBeat()
    this.#beat()
  }

  /** Resolves when the controller has unfenced this broker. */
  live(): Promise<void> {
    if (this.#isLive) return Promise.resolve()
    return new Promise((resolve) => this.#whenLive.push(resolve))
  }

  /**
   * Performs a controlled shutdown, in which the controller moves this broker's leaderships to other brokers. Resolves when that
   * is done or has timed out. After a timeout, new leaders are elected only when the session expires.
   */
  async leave(): Promise<void> {
    if (this.#brokerEpoch < 0) return
    this.stop()
    await this.#beating
    const startedMs = this.#clock.monotonicMs()
    let heardMs = startedMs
    const stepMs = this.#roundTripMs + (this.#options.disk?.().syncMs ?? 0)
    const extraMs = Math.min(LEAVE_STEPS * stepMs, LEAVE_EXTRA_MS_MAX)
    for (;;) {
      const patienceMs = this.#options.hasHeirs()
        ? LEAVE_WITHOUT_CONTROLLER_MS + extraMs
        : LEAVE_WITHOUT_HEIRS_MS
      const found = await this.#heartbeatToLeave(patienceMs)
      const nowMs = this.#clock.monotonicMs()
      const name = typeof found === 'string' ? 'NOT_CONTROLLER' : errorByCode(found.errorCode).name
      if (name === 'STALE_BROKER_EPOCH') return
      if (typeof found !== 'string' && found.shouldShutDown) return this.#awaitCommitPoints(patienceMs)
      if (name !== 'NOT_CONTROLLER') heardMs = nowMs
      if (nowMs - startedMs >= LEAVE_MS || nowMs - heardMs >= patienceMs) {
        // Warn only if another broker could take over. When the whole cluster stops, the last brokers have no controller and need none.
        if (this.#options.hasHeirs())
          this.#logger.warn(
            'Cannot complete the controlled shutdown: the controller did not confirm it; new leaders are elected when the session expires',
            { event: 'broker.controlled_shutdown_failed', nodeId: this.#options.registration.brokerId },
          )
        return
      }
      await this.#pause(RETRY_MIN_MS)
    }
  }

  /**
   * Waits until the controller has recorded a commit point (a log position that covers every committed record) for each stopped
   * partition, because the quorum may need this node's vote for that. Heartbeats during the wait only check that there still is a
   * controller.
   */
  async #awaitCommitPoints(patienceMs: number): Promise<void> {
    const { awaitsCommitPoints = (): boolean => false, registration } = this.#options
    const deadlineMs = this.#clock.monotonicMs() + COMMIT_POINTS_MS
    while (awaitsCommitPoints()) {
      if (this.#clock.monotonicMs() >= deadlineMs) {
        this.#logger.warn(
          'Cannot confirm the commit points of stopped partitions: the wait timed out; their next election may need two in-sync replicas',
          { event: 'broker.commit_points_missing', nodeId: registration.brokerId },
        )
        return
      }
      const found = await this.#heartbeatToLeave(patienceMs)
      if (typeof found === 'string' || !found.shouldShutDown) return
      if (awaitsCommitPoints()) await this.#pause(RETRY_MIN_MS)
    }
  }

  /** Stops the membership and reports `BROKER_REPLACED`. Called when the cluster no longer recognizes this process's broker epoch. */
  replaced(errorName: string): void {
    if (this.#isStopped) return
    this.stop()
    this.#options.onReplaced(
      new BrokerError(
        'BROKER_REPLACED',
        `Cannot continue as broker ${this.#options.registration.brokerId}: its registration has ended (${errorName}). Another process has registered with this id, the broker was removed from the cluster, or the quorum was recovered`,
      ),
    )
  }

  /** Stops the heartbeats, and aborts a registration in progress. */
  stop(): void {
    this.#isStopped = true
    this.#cancelBeat()
    this.#pausing?.abort()
  }

  #beat(): void {
    this.#isBeatDue = false
    const revocationCount = this.#revocationCount
    this.#beating = this.#beatOnce().finally(() => {
      this.#beating = null
      if (this.#isStopped || (this.#options.isAlone && this.#isLive)) return
      const isDue = this.#isBeatDue && revocationCount === this.#revocationCount
      // Until the broker is unfenced, it sends heartbeats often, because any response may unfence it.
      const isRoutine = this.#isLive && revocationCount === this.#revocationCount
      const delayMs = isDue ? 0 : isRoutine ? this.#options.heartbeatMs : RETRY_MIN_MS
      this.#cancelBeat = this.#clock.after(delayMs, () => this.#beat())
    })
  }

  async #beatOnce(): Promise<void> {
    const sentMs = this.#clock.monotonicMs()
    const revocationCount = this.#revocationCount
    const found = await this.#heartbeat(false, this.#options.heartbeatMs)
    if (typeof found === 'string') return
    const { name } = errorByCode(found.errorCode)
    if (name === 'STALE_BROKER_EPOCH' || name === 'BROKER_ID_NOT_REGISTERED') {
      this.replaced(name)
      return
    }
    if (found.errorCode !== errorCode('NONE')) return
    this.#recordResponse({ sentMs, metadataEndOffset: found.metadataEndOffset, revocationCount })
    this.#roundTripMs = this.#clock.monotonicMs() - sentMs
    this.#isCaughtUp = found.isCaughtUp
    this.#shouldProbe = found.shouldProbe
    this.#setLive(!found.isFenced)
  }

  #setLive(isLive: boolean): void {
    if (isLive === this.#isLive) return
    this.#isLive = isLive
    if (!isLive) {
      this.#logger.warn('The controller fenced this broker; it leads no partition until it has caught up', {
        event: 'broker.fenced',
        nodeId: this.#options.registration.brokerId,
      })
      this.#options.onFenced?.()
      return
    }
    for (const resolve of this.#whenLive.splice(0)) resolve()
  }

  #heartbeat(wantShutDown: boolean, timeoutMs: number): Promise<ResponseOf<'BrokerHeartbeat'> | string> {
    const { metadataEndOffset, openedEndOffset = metadataEndOffset, disk } = this.#options
    const { isStalled = false, syncMs = 0 } = disk?.() ?? {}
    const { reachableIds, unreachableIds } = this.#options.reach?.() ?? NOT_PROBED
    const request = {
      brokerId: this.#options.registration.brokerId,
      brokerEpoch: this.#brokerEpoch,
      currentMetadataOffset: metadataEndOffset() - 1,
      openedMetadataOffset: openedEndOffset() - 1,
      isDiskStalled: isStalled,
      diskSyncMs: syncMs,
      minInsyncReplicas: this.#options.registration.minInsyncReplicas,
      reachableBrokers: [...reachableIds],
      unreachableBrokers: [...unreachableIds],
      wantFence: false,
      wantShutDown,
      offlineLogDirs: [],
    }
    return this.#ask('BrokerHeartbeat', request, timeoutMs)
  }

  /** @returns The response, or a text that explains why there is none. */
  async #ask<A extends 'BrokerRegistration' | 'BrokerHeartbeat'>(
    api: A,
    request: RequestOf<A>,
    timeoutMs: number,
  ): Promise<ResponseOf<A> | string> {
    try {
      return await this.#gateway.call(api, request, timeoutMs)
    } catch (error) {
      return error instanceof Error ? error.message : String(error)
    }
  }

  /**
   * Sends a shutdown heartbeat under a timeout of its own, because a controller in this process that has lost its majority
   * responds only once it notices the loss.
   */
  async #heartbeatToLeave(timeoutMs: number): Promise<ResponseOf<'BrokerHeartbeat'> | string> {
    return (await within(this.#clock, timeoutMs, this.#heartbeat(true, timeoutMs))) ?? 'The request timed out'
  }

  #pause(ms: number): Promise<void> {
    this.#pausing = new AbortController()
    return sleep(this.#clock, ms, this.#pausing.signal)
  }
}

function refused(
  { brokerId, isDedicatedController }: MembershipOptions['registration'],
  name: string,
): BrokerError {
  if (isDedicatedController && name === 'INVALID_REGISTRATION') {
    const cause = `it holds replicas. Start it with the broker role, and run  \`millrace broker decommission ${brokerId} --drain-only\``
    return new BrokerError(
      'BROKER_NOT_REGISTERED',
      `Cannot start node ${brokerId} as a dedicated controller: ${cause}`,
    )
  }
  const advice = ADVICE.get(name) ?? `the controller returned ${name}`
  return new BrokerError('BROKER_NOT_REGISTERED', `Cannot register broker ${brokerId}: ${advice}`)
}
