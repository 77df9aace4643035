/**
 * Selects the witnesses, which are the other nodes whose reports can confirm a deletion, and derives their opinions: what each
 * would allow to be deleted. It does no I/O.
 *
 * Invariant (docs/development/faults.md W1): no opinion expires more because of this node's wall clock or settings file.
 *
 * @see docs/development/retention-design.md
 */
import { maxOf, minOf } from '../../base/arrays.ts'
import { agreedExpiry, type Expiry } from '../../base/expiry.ts'
import type { ExpiringState, TopicOpinion } from '../../broker/retention-port.ts'
import type { NodeParts } from '../../broker/service.ts'
import { machineOf } from '../../controller/failure-domains.ts'
import {
  brokerLayers,
  explainConfig,
  resolveConfigs,
  resolveTopicConfig,
  topicLayers,
  type ConfigLayer,
} from '../../metadata/config-resolution.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import { topicConfigs } from '../../metadata/topic-config.ts'
import type { ConfirmedSize, SizeAgreement } from './confirmed-size.ts'
import type { NodeReports } from './node-reports.ts'
import { EXPIRY_SETTINGS } from './node-settings.ts'

/** A node ID without configs of its own, so that only topic and cluster-wide configs apply. */
const NO_NODE = -1
const KEEPING_DEFAULTS: ConfigEntries = new Map([
  ['log.retention.ms', '-1'],
  ['log.cleaner.delete.retention.ms', String(Number.MAX_SAFE_INTEGER)],
])

const SIZE_SHAPE = {
  retentionBytes: topicConfigs.shape.retentionBytes,
  cleanupPolicy: topicConfigs.shape.cleanupPolicy,
}

interface Witness {
  readonly id: number
  readonly settings: ConfigEntries
  readonly nowMs: number
}

type Parts = Pick<NodeParts, 'config' | 'image'>
type Reports = Pick<NodeReports, 'isEnabled' | 'latest' | 'timeOf' | 'isAhead'>
type Confirmed = Pick<ConfirmedSize, 'agreement'>

export class Witnesses {
  readonly #parts: Parts
  readonly #reports: Reports
  readonly #confirmed: Confirmed

  constructor(parts: Parts, reports: Reports, confirmed: Confirmed) {
    this.#confirmed = confirmed
    this.#parts = parts
    this.#reports = reports
  }

  /**
   * Whether a second node (a witness) must confirm deletions. That is so whenever the cluster has another broker. A broker that
   * is down still counts, or a misconfigured broker could delete data whenever it is alone.
   */
  get areNeeded(): boolean {
    const { brokers } = this.#parts.image()
    return this.#reports.isEnabled && brokers.size > Number(brokers.has(this.#parts.config.nodeId))
  }

  isPolicyLocal(topic: string): boolean {
    if (!this.areNeeded) return false
    return explainConfig(topicConfigs.shape.cleanupPolicy, this.#committedLayers(topic)).source === 'default'
  }

  /**
   * Returns the opinions on a topic's retention, each of which is a clock and a config by which records may be deleted. There is
   * one for each witness (another node that confirms deletions) with a recent report. Without such a witness, the last confirmed
   * size limit takes their place. A further opinion is based on the committed configs alone.
   */
  opinionsOn(topic: string): TopicOpinion[] {
    const { brokers, controllerMs } = this.#select()
    const opinions = brokers.map(({ id, settings, nowMs }): TopicOpinion => ({
      nowMs,
      isOfBroker: true,
      config: resolveTopicConfig(topicLayers(topic, this.#parts.image(), id, settings)),
    }))
    const committed = this.committedOpinionOn(topic).map(({ config }) => ({ config, nowMs: controllerMs }))
    const current = opinions.filter(({ nowMs }) => nowMs > -Infinity)
    // Do not fall back on the size limit that another broker last confirmed, if any broker has applied newer configs than this
    // one. Those configs may retain more.
    const isAlone = current.length === 0 && !brokers.some(({ id }) => this.#reports.isAhead(id))
    return [...(isAlone ? this.#confirmedOpinionOn(topic) : current), ...committed]
  }

  /**
   * The smallest default retention size that both this broker and a witness (another broker that confirms deletions) allow now.
   * Null for no limit, undefined without a witness.
   */
  agreeOnSize(): SizeAgreement | null | undefined {
    const { config, image } = this.#parts
    const current = this.#select().brokers.filter(({ id }) => this.#reports.timeOf(id) > -Infinity)
    if (current.length === 0) return undefined
    const own = resolveConfigs(SIZE_SHAPE, brokerLayers(image(), config.nodeId, config.given))
    const agreements = current.map(({ id, settings }): SizeAgreement => {
      const inForce = resolveConfigs(SIZE_SHAPE, brokerLayers(image(), id, settings))
      const inFile = resolveConfigs(SIZE_SHAPE, [{ source: 'static broker', entries: settings }])
      return {
        witnessId: id,
        sizeBytes: largerLimit(own.retentionBytes, inForce.retentionBytes),
        witnessFileBytes: Math.max(-1, inFile.retentionBytes),
        deletesByDefault: [own, inForce, inFile].every(({ cleanupPolicy }) =>
          cleanupPolicy.includes('delete'),
        ),
      }
    })
    const limited = agreements.filter(({ sizeBytes }) => sizeBytes >= 0)
    return limited.sort((a, b) => a.sizeBytes - b.sizeBytes || a.witnessId - b.witnessId)[0] ?? null
  }

  /**
   * The retention to apply without a witness (another broker that confirms deletions): the default size limit last agreed with
   * one (confirmed-size.ts). A config committed since the agreement can raise that limit, but cannot lower it.
   */
  #confirmedOpinionOn(topic: string): TopicOpinion[] {
    const { agreement } = this.#confirmed
    if (agreement === null || (!agreement.deletesByDefault && this.isPolicyLocal(topic))) return []
    const file = new Map([...KEEPING_DEFAULTS, ['log.retention.bytes', String(agreement.witnessFileBytes)]])
    const config = resolveTopicConfig(topicLayers(topic, this.#parts.image(), agreement.witnessId, file))
    if (!config.cleanupPolicy.includes('delete')) return []
    // Also respect this broker's current size limit. Otherwise it could delete by its own age limit and clock, together with a
    // smaller size limit that is outdated.
    const { nodeId, given } = this.#parts.config
    const own = resolveConfigs(SIZE_SHAPE, topicLayers(topic, this.#parts.image(), nodeId, given))
    const retentionBytes = [config.retentionBytes, own.retentionBytes].reduce(
      largerLimit,
      agreement.sizeBytes,
    )
    // Set the policy to `delete` only: a remembered size limit may allow deletion, but must not allow compaction.
    return [{ nowMs: -Infinity, config: { ...config, cleanupPolicy: ['delete'], retentionBytes } }]
  }

  /**
   * The retention that needs no response from another node: a size limit from the committed configs. It does not apply if every
   * known witness (another broker that confirms deletions) has a cleanup policy without `delete`.
   */
  committedOpinionOn(topic: string): TopicOpinion[] {
    const { brokers } = this.#select()
    const keeps = ({ id, settings }: Witness): boolean =>
      !resolveTopicConfig(topicLayers(topic, this.#parts.image(), id, settings)).cleanupPolicy.includes(
        'delete',
      )
    if (this.isPolicyLocal(topic) && brokers.length > 0 && brokers.every(keeps)) return []
    return [{ nowMs: -Infinity, config: resolveTopicConfig(this.#committedLayers(topic)) }]
  }

  /**
   * Returns a function that limits this node's expiry (a time and a retention period) to what a second node confirms. The
   * function uses the other nodes' clocks and settings as they are now, however late it is called.
   */
  confirmExpiry(state: ExpiringState): (own: Expiry) => Expiry {
    const { name, unitMs } = EXPIRY_SETTINGS[state]
    const retentionMsIn = (settings: ConfigEntries): number => Number(settings.get(name) ?? Infinity) * unitMs
    // Also respect the values of the dedicated controllers. If only controllers use this setting, it may be missing from every
    // broker's settings file.
    const ofControllers = (state === 'restore points' ? this.#parts.image().dedicatedControllers : [])
      .flatMap((id) => this.#reports.latest.get(id) ?? [])
      .map(({ settings }) => retentionMsIn(settings))
    const floorMs = ofControllers.length > 1 || this.#isDedicated ? minOrZero(ofControllers) : 0
    const others = this.#select().brokers.map(({ nowMs, settings }) => ({
      nowMs,
      retentionMs: Math.max(floorMs, retentionMsIn(settings)),
    }))
    return (own) => agreedExpiry(own, others)
  }

  /**
   * The clock offset of the other machine whose clock is furthest behind. -Infinity if there are fewer than two other machines,
   * because one cannot outvote this machine.
   */
  slowestClockOffsetMs(): number {
    const { latest } = this.#reports
    const ids = this.#preferOtherHosts([...latest.keys()])
    const hosts = new Set(ids.map((id) => (this.#isOnOtherHost(id) ? (this.#hostOf(id) ?? id) : id)))
    return hosts.size < 2 ? -Infinity : minOf(ids.map((id) => latest.get(id)!.clockOffsetMs))
  }

  get #isDedicated(): boolean {
    return this.#parts.config.isDedicatedController === true
  }

  /**
   * Selects the witnesses, the other nodes whose reports can confirm a deletion. The last reported settings of a broker that is
   * down still count, if a dedicated controller confirms the time. The clock of a node on this host counts only if the cluster
   * has no other host.
   */
  #select(): { readonly brokers: readonly Witness[]; readonly controllerMs: number } {
    const { config, image } = this.#parts
    const isOther = (id: number): boolean => id !== config.nodeId
    const brokerIds = [...image().brokers.keys()].filter(isOther)
    const controllerIds = image().dedicatedControllers.filter(isOther)
    const clockIds = this.#preferOtherHosts([...brokerIds, ...controllerIds])
    const timeOf = (id: number): number => (clockIds.includes(id) ? this.#reports.timeOf(id) : -Infinity)
    const controllerMs = maxOf(controllerIds.map(timeOf))
    const brokers = this.#preferOtherHosts(brokerIds).flatMap((id) => {
      const settings = this.#reports.latest.get(id)?.settings
      return settings === undefined ? [] : [{ id, settings, nowMs: Math.max(timeOf(id), controllerMs) }]
    })
    return { brokers, controllerMs }
  }

  #preferOtherHosts(ids: readonly number[]): readonly number[] {
    const elsewhere = ids.filter((id) => this.#isOnOtherHost(id))
    return elsewhere.length > 0 ? elsewhere : ids
  }

  #isOnOtherHost(id: number): boolean {
    const host = this.#hostOf(id)
    return host === undefined || host !== this.#hostOf(this.#parts.config.nodeId)
  }

  /** The node's host. Undefined for a dedicated controller that `controller.quorum.voters` does not list. */
  #hostOf(id: number): string | undefined {
    const { config, image } = this.#parts
    const broker = image().brokers.get(id)
    return broker ? machineOf(broker) : config.quorumVoters.find(({ nodeId }) => nodeId === id)?.host
  }

  #committedLayers(topic: string): readonly ConfigLayer[] {
    return topicLayers(topic, this.#parts.image(), NO_NODE, KEEPING_DEFAULTS)
  }
}

/** The larger of two size limits. A negative size means no limit. */
function largerLimit(a: number, b: number): number {
  return a < 0 || b < 0 ? -1 : Math.max(a, b)
}

function minOrZero(values: readonly number[]): number {
  return values.length === 0 ? 0 : minOf(values)
}
