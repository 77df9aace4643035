/** Warns about what would become unavailable if one broker, machine or rack failed. These notes do not change the status. */
import { minOf } from '../base/arrays.ts'
import { humanCount } from '../base/human-count.ts'
import type { BrokerDescription, QuorumDescription } from '../client.ts'
import { Layout, overlap } from '../placement/layout.ts'
import type { Finding } from './finding.ts'

type Note = Omit<Finding, 'status' | 'name'>

export interface ExposedPartition {
  readonly name: string
  readonly topic: string
  readonly isInternal: boolean
  /** The replicas that the partition will have after any reassignment in progress. */
  readonly replicas: readonly number[]
  readonly minInsyncReplicas: number
  readonly hasUnacceptedLoss?: true
}

const NAMED_MAX = 4

export function findSingleFailures(
  brokers: readonly BrokerDescription[],
  partitions: readonly ExposedPartition[],
  quorum: QuorumDescription | null | undefined,
): Note[] {
  const voterIds = quorum?.voters.map(({ nodeId }) => nodeId) ?? []
  // A single node is not expected to survive its own failure.
  if (new Set([...brokers.map(({ id }) => id), ...voterIds]).size < 2) return []
  const command =
    brokers.length < 3
      ? 'Start at least three brokers, then run `millrace cluster grow`'
      : 'Run `millrace cluster grow`'
  // Warn against adding replicas while a partition's only log is missing. New replicas would copy the empty log, and would
  // override the real records if the missing volume returns.
  const hasLoss = partitions.some(({ hasUnacceptedLoss }) => hasUnacceptedLoss === true)
  const grow = hasLoss ? `${command}, but first mount the missing volume or accept the loss` : command
  const single = partitions.filter(({ replicas }) => replicas.length === 1)
  const tight = partitions.filter(
    ({ replicas, minInsyncReplicas }) => replicas.length > 1 && minInsyncReplicas >= replicas.length,
  )
  const growable = single.filter(({ hasUnacceptedLoss }) => hasUnacceptedLoss !== true)
  const exposed = new Set([...single, ...tight])
  const safe = partitions.filter((partition) => !exposed.has(partition))
  const shared = [
    ...sharedDomains('rack', ({ rack }) => rack, brokers, safe, voterIds),
    ...sharedDomains('machine', ({ host }) => host, brokers, safe, voterIds),
  ]
  const named = new Set(shared.flatMap((each) => each.partitions))
  return [
    ...fewVoters(voterIds, brokers, grow),
    ...note(
      growable.filter(({ isInternal }) => isInternal),
      'one replica: if its broker fails, the groups, transactions or other state in it are unavailable',
      grow,
    ),
    ...note(
      growable.filter(({ isInternal }) => !isInternal),
      'one replica: if its broker fails, it is offline',
      grow,
    ),
    ...note(
      tight,
      'no more replicas than min.insync.replicas: if one broker fails, acks=all is rejected',
      'Add a replica with `millrace cluster balance --replication-factor N --run`, or lower min.insync.replicas',
    ),
    ...shared,
    ...note(
      findPoorlySpread(brokers, partitions).filter(({ name }) => !named.has(name)),
      'replicas that share a rack or machine, although another has none of them',
      'To spread them, run `millrace cluster balance --run`',
    ),
  ]
}

/** The partitions that would span more racks or machines if one replica moved to a live broker. */
function findPoorlySpread(
  brokers: readonly BrokerDescription[],
  partitions: readonly ExposedPartition[],
): ExposedPartition[] {
  const { nodes, slots } = new Layout(
    brokers,
    partitions.map(({ topic, replicas }) => ({
      topic,
      replicas,
      replicationFactor: replicas.length,
      sizeBytes: 0,
    })),
  )
  const live = nodes.filter((_, index) => !brokers[index]!.isFenced)
  return partitions.filter((_, index) => {
    const slot = slots[index]!
    return slot.nodes.some((from) => {
      const shared = overlap(slot, from, from)
      return shared > 0 && live.some((to) => !slot.nodes.includes(to) && overlap(slot, to, from) < shared)
    })
  })
}

function fewVoters(voterIds: readonly number[], brokers: readonly BrokerDescription[], grow: string): Note[] {
  if (voterIds.length === 0 || voterIds.length >= 3) return []
  const areBrokers = voterIds.every((id) => brokers.some((broker) => broker.id === id))
  return [
    {
      message: `The metadata quorum has ${voterIds.length === 1 ? 'one voter' : 'two voters'}: if node ${voterIds.join(' or ')} fails, no leader can be elected`,
      advice: areBrokers ? grow : 'Run three controllers, and add each with `millrace cluster quorum add ID`',
      partitions: [],
    },
  ]
}

function sharedDomains(
  kind: 'rack' | 'machine',
  domainOf: (broker: BrokerDescription) => string | null,
  brokers: readonly BrokerDescription[],
  partitions: readonly ExposedPartition[],
  voterIds: readonly number[],
): Note[] {
  const domains = new Map(brokers.map((broker) => [broker.id, domainOf(broker)]))
  const domainCount = new Set(domains.values()).size
  // Report nothing if all brokers share one rack or host. That host may be only a proxy in front of separate machines.
  if (domainCount < 2) return []
  const leftAfterWorst = (ids: readonly number[]): number =>
    minOf(
      ids.map(
        (id) =>
          ids.filter(
            (other) =>
              other !== id && ((domains.get(id) ?? null) === null || domains.get(other) !== domains.get(id)),
          ).length,
      ),
    )
  const found = partitions.filter(
    ({ replicas, minInsyncReplicas }) => leftAfterWorst(replicas) < minInsyncReplicas,
  )
  const spread = domainCount < 3 ? `Add a broker in a third ${kind}, then ` : 'To spread them, '
  const notes = note(
    found,
    `too many replicas in one ${kind}: if it fails, acks=all is rejected`,
    `${spread}run \`millrace cluster balance --run\``,
  )
  if (voterIds.length < 3 || 2 * leftAfterWorst(voterIds) > voterIds.length) return notes
  const message = `The metadata quorum has too many voters in one ${kind}: if it fails, no leader can be elected`
  return [
    ...notes,
    {
      message,
      advice: `${spread}move votes with \`millrace cluster quorum add\` and \`remove\``,
      partitions: [],
    },
  ]
}

function note(found: readonly ExposedPartition[], risk: string, advice: string): Note[] {
  if (found.length === 0) return []
  const topics = [...new Set(found.map(({ topic }) => topic))]
  const named = `${topics.slice(0, NAMED_MAX).join(', ')}${topics.length > NAMED_MAX ? ', …' : ''}`
  const subject =
    found.length === 1 ? found[0]!.name : `Each of ${humanCount(found.length)} partitions of ${named}`
  return [{ message: `${subject} has ${risk}`, advice, partitions: found.map(({ name }) => name) }]
}
