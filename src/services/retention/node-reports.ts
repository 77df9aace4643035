/**
 * Collects the clocks and settings of the other nodes. A round sends one request to each, whatever the number of partitions.
 * Control plane.
 *
 * A report's time advances with this node's monotonic clock from its arrival, so it is never ahead of the clock that it came from.
 */
import { within } from '../../base/wait.ts'
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import type { NodeParts } from '../../broker/service.ts'
import type { Clock } from '../../env/index.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import type { Retention } from './retention.ts'
import { configsChecksum } from './configs-checksum.ts'

/** The call that fetches a node's report. Its timeout is longer than a round, because a response that misses its round still counts. */
export const DESCRIBE_RETENTION: PeerCall<'DescribeRetention', { readonly retention: Retention }> = {
  api: 'DescribeRetention',
  connection: 'repair',
  timeoutMs: 10_000,
  handle: ({ retention }) => retention.report(),
}

/** How long one round of requests for the other nodes' clocks and settings waits for responses, in ms. */
const ROUND_MS = 2000
/** How long a round of requests waits for a node that did not respond in the previous round, in ms. */
const RETRY_ROUND_MS = 200
/** How long the other nodes' reported clocks and settings are reused before they are requested again, in ms. */
const REUSE_MS = 1000
/**
 * How long another node's reported clock may be used to confirm a deletion, in ms. It covers one round of requests and the period
 * in which the responses are reused.
 */
const CURRENT_MS = ROUND_MS + 2 * REUSE_MS

export interface NodeReport {
  readonly settings: ConfigEntries
  /** The node's wall time minus this node's monotonic time. */
  readonly clockOffsetMs: number
  readonly metadataEndOffset: number
  readonly configsChecksum: number
  /** When the report arrived, on the monotonic clock. */
  readonly receivedMs: number
}

type Parts = Pick<NodeParts, 'config' | 'image' | 'calls' | 'onDefect'>

export class NodeReports {
  /** The last report of each other node of the cluster. */
  readonly latest = new Map<number, NodeReport>()
  onChanged: () => void = () => undefined
  readonly #clock: Clock
  readonly #parts: Parts
  readonly #inFlight = new Set<number>()
  #missedIds: readonly number[] = []
  #round: Promise<void> | null = null
  #reusedUntilMs = -Infinity
  /** Ends the current round of requests if no awaited response is outstanding. */
  #review: () => void = () => undefined
  #isClosed = false

  constructor(clock: Clock, parts: Parts) {
    this.#clock = clock
    this.#parts = parts
  }

  get isEnabled(): boolean {
    return !this.#parts.calls.isAlone
  }

  /** Requests the other nodes' clocks and settings, unless they were just fetched. Resolves when the round of requests has ended. */
  async refresh(): Promise<void> {
    if (!this.isEnabled || this.#isClosed || this.#clock.monotonicMs() < this.#reusedUntilMs) return
    await (this.#round ??= this.#runRound().finally(() => (this.#round = null)))
  }

  /** The node's wall-clock time. Returns -Infinity if it has no recent report, or if it has newer configs that might retain more data. */
  timeOf(nodeId: number): number {
    const report = this.latest.get(nodeId)
    const nowMs = this.#clock.monotonicMs()
    if (report === undefined || nowMs - report.receivedMs > CURRENT_MS) return -Infinity
    return this.isAhead(nodeId) ? -Infinity : nowMs + report.clockOffsetMs
  }

  /** Call when new metadata is in effect. */
  metadataChanged(haveNodesChanged: boolean): void {
    if (haveNodesChanged) {
      const { brokers, dedicatedControllers } = this.#parts.image()
      for (const id of this.latest.keys())
        if (!brokers.has(id) && !dedicatedControllers.includes(id)) this.latest.delete(id)
      this.onChanged()
      this.#askAll()
    }
    this.#review()
  }

  close(): void {
    this.#isClosed = true
    this.#review()
  }

  async #runRound(): Promise<void> {
    const ids = this.#askAll()
    const isAwaited = (id: number): boolean => this.#inFlight.has(id) || this.isAhead(id)
    let awaitedIds = ids
    const complete = new Promise<void>((resolve) => {
      this.#review = () => {
        if (this.#isClosed || !awaitedIds.some(isAwaited)) resolve()
      }
    })
    const cancel = this.#clock.after(RETRY_ROUND_MS, () => {
      // Stop waiting for nodes that missed the last round only if some node has responded. On a slow network every node can be
      // late, and no round would ever get a response.
      if (ids.some((id) => this.timeOf(id) > -Infinity))
        awaitedIds = ids.filter((id) => !this.#missedIds.includes(id))
      this.#review()
    })
    this.#review()
    await within(this.#clock, ROUND_MS, complete)
    cancel()
    this.#review = () => undefined
    this.#missedIds = ids.filter(isAwaited)
    this.#reusedUntilMs = this.#clock.monotonicMs() + REUSE_MS
  }

  /**
   * Whether the node has applied config changes that this node lacks. Other metadata is ignored, because a node with a full disk
   * applies none until retention has freed space.
   */
  isAhead(nodeId: number): boolean {
    const report = this.latest.get(nodeId)
    const image = this.#parts.image()
    if (report === undefined || report.metadataEndOffset <= image.endOffset) return false
    return report.configsChecksum !== configsChecksum(image)
  }

  #askAll(): number[] {
    if (!this.isEnabled || this.#isClosed) return []
    const { config, image, onDefect } = this.#parts
    const { brokers, dedicatedControllers } = image()
    const brokerIds = [...brokers.values()].filter(({ isFenced }) => !isFenced).map(({ id }) => id)
    const ids = [...brokerIds, ...dedicatedControllers].filter((id) => id !== config.nodeId)
    for (const id of ids) if (!this.#inFlight.has(id)) this.#ask(id).catch(onDefect)
    return ids
  }

  async #ask(nodeId: number): Promise<void> {
    this.#inFlight.add(nodeId)
    const response = await this.#parts.calls.toNode(nodeId, DESCRIBE_RETENTION, {})
    this.#inFlight.delete(nodeId)
    // Store only successful responses. An unreachable node thus confirms no deletion.
    if (typeof response !== 'string') {
      const receivedMs = this.#clock.monotonicMs()
      this.latest.set(nodeId, {
        settings: new Map(response.settings.map(({ name, value }) => [name, value])),
        clockOffsetMs: response.wallTimeMs - receivedMs,
        metadataEndOffset: response.metadataEndOffset,
        configsChecksum: response.configsChecksum,
        receivedMs,
      })
      this.#missedIds = this.#missedIds.filter((id) => id !== nodeId)
      this.onChanged()
    }
    this.#review()
  }
}
