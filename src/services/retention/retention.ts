/** The node's `RetentionPort`: refreshes the other nodes' reports before each decision, and tracks what is held back. Control plane. */
import type { ConfirmExpiry } from '../../base/expiry.ts'
import { within } from '../../base/wait.ts'
import type {
  ExpiringState,
  RetentionNote,
  RetentionPort,
  TopicOpinion,
} from '../../broker/retention-port.ts'
import type { NodeParts } from '../../broker/service.ts'
import type { OwnSetting } from '../../controller/operation.ts'
import type { Cancel, Clock, Env } from '../../env/index.ts'
import { CLOCK_TOLERANCE_MS } from '../../log/cleanup/cleanup-guard.ts'
import { brokerLayers } from '../../metadata/config-resolution.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { configsChecksum } from './configs-checksum.ts'
import { ConfirmedSize } from './confirmed-size.ts'
import { LogGuard } from './log-guard.ts'
import { NodeReports } from './node-reports.ts'
import { EXPIRY_SETTINGS, settingsOf, topicDefaultsIn } from './node-settings.ts'
import { clockNotes, heldBackNotes, settingNotes } from './retention-notes.ts'
import { Witnesses } from './witnesses.ts'
import { Holds } from './holds.ts'

/** How often the other nodes' clocks and settings are fetched, so that `clock` stays current even while nothing is deleted. */
const REFRESH_MS = 30_000
/**
 * How long DescribeLogDirs waits for the other nodes' clocks and settings, in ms. The wait is short, so that one unresponsive
 * node does not make this node seem unresponsive too.
 */
const DESCRIBE_WAIT_MS = 200

export class Retention implements RetentionPort {
  readonly clock: Clock
  readonly holds: Holds
  readonly logGuard: LogGuard
  readonly #ownClock: Clock
  readonly #node: NodeParts
  readonly #settings: ConfigEntries
  readonly #reports: NodeReports
  readonly #witnesses: Witnesses
  readonly #confirmedSize: ConfirmedSize
  readonly #heldInBucket = new WeakSet<object>()
  /** The kinds of expiring state, such as restore points, for which this node has run an expiry check. */
  readonly #checked = new Set<ExpiringState>()
  #slowestClockOffsetMs = -Infinity
  #cancelRefresh: Cancel = () => undefined
  #isClosed = false

  constructor(ports: Pick<Env, 'clock' | 'files' | 'logger'>, node: NodeParts) {
    const { clock } = ports
    this.#ownClock = clock
    this.#node = node
    this.#settings = settingsOf(node.config)
    this.#reports = new NodeReports(clock, node)
    this.#confirmedSize = new ConfirmedSize(ports, node.logs)
    this.#witnesses = new Witnesses(node, this.#reports, this.#confirmedSize)
    this.#reports.onChanged = () => {
      this.#slowestClockOffsetMs = this.#witnesses.slowestClockOffsetMs()
      const agreement = node.config.isDedicatedController === true ? undefined : this.#witnesses.agreeOnSize()
      if (agreement !== undefined) this.#confirmedSize.set(agreement).catch(node.onDefect)
    }
    this.holds = new Holds(node.partitions)
    this.logGuard = new LogGuard(node.partitions, this.#reports, this.#witnesses, this.holds)
    this.clock = {
      wallTimeMs: () => this.#stampMs(),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, task) => clock.after(delayMs, task),
      endOfTurn: (task) => clock.endOfTurn(task),
      ...(clock.nextTurn === undefined ? {} : { nextTurn: clock.nextTurn.bind(clock) }),
    }
  }

  start(): void {
    if (this.#node.calls.isAlone) return
    this.#confirmedSize.load().catch(this.#node.onDefect)
    this.#scheduleRefresh()
  }

  #scheduleRefresh(): void {
    if (this.#isClosed) return
    this.#cancelRefresh = this.#ownClock.after(REFRESH_MS, () => {
      this.#reports.refresh().catch(this.#node.onDefect)
      this.#scheduleRefresh()
    })
  }

  apply({ before, after, changedBrokers }: ImageDelta): void {
    this.#reports.metadataChanged(
      changedBrokers.length > 0 || before.dedicatedControllers.length !== after.dedicatedControllers.length,
    )
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRefresh()
    this.#reports.close()
    this.#confirmedSize.close()
  }

  /**
   * This node's report to another node. It uses the uncorrected clock, because a node must not confirm a time that it learned
   * from the caller.
   */
  report(): ResponseOf<'DescribeRetention'> {
    return {
      wallTimeMs: Math.floor(this.#ownClock.wallTimeMs()),
      metadataEndOffset: this.#node.image().endOffset,
      configsChecksum: configsChecksum(this.#node.image()),
      settings: Array.from(this.#settings, ([name, value]) => ({ name, value })),
    }
  }

  async opinionsOn(topic: string): Promise<readonly TopicOpinion[] | null> {
    if (!this.#witnesses.areNeeded) return null
    await this.#reports.refresh()
    return this.#witnesses.opinionsOn(topic)
  }

  isPolicyLocal(topic: string): boolean {
    return this.#witnesses.isPolicyLocal(topic)
  }

  async confirmExpiry(state: ExpiringState): Promise<ConfirmExpiry> {
    if (!this.#witnesses.areNeeded) return (own) => own
    this.#checked.add(state)
    await this.#reports.refresh()
    return this.#witnesses.confirmExpiry(state)
  }

  /**
   * Whether this node is outvoted on a setting, which means that its value differs from that of every other node.
   *
   * A value from the settings file is outvoted only after another quorum voter has reported its settings. A value that was set at
   * run time is never outvoted on the cluster's only node, or on its only dedicated controller.
   */
  isOutvoted({ name, layer, image }: OwnSetting): boolean {
    const { nodeId, quorumVoters, isDedicatedController } = this.#node.config
    const { latest } = this.#reports
    const otherIds = [...image.brokers.keys(), ...image.dedicatedControllers].filter((id) => id !== nodeId)
    const decidesAlone =
      layer.source === 'static broker'
        ? !quorumVoters.some((voter) => latest.has(voter.nodeId))
        : otherIds.length === 0 ||
          (isDedicatedController === true && quorumVoters.every((voter) => voter.nodeId === nodeId))
    if (decidesAlone) return false
    const own = topicDefaultsIn([layer]).get(name)
    return otherIds.every(
      (id) =>
        topicDefaultsIn(brokerLayers(image, id, latest.get(id)?.settings ?? new Map())).get(name) !== own,
    )
  }

  noteBucketCheck(log: object, isHeldBack: boolean): void {
    if (isHeldBack) this.#heldInBucket.add(log)
    else this.#heldInBucket.delete(log)
  }

  async describe(): Promise<readonly RetentionNote[]> {
    if (!this.#reports.isEnabled) return this.holds.describe()
    await within(this.#ownClock, DESCRIBE_WAIT_MS, this.#reports.refresh().catch(this.#node.onDefect))
    const { config, image } = this.#node
    const monotonicMs = this.#ownClock.monotonicMs()
    const others = [...this.#reports.latest]
      .filter(([id]) => image().brokers.get(id)?.isFenced !== true)
      .filter(([, { receivedMs }]) => monotonicMs - receivedMs < 2 * REFRESH_MS)
      .map(([id, { settings, clockOffsetMs }]) => ({ id, settings, nowMs: monotonicMs + clockOffsetMs }))
    const nodes = [
      { id: config.nodeId, nowMs: this.#ownClock.wallTimeMs(), settings: this.#settings },
      ...others,
    ]
    return [
      ...clockNotes(image(), nodes),
      ...settingNotes(image(), nodes),
      ...this.#describeHeldBack(),
      ...this.holds.describe(),
    ]
  }

  #describeHeldBack(): RetentionNote[] {
    if (!this.#witnesses.areNeeded) return []
    const { config, partitions } = this.#node
    const held = [...partitions.partitions()]
      .filter(
        (each) =>
          this.logGuard.isHeldBack(each) ||
          (each.isLeader && each.remoteLog !== null && this.#heldInBucket.has(each.log)),
      )
      .map(({ topic, index }) => `${topic}-${index}`)
    const states = [...this.#checked].filter((state) => {
      const { field, unitMs } = EXPIRY_SETTINGS[state]
      const own = { nowMs: this.#ownClock.wallTimeMs(), retentionMs: config[field] * unitMs }
      const agreed = this.#witnesses.confirmExpiry(state)(own)
      return agreed.retentionMs > own.retentionMs || agreed.nowMs < own.nowMs - CLOCK_TOLERANCE_MS
    })
    return heldBackNotes(config.nodeId, held, states)
  }

  /**
   * The wall-clock time to use for timestamps on stored state. If this node's clock is far behind those of the other nodes, their
   * time is used. Otherwise two brokers with correct clocks would consider the new state old, and expire it.
   */
  #stampMs(): number {
    const ownMs = this.#ownClock.wallTimeMs()
    const othersMs = this.#ownClock.monotonicMs() + this.#slowestClockOffsetMs
    return othersMs - ownMs > CLOCK_TOLERANCE_MS ? Math.floor(othersMs) : ownMs
  }
}
