/**
 * Finds out which live brokers this one can reach. The heartbeat carries the result to the controller, which moves leaderships that
 * cannot commit (controller/unreachable-leaders.ts). Control plane.
 *
 * Nothing is probed until a leader stops responding to fetches, or the controller asks because another broker has found one.
 *
 * Invariants:
 * - A verdict changes only after several probes in a row. They are counted, not timed, so a pause of this process accuses no broker.
 * - Probing continues while any broker is unreachable, also after it has lost its leaderships.
 */
import type { Reach } from '../../controller/unreachable-leaders.ts'
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import { liveBrokers } from '../../metadata/cluster-image.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { isVersionFinalized, VersionLevel } from '../../metadata/features.ts'

/** Probes in a row that change a verdict. They take a session timeout, so a broker that is down is fenced first. */
const STREAK = 3
/** Twice the wait of an idle fetch, so that a working leader responds in every interval. */
const INTERVAL_MS_MIN = 1000

export interface ReachabilityProbesOptions {
  readonly nodeId: number
  readonly sessionMs: number
  /** Resolves within the interval, with whether the broker has responded. */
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
  /** The probes in a row that contradict `isUnreachable`. */
  contraryCount: number
}

export function probeIntervalMs(sessionMs: number): number {
  return Math.max(INTERVAL_MS_MIN, Math.ceil(sessionMs / STREAK))
}

export class ReachabilityProbes {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #options: ReachabilityProbesOptions
  readonly #intervalMs: number
  /** By broker ID, from the end of its first probe. */
  readonly #links = new Map<number, Link>()
  #cancel: Cancel = () => undefined
  #isStopped = false

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, options: ReachabilityProbesOptions) {
    this.#ports = ports
    this.#options = options
    this.#intervalMs = probeIntervalMs(options.sessionMs)
  }

  /** A broker whose latest probes disagree with its verdict stays unreachable, or is in neither list. */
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
    // Brokers of the first release would reject the probe's connection.
    if (!isNeeded || !isVersionFinalized(image, VersionLevel.LOG_COMPARISON)) this.#links.clear()
    else for (const id of ids) void probe(id).then((hasResponded) => this.#record(id, hasResponded))
  }

  #record(brokerId: number, hasResponded: boolean): void {
    if (this.#isStopped) return
    const link = this.#links.get(brokerId) ?? { isUnreachable: false, contraryCount: 0 }
    this.#links.set(brokerId, link)
    link.contraryCount = hasResponded === link.isUnreachable ? link.contraryCount + 1 : 0
    if (link.contraryCount < STREAK) return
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
