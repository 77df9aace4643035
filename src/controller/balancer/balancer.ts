/**
 * The active controller's balancer: serves BalanceCluster and drives the current run. Control plane.
 *
 *   measure disks ──> plan ──> start some moves each round ──> plan again ── nothing left ──> finished
 *
 * The goal and the moves in progress are in the metadata log (run-steps.ts). The moves that have not started are only in memory: a new
 * controller, a change of the brokers and a lost write all lead to a new plan, which counts moves in progress as done.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Clock, Logger } from '../../env/index.ts'
import { liveBrokers, type ClusterImage } from '../../metadata/cluster-image.ts'
import { balancerConfigOf, balancerConfigShape, isExcluded } from '../../metadata/config-runtime.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import type { BalanceRun } from '../../metadata/management-records.ts'
import type { MetadataRecordInput } from '../../metadata/records.ts'
import { findFullTarget, targetsOf } from '../../placement/disk-room.ts'
import type { PlanGoal } from '../../placement/plan-replicas.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { BalanceAction } from '../../protocol/messages/balance-cluster.ts'
import { NOT_ACTIVE } from '../command-processor.ts'
import { isAvailable } from '../elections.ts'
import { outcomeOf, Rejection, SUCCESS, type DecisionContext, type Operation } from '../operation.ts'
import {
  planCluster,
  refusal,
  targetBrokers,
  type BalanceGoal,
  type ClusterPlan,
  type DiskUsage,
  type Move,
} from './cluster-plan.ts'
import { activeRun, advanceRun, beginRun, bytesOf, cancelRun, endRun } from './run-steps.ts'

type Request = RequestOf<'BalanceCluster'>
type Response = ResponseOf<'BalanceCluster'>

export interface BalancerHost {
  readonly staticEntries: ConfigEntries
  isActive(): boolean
  /** The newest committed image. */
  image(): ClusterImage
  decide<Q, R>(operation: Operation<Q, R>, request: Q): Promise<R>
  /** Gets a broker's disk usage. Resolves with null if the broker does not respond in time. */
  measure(brokerId: number): Promise<DiskUsage | null>
}

const LISTED_MOVES_MAX = 10_000
const REQUESTS_WAITING_MAX = 16
/** Interval between checks of the target disks during a run, and between attempts to plan. */
const RECHECK_MS = 5000
const DEFAULT_GOAL: BalanceGoal = { excludedBrokers: [], minReplicationFactor: 0, allowSharedRacks: false }

export function rejectBalance(error: ErrorName, message: string | null): Response {
  return {
    throttleTimeMs: 0,
    ...outcomeOf(error, message),
    state: 0,
    isContinuous: false,
    reason: null,
    throttleBytesPerSecond: 0,
    totalCount: 0,
    totalBytes: 0,
    doneCount: 0,
    doneBytes: 0,
    replicaMoveCount: 0,
    moves: [],
    brokers: [],
  }
}

export class Balancer {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #host: BalancerHost
  /** Runs requests and balancer rounds one at a time, so that none changes the run while another waits for disk usage or a commit. */
  readonly #turns = new SerialQueue(REQUESTS_WAITING_MAX + 2)
  #requestCount = 0
  #isRoundDue = false
  /** The planned moves that have not started; null if there is no valid plan. */
  #waiting: readonly Move[] | null = null
  /** A fingerprint of the brokers for which the last plan was made. */
  #plannedFor = ''
  #nextCheckMs = 0
  /** Why the last attempt to plan failed. */
  #obstacle: string | null = null

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, host: BalancerHost) {
    this.#ports = ports
    this.#host = host
  }

  /** Call when the controller becomes active. */
  reset(): void {
    this.#waiting = null
    this.#plannedFor = ''
    this.#obstacle = null
  }

  async handle(request: Request): Promise<Response> {
    if (!this.#host.isActive()) return rejectBalance('NOT_CONTROLLER', NOT_ACTIVE)
    if (request.action === BalanceAction.DESCRIBE) return this.#describe()
    if (this.#requestCount >= REQUESTS_WAITING_MAX)
      return rejectBalance('REQUEST_TIMED_OUT', 'Too many balancer requests are waiting; try again')
    this.#requestCount++
    try {
      return await this.#turns.run(() => this.#serve(request))
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
      return rejectBalance(error.error, error.message)
    } finally {
      this.#requestCount--
    }
  }

  /**
   * Call every round of the controller. The work continues in the background, so an unresponsive broker
   * delays no fencing.
   */
  tick(): void {
    const image = this.#host.image()
    if (this.#isRoundDue) return
    if (activeRun(image) === null && !balancerConfigOf(image, this.#host.staticEntries).isContinuous) return
    this.#isRoundDue = true
    void this.#turns
      .run(() => this.#round())
      .catch((error: unknown) => this.#noteObstacle(error as Error))
      .finally(() => (this.#isRoundDue = false))
  }

  async #serve(request: Request): Promise<Response> {
    const { action, throttleBytesPerSecond: throttle } = request
    const image = this.#host.image()
    if (action === BalanceAction.CANCEL) {
      await this.#write(cancelRun)
      if (activeRun(image) !== null)
        this.#ports.logger.info('Cancelled the balancer run', { event: 'balancer.cancelled' })
      this.reset()
      return this.#describe()
    }
    if (action !== BalanceAction.PLAN && action !== BalanceAction.START)
      throw refusal('INVALID_REQUEST', `unknown action ${action}`)
    const throttleConfig = balancerConfigShape.throttleBytesPerSecond
    if (
      throttle !== 0 &&
      (!Number.isSafeInteger(throttle) || throttleConfig.parse(String(throttle)) === undefined)
    )
      throw refusal(
        'INVALID_REQUEST',
        `the throttle is ${throttle} bytes per second, and must be ${throttleConfig.allowed}`,
      )
    const run = activeRun(image) ?? DEFAULT_GOAL
    const goal: BalanceGoal = {
      excludedBrokers: [...new Set(request.excludedBrokers)],
      minReplicationFactor: request.minReplicationFactor || run.minReplicationFactor,
      allowSharedRacks: request.allowSharedRacks || run.allowSharedRacks,
    }
    const plan = await this.#plan(goal, 'disks')
    if (action === BalanceAction.START) await this.#begin(goal, throttle, plan)
    const { moves, brokers } = plan
    const status = this.#describe()
    return {
      ...status,
      throttleBytesPerSecond: throttle || status.throttleBytesPerSecond,
      totalCount: moves.length,
      totalBytes: bytesOf(moves),
      replicaMoveCount: moves.reduce((sum, move) => sum + targetsOf(move).length, 0),
      moves: this.#named(moves.slice(0, LISTED_MOVES_MAX)),
      brokers,
    }
  }

  async #begin(goal: BalanceGoal, throttle: number, { moves }: ClusterPlan): Promise<void> {
    this.#waiting = null
    await this.#write((context) => beginRun(context, goal, throttle, moves))
    this.#adopt(moves)
    this.#ports.logger.info('Started a balancer run', {
      event: 'balancer.started',
      partitions: moves.length,
      bytes: bytesOf(moves),
    })
  }

  async #round(): Promise<void> {
    if (!this.#host.isActive()) return
    const image = this.#host.image()
    const run = activeRun(image)
    const nowMs = this.#ports.clock.monotonicMs()
    const hasChanged = this.#plannedFor !== fingerprintOf(image)
    const isDue = hasChanged || nowMs >= this.#nextCheckMs
    if (hasChanged) this.#waiting = null
    this.#plannedFor = fingerprintOf(image)
    const { isContinuous, intervalMs } = balancerConfigOf(image, this.#host.staticEntries)
    if (isDue) this.#nextCheckMs = nowMs + (run === null ? intervalMs : RECHECK_MS)
    if (run !== null) return this.#continue(run, isDue)
    if (!isDue || !isContinuous) return
    const plan = await this.#plan(DEFAULT_GOAL, 'disks')
    this.#obstacle = null
    if (plan.moves.length > 0) await this.#begin(DEFAULT_GOAL, 0, plan)
  }

  async #continue(run: BalanceRun, isDue: boolean): Promise<void> {
    // Leave the excluded brokers out of the balancer's goal, because each broker's config already records whether it is excluded.
    const goal = { ...run, excludedBrokers: [] }
    try {
      if (isDue && run.moves.length > 0) await this.#checkTargets(run.moves)
      const isExhausted = this.#waiting?.length === 0 && run.moves.length === 0
      if (isExhausted || (isDue && this.#waiting === null)) {
        this.#waiting = null
        // Once all planned moves are done, plan again by replica counts only, ignoring partition sizes. Sizes keep changing under
        // load, so balancing by size might never end.
        const { moves } = await this.#plan(goal, isExhausted ? 'counts' : 'disks')
        this.#adopt(moves)
        if (moves.length + run.moves.length === 0) {
          await this.#end(run, null)
          return
        }
      }
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
      const isFinal = error.error === 'KAFKA_STORAGE_ERROR' || error.error.startsWith('INVALID_')
      if (isFinal) return this.#end(run, error.message)
      this.#noteObstacle(error)
    }
    const planned = this.#waiting
    let waiting: readonly Move[] = []
    this.#waiting = null
    await this.#write((context) => {
      const step = advanceRun(context, activeRun(context.image) ?? run, planned ?? [])
      waiting = step.waiting
      // If there is no plan, the number of remaining moves is unknown, so keep the totals that the balancer run has already recorded.
      return step.records.map((record) =>
        record.kind === 'balanceRun' && planned === null
          ? { ...record, totalCount: run.totalCount, totalBytes: run.totalBytes }
          : record,
      )
    })
    if (planned !== null) this.#waiting = waiting
  }

  async #end(run: BalanceRun, failure: string | null): Promise<void> {
    await this.#write((context) => endRun(context, run, failure === null ? 'finished' : 'failed', failure))
    this.#waiting = null
    this.#obstacle = null
    const { clock, logger } = this.#ports
    this.#nextCheckMs =
      clock.monotonicMs() + balancerConfigOf(this.#host.image(), this.#host.staticEntries).intervalMs
    if (failure === null)
      logger.info('Finished the balancer run', { event: 'balancer.finished', partitions: run.doneCount })
    else
      logger.warn('Cannot finish the balancer run; reverted its moves in progress', {
        event: 'balancer.failed',
        reason: failure,
      })
  }

  /** @throws {Rejection} If a disk that receives a copy has filled up. */
  async #checkTargets(moves: readonly Move[]): Promise<void> {
    const usage = await this.#measure(new Set(moves.flatMap(targetsOf)))
    const started = moves.map((move) => ({ ...move, sizeBytes: 0 }))
    const full = findFullTarget(started, (id) => usage.get(id)?.roomBytes ?? Infinity)
    if (full !== null)
      throw refusal('KAFKA_STORAGE_ERROR', `${full}. Free space there, or exclude the broker`)
  }

  async #plan(goal: BalanceGoal, depth: PlanGoal): Promise<ClusterPlan> {
    targetBrokers(this.#host.image(), goal)
    const usage = await this.#measure(this.#host.image().brokers.keys())
    return planCluster(this.#host.image(), usage, goal, depth)
  }

  async #measure(brokerIds: Iterable<number>): Promise<Map<number, DiskUsage>> {
    const ids = [...brokerIds].filter((id) => isAvailable(this.#host.image(), id))
    const found = await Promise.all(ids.map((id) => this.#host.measure(id)))
    return new Map(found.flatMap((usage, index) => (usage === null ? [] : [[ids[index]!, usage]])))
  }

  #adopt(moves: readonly Move[]): void {
    this.#waiting = moves
    this.#obstacle = null
    this.#plannedFor = fingerprintOf(this.#host.image())
    this.#nextCheckMs = this.#ports.clock.monotonicMs() + RECHECK_MS
  }

  /** @throws {Rejection} If the records are not known to be committed. */
  async #write(recordsOf: (context: DecisionContext) => MetadataRecordInput[]): Promise<void> {
    const operation: Operation<null, Rejection | null> = {
      decide: (_request, context) => ({ records: recordsOf(context), response: null }),
      reject: (_request, error, message) => new Rejection(error, message),
    }
    const rejection = await this.#host.decide(operation, null)
    if (rejection !== null) throw rejection
  }

  #noteObstacle({ message }: Error): void {
    if (message === this.#obstacle || !this.#host.isActive()) return
    this.#obstacle = message
    this.#ports.logger.warn('Cannot balance the cluster now; retrying later', {
      event: 'balancer.blocked',
      reason: message,
    })
  }

  #describe(): Response {
    const image = this.#host.image()
    const { isContinuous, throttleBytesPerSecond } = balancerConfigOf(image, this.#host.staticEntries)
    const run = activeRun(image)
    const idle = { ...rejectBalance('NONE', null), ...SUCCESS, isContinuous, throttleBytesPerSecond }
    const obstacle = run !== null || isContinuous ? this.#obstacle : null
    if (image.balanceRun === null) return { ...idle, reason: obstacle }
    const { state, reason, totalCount, totalBytes, doneCount, doneBytes, moves } = image.balanceRun
    const [stuck] = run !== null && moves.length === 0 ? this.#named(this.#waiting?.slice(0, 1) ?? []) : []
    return {
      ...idle,
      state,
      totalCount,
      totalBytes,
      doneCount,
      doneBytes,
      reason:
        reason ??
        obstacle ??
        (stuck === undefined || doneCount === 0
          ? null
          : `Waiting for the replicas of ${stuck.topic}-${stuck.partition} to be in sync`),
      throttleBytesPerSecond: (run?.throttleBytesPerSecond ?? 0) || throttleBytesPerSecond,
      moves: this.#named(moves),
    }
  }

  #named(moves: readonly Move[]): Response['moves'] {
    const { topicsById } = this.#host.image()
    return moves.flatMap(({ topicId, partitionId: partition, from, to, sizeBytes }) => {
      const topic = topicsById.get(topicId)?.name
      return topic === undefined ? [] : [{ topic, partition, from, to, sizeBytes }]
    })
  }
}

function fingerprintOf(image: ClusterImage): string {
  const live = liveBrokers(image).map(({ id }) => id)
  return `${live.join()} ${[...image.brokers.keys()].map((id) => (isExcluded(image, id) ? `-${id}` : id)).join()}`
}
