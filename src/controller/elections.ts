/**
 * The partition changes that follow from a change in a broker's state, one record per affected partition.
 * partition-change.ts chooses the leader (docs/development/faults.md R15, RP-11, RP-12).
 */
import { isBalancing } from '../metadata/balanced-partitions.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../metadata/cluster-image.ts'
import { explainConfig, topicEntries, type ConfigLayer } from '../metadata/config-resolution.ts'
import { parseConfig } from '../metadata/config-table.ts'
import { PARTITIONS_PER_MOVE_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { topicConfigs } from '../metadata/topic-config.ts'
import type { RequestOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { layersBelowTopic, type Operation, type DecisionContext } from './operation.ts'
import { machineOf } from './failure-domains.ts'
import {
  candidatesOf,
  changeOf,
  type ComparisonRules,
  type ElectionRules,
  type PartitionTarget,
} from './partition-change.ts'
import { withoutUnreachable, withoutYielding } from './reachable-replicas.ts'
import { minIsrOriginOf } from '../metadata/replication-defaults.ts'

/** Whether the broker may be given new leaderships and replicas. */
export function isAvailable(image: ClusterImage, brokerId: number): boolean {
  const broker = image.brokers.get(brokerId)
  return broker !== undefined && !broker.isFenced && !broker.isInControlledShutdown
}

/** Whether the broker is available, applies metadata, and has a disk that is not marked slow. */
export function isHealthy({ image, isMetadataStalled }: DecisionContext, brokerId: number): boolean {
  return (
    isAvailable(image, brokerId) &&
    !isMetadataStalled(brokerId) &&
    image.brokers.get(brokerId)?.isDiskSlow !== true
  )
}

/**
 * The inputs of an election. If the optional heartbeat and log report inputs are omitted, no broker counts as responsive and no
 * logs are compared.
 */
export type ElectionContext = Pick<DecisionContext, 'image' | 'settings'> &
  Partial<
    Pick<
      DecisionContext,
      'isResponsive' | 'reportsOf' | 'isNewController' | 'isOutvoted' | 'reachOf' | 'isMetadataStalled'
    >
  >

/** The settings for which a non-default value lets an election drop committed records. */
const LOSSY_SETTINGS = [topicConfigs.shape.uncleanLeaderElectionEnable, topicConfigs.shape.durability]

/**
 * Removes the settings that let an election lose records (`LOSSY_SETTINGS`) if only this node has them. One node's file or
 * dynamic config may make elections safer for the whole cluster, but must not make them lose records.
 */
function withoutOutvoted(
  layers: readonly ConfigLayer[],
  { image, isOutvoted }: ElectionContext,
): ConfigLayer[] {
  return layers.map((layer) => {
    const { source, entries } = layer
    if (source === 'dynamic default broker') return layer
    const outvoted = LOSSY_SETTINGS.filter(
      (definition) => explainConfig(definition, [layer]).value.toLowerCase() !== definition.fallback,
    )
      .map(({ synonyms }) => synonyms[0]!.name)
      .filter((name) => isOutvoted?.({ name, layer, image }) === true)
    return outvoted.length === 0
      ? layer
      : { source, entries: new Map([...entries].filter(([name]) => !outvoted.includes(name))) }
  })
}

/**
 * Returns a lookup of each topic's election rules. It caches the last topic.
 * @param mayLead - Which brokers may be elected. Default: the available ones.
 */
export function electionRules(
  context: ElectionContext,
  mayLead = (brokerId: number): boolean => isAvailable(context.image, brokerId),
): (topic: Pick<TopicImage, 'name'>) => ElectionRules {
  const below = withoutOutvoted(layersBelowTopic(context), context)
  const { durability, minInsyncReplicas, uncleanLeaderElectionEnable } = topicConfigs.shape
  const { image, isResponsive = (): boolean => false } = context
  const comparison: ComparisonRules = {
    isResponsive,
    machineOf: (id) => (image.brokers.has(id) ? machineOf(image.brokers.get(id)!) : ''),
  }
  const isDefault = minIsrOriginOf(image) === 'default'
  const rulesOf = (layers: readonly ConfigLayer[]): ElectionRules => ({
    mayLead,
    awaitsCandidates: context.isNewController?.() === true,
    isBalancing: (partition) => isBalancing(image, partition),
    comparison:
      parseConfig(durability, explainConfig(durability, layers).value) === 'memory' ? undefined : comparison,
    minInsyncReplicas: parseConfig(minInsyncReplicas, explainConfig(minInsyncReplicas, layers).value),
    isDefaultMinIsr: isDefault && explainConfig(minInsyncReplicas, layers).source !== 'dynamic topic',
    allowsUnclean: parseConfig(
      uncleanLeaderElectionEnable,
      explainConfig(uncleanLeaderElectionEnable, layers).value,
    ),
  })
  const withoutOwn = rulesOf(below)
  let last: { readonly name: string; readonly rules: ElectionRules } | null = null
  return ({ name }) => {
    if (last?.name === name) return last.rules
    const entries = topicEntries(context.image, name)
    const rules = entries.size === 0 ? withoutOwn : rulesOf([{ source: 'dynamic topic', entries }, ...below])
    last = { name, rules }
    return rules
  }
}

/**
 * Which acknowledged data of a topic a broker may have lost: none, the data that was only in memory, or its whole log.
 * `unverified` means that the broker shut down cleanly, but has not checked that its files are unchanged since then.
 */
export type Loss = 'nothing' | 'unverified' | 'memory' | 'log'

/**
 * Removes a fenced or newly registered broker from all leaderships and ISRs.
 * @param lossOf - Returns what the broker may have lost of a topic. After a possible loss, it is removed from the ELR too. For an
 * unverified log, that happens only if another candidate's log can be compared with it.
 * @param found - What a restarted broker has found in its data directory.
 */
export function removeFromPartitions(
  brokerId: number,
  lossOf: (topic: TopicImage) => Loss,
  context: DecisionContext,
  found: { readonly areLogsVerified?: boolean; readonly missingLogs?: readonly string[] } = {},
): MetadataRecordInput[] {
  const mayLead = (id: number): boolean => id !== brokerId && isAvailable(context.image, id)
  const { areLogsVerified = false, missingLogs = [] } = found
  const missing = new Set(missingLogs)
  return changesIn(context, mayLead, (partition, topic, partitionId) => {
    const { isr: before, eligibleLeaderReplicas: elr, lastKnownEligibleLeaders: lastKnown } = partition
    const isInSync = before.includes(brokerId)
    if (!isInSync && !elr.includes(brokerId) && !lastKnown.includes(brokerId)) return null
    // If the log of a sole replica is missing, it restarts with an empty log. If the partition has other replicas, the broker
    // resigns its replica instead.
    const startsEmpty = partition.replicas.length === 1 && missing.has(`${topic.name}-${partitionId}`)
    const loss = startsEmpty ? 'log' : lossOf(topic)
    const isVerified = loss === 'unverified' && areLogsVerified
    const isr = before.filter((id) => id !== brokerId)
    const isTrusted = loss === 'nothing' || (loss === 'unverified' && candidatesOf(partition).length === 1)
    if (!isTrusted) return { isr, uncleanId: brokerId, hasLostLog: loss === 'log', isVerified }
    return isInSync ? { isr } : null
  })
}

/** Removes a broker in controlled shutdown from leaderships and ISRs, wherever another replica can lead. */
export function electForShutdown(brokerId: number, context: DecisionContext): MetadataRecordInput[] {
  const mayLead = (id: number): boolean => id !== brokerId && isAvailable(context.image, id)
  return changesIn(context, mayLead, ({ isr }) => {
    const others = isr.filter((id) => id !== brokerId)
    return others.length < isr.length && others.some(mayLead) ? { isr: others } : null
  })
}

/**
 * Moves leaderships from a broker that is stalled on metadata or has a slow disk, wherever another ISR member can lead. Other
 * elections may choose such a broker, because it is better than no leader; this corrects them.
 */
export const relieveBroker: Operation<{ readonly brokerId: number }, { readonly movedCount: number }> = {
  decide({ brokerId }, context) {
    const rulesOf = electionRules(context, (id) => isHealthy(context, id))
    const records: MetadataRecordInput[] = []
    for (const topic of context.image.topicsById.values()) {
      for (const [partitionId, partition] of topic.partitions.entries()) {
        if (partition.leader !== brokerId) continue
        const rules = withoutUnreachable(partition, rulesOf(topic), context)
        if (!partition.isr.some((id) => id !== brokerId && rules.mayLead(id))) continue
        const change = changeOf(partition, {}, rules)
        if (change !== null)
          records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...change })
      }
    }
    return { records, response: { movedCount: records.length } }
  },
  reject: () => ({ movedCount: 0 }),
}

/** Elects an unfenced broker for the leaderless partitions that it is eligible for. */
export function electForUnfenced(brokerId: number, context: DecisionContext): MetadataRecordInput[] {
  const mayLead = (id: number): boolean => id === brokerId || isAvailable(context.image, id)
  return changesIn(context, mayLead, ({ leader, replicas }) =>
    leader === null && replicas.includes(brokerId) ? {} : null,
  )
}

/**
 * Elects a leader for each leaderless partition whose replicas have now reported enough log ends to choose one. The caller stores
 * the reports before this runs.
 */
export const electByReports: Operation<RequestOf<'ResignReplicas'>, ErrorName> = {
  decide({ brokerId, brokerEpoch }, context) {
    if (context.image.brokers.get(brokerId)?.epoch !== brokerEpoch)
      return { records: [], response: 'STALE_BROKER_EPOCH' }
    const mayLead = (id: number): boolean => isAvailable(context.image, id)
    const records = changesIn(context, mayLead, ({ leader, replicas }) =>
      leader === null && replicas.includes(brokerId) ? {} : null,
    )
    return { records, response: 'NONE' }
  },
  reject: (_request, error) => error,
}

/** Runs the elections that a new controller has postponed while it waited for candidates that might still have been starting. */
export const electWithoutLateCandidates: Operation<null, null> = {
  decide(_request, context) {
    const mayLead = (id: number): boolean => isAvailable(context.image, id)
    const records = changesIn(context, mayLead, ({ leader, commitPoint, verifiedReplicas }) =>
      leader === null && (commitPoint ?? verifiedReplicas) !== undefined ? {} : null,
    )
    return { records, response: null }
  },
  reject: () => null,
}

/**
 * How long a restarted broker waits before it gets its leaderships back, as a fraction of the leader imbalance check interval:
 * one minute by default, and less with a shorter interval. The broker may have a new IP address, which clients learn only when
 * their DNS caches expire.
 */
const SETTLING_SHARE = 0.2
const SETTLING_MS_MAX = 60_000

/**
 * Moves a limited number of partitions to their preferred leader, where that is healthy, in sync and reachable
 * (`auto.leader.rebalance.enable`).
 */
export const balanceLeaders: Operation<null, null> = {
  decide(_request, context) {
    let count = 0
    const mayLead = (id: number): boolean => isHealthy(context, id)
    const intervalMs = context.settings.cluster.leaderImbalanceCheckIntervalSeconds * 1000
    const settlingMs = Math.min(SETTLING_SHARE * intervalMs, SETTLING_MS_MAX)
    const records = changesIn(context, mayLead, ({ leader, replicas, isr }) => {
      const preferred = replicas[0]!
      const isDue = leader !== preferred && isr.includes(preferred) && mayLead(preferred)
      if (!isDue || count >= PARTITIONS_PER_MOVE_MAX) return null
      if ((context.registeredForMs?.(preferred) ?? Infinity) < settlingMs) return null
      if (isr.some((id) => context.reachOf(id).unreachableIds.includes(preferred))) return null
      count++
      return { election: 'preferred' }
    })
    return { records, response: null }
  },
  reject: () => null,
}

/** Returns one record for each partition that changes when the target from `targetOf` is applied to it. */
export function changesIn(
  context: ElectionContext,
  mayLead: (brokerId: number) => boolean,
  targetOf: (partition: PartitionImage, topic: TopicImage, partitionId: number) => PartitionTarget | null,
): MetadataRecordInput[] {
  const records: MetadataRecordInput[] = []
  const { image, reachOf, isMetadataStalled = (): boolean => false } = context
  const rulesOf = electionRules(context, mayLead)
  for (const topic of context.image.topicsById.values()) {
    for (const [partitionId, partition] of topic.partitions.entries()) {
      const target = targetOf(partition, topic, partitionId)
      if (target === null) continue
      const reports = context.reportsOf?.(context.image, topic.id, partitionId) ?? []
      const rules =
        partition.leader === null && reachOf !== undefined
          ? withoutYielding(partition, reports, rulesOf(topic), { image, reachOf, isMetadataStalled })
          : rulesOf(topic)
      const change = changeOf(partition, { ...target, reports }, rules)
      if (change !== null)
        records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...change })
    }
  }
  return records
}
