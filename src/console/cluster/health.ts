/** Judges the cluster from what the user may see. The statuses are those of `millrace cluster health`. */
import type { ClusterDescription, QuorumDescription, QuorumReplica } from '../../browser.ts'
import { counted } from '../ui/format.ts'
import { isUnderReplicated } from './partitions.ts'
import type { PartitionRow } from './partitions.ts'
import type { Disk } from './queries.ts'

export interface HealthFacts {
  readonly cluster: ClusterDescription
  readonly partitions: readonly PartitionRow[]
  /** Null if no leader responded; undefined if it is not known or not permitted. */
  readonly quorum: QuorumDescription | null | undefined
  readonly disks: ReadonlyMap<number, Disk> | undefined
  /** By topic. */
  readonly minInsyncReplicas: ReadonlyMap<string, number> | undefined
}

export interface Finding {
  readonly status: 'Degraded' | 'Unavailable'
  readonly message: string
}

/** Several of the voter's fetches have not arrived by then. */
const VOTER_UNRESPONSIVE_MS = 5000
/** A batch of the default maximum size does not fit in less. */
const USABLE_BYTES_MIN = 1024 * 1024

/** The worst first; empty if the cluster is healthy. */
export function findProblems({
  cluster,
  partitions,
  quorum,
  disks,
  minInsyncReplicas,
}: HealthFacts): Finding[] {
  const findings: Finding[] = []
  const add = (status: Finding['status'], message: string): void => void findings.push({ status, message })
  const led = partitions.filter(({ leader }) => leader !== null)
  const leaderless = partitions.length - led.length
  const short = led.filter(isUnderReplicated)
  const belowMinimum = short.filter(
    ({ topic, isr }) => isr.length < (minInsyncReplicas?.get(topic) ?? 1),
  ).length

  if (quorum === null || cluster.controllerId === null)
    add('Unavailable', 'No controller is active: leaders cannot be elected. Start a majority of the voters.')
  if (leaderless > 0)
    add(
      'Unavailable',
      `${counted(leaderless, 'partition')} without a leader: clients cannot read or write there.`,
    )
  if (belowMinimum > 0)
    add(
      'Unavailable',
      `${counted(belowMinimum, 'partition')} below min.insync.replicas: writes with acks=all are rejected.`,
    )
  for (const { id, host, port, isFenced } of cluster.brokers) {
    const disk = disks?.get(id)
    if (isFenced) add('Degraded', `Broker ${id} (${host}:${port}) is down.`)
    else if (disk?.spaceState === 'full' || (disk?.usableBytes ?? Infinity) < USABLE_BYTES_MIN)
      add('Degraded', `The disk of broker ${id} is full.`)
    else if (disk?.spaceState === 'low') add('Degraded', `The disk of broker ${id} is nearly full.`)
  }
  if (short.length > belowMinimum)
    add('Degraded', `${counted(short.length - belowMinimum, 'partition')} with replicas out of sync.`)
  for (const voter of quorum?.voters ?? [])
    if (!isResponsive(voter, quorum!))
      add('Degraded', `Voter ${voter.nodeId} of the metadata quorum does not respond.`)
  return findings
}

/** By the leader's clock, since the browser's may differ. */
export function isResponsive(
  { lastFetchTimestamp }: QuorumReplica,
  { voters, leaderId }: QuorumDescription,
): boolean {
  const nowMs = voters.find(({ nodeId }) => nodeId === leaderId)?.lastFetchTimestamp ?? 0
  return lastFetchTimestamp !== null && nowMs - lastFetchTimestamp <= VOTER_UNRESPONSIVE_MS
}
