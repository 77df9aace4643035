/**
 * Finds out which live brokers this one can reach. The heartbeat carries the result to the controller, which moves leaderships that
 * cannot commit (controller/unreachable-leaders.ts). Control plane.
 *
 * Probing starts only when a leader stops responding to fetches, or when the controller requests it because another broker has
 * found such a leader.
 *
 * Invariants:
 * - A broker is marked reachable or unreachable only after several consecutive probes. Probes are counted, not timed, so a pause
 *   of this process marks no broker unreachable.
 * - Probing continues while any broker is unreachable, also after it has lost its leaderships.
 */
import type { Reach } from '../../controller/unreachable-leaders.ts'
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import { liveBrokers, type ClusterImage } from '../../metadata/cluster-image.ts'

/**
 * The number of consecutive probes with the same result after which a broker is marked reachable or unreachable. They span a
 * session timeout, so a broker that is down is fenced first.
 */
const CONSECUTIVE_PROBES = 3
/** The shortest probe interval: twice the wait of an idle fetch, so that a working leader responds in every interval. */
const INTERVAL_MS_MIN = 1000

export interface ReachabilityProbesOptions {
  readonly nodeId: number
  readonly sessionMs: number
  /** Probes a broker. Resolves within the probe interval, to whether the broker responded. */
  readonly probe: (brokerId: number) => Promise<boolean>
  readonly image: () => ClusterImage
  /** Whether a leader has sent no fetch response since the last call. */
  readonly hasUnresponsiveLeader: () => boolean
  readonly isRequested: () => boolean
  readonly onChanged: () => void
  /** Called once per probe interval. */
  readonly onInterval?: () => void
}

interface Link {
  isUnreachable: boolean
  /** The number of consecutive probes that contradict `isUnreachable`. */
  contraryCount: number
}

export function probeIntervalMs(sessionMs: number): number {
  return Math.max(INTERVAL_MS_MIN, Math.ceil(sessionMs / CONSECUTIVE_PROBES))
}

export class ReachabilityProbes {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #options: ReachabilityProbesOptions
  readonly #intervalMs: number
  /** The probe state by broker ID. A broker gets an entry when its first probe ends. */
  readonly #links = new Map<number, Link>()
  #cancel: Cancel = () => undefined
  #isStopped = false

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, options: ReachabilityProbesOptions) {
    this.#ports = ports
    this.#options = options
    this.#intervalMs = probeIntervalMs(options.sessionMs)
  }

  /**
   * The reachable and the unreachable brokers. A broker whose latest probe failed, but that is not yet marked unreachable, is in
   * neither list.
   */
  get reach(): Reach {
    const idsOf = (holds: (link: Link) => boolean): number[] =>
      [...this.#links].flatMap(([id, link]) => (holds(link) ? [id] : []))
    return {
      reachableIds: idsOf(({ isUnreachable, contraryCount }) => !isUnreachable && contraryCount === 0),
      unreachableIds: idsOf(({ isUnreachable }) => isUnreachable),
    }
  }

  start(): void {
    if (this.#isStopped) return
    this.#cancel = this.#ports.clock.after(this.#intervalMs, () => {
      this.start()
      this.#probeIfNeeded()
      this.#options.onInterval?.()
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#cancel()
  }

  #probeIfNeeded(): void {
    const { nodeId, hasUnresponsiveLeader, isRequested, probe } = this.#options
    const image = this.#options.image()
    const ids = liveBrokers(image).flatMap(({ id }) => (id === nodeId ? [] : [id]))
    for (const id of this.#links.keys()) if (!ids.includes(id)) this.#links.delete(id)
    const isNeeded =
      hasUnresponsiveLeader() || isRequested() || this.reach.reachableIds.length < this.#links.size
    if (!isNeeded) this.#links.clear()
    else for (const id of ids) void probe(id).then((hasResponded) => this.#record(id, hasResponded))
  }

  #record(brokerId: number, hasResponded: boolean): void {
    if (this.#isStopped) return
    const link = this.#links.get(brokerId) ?? { isUnreachable: false, contraryCount: 0 }
    this.#links.set(brokerId, link)
    link.contraryCount = hasResponded === link.isUnreachable ? link.contraryCount + 1 : 0
    if (link.contraryCount < CONSECUTIVE_PROBES) return
    link.isUnreachable = !hasResponded
    link.contraryCount = 0
    const { logger } = this.#ports
    if (hasResponded) logger.info('A broker is reachable again', { event: 'peer.reachable', brokerId })
    else
      logger.warn(
        'Cannot reach a broker that is not fenced: it does not respond. Check its advertised listeners and the firewall',
        { event: 'peer.unreachable', brokerId },
      )
    this.#options.onChanged()
  }
}
