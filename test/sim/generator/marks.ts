/**
 * Rare paths that runs must take (docs/development/faults.md section 7, marks): a swarm that never takes one does not test what it says. By
 * what the metadata tells, what nodes log, and how clients' requests end.
 */
import type { Said } from '../support/sim-cluster.ts'

export interface Mark {
  readonly name: string
  /** A run of so many seeds must have taken it. */
  readonly withinSeeds: number
  /** And at least so often in each seed on average. Default: once in all. */
  readonly perSeed?: number
  /** Needs runs with a group, as many as there usually are. */
  readonly ofGroups?: boolean
}

const USUAL_GROUP_CHANCE = 0.2
const USUAL = 10
const RARE = 100
const VERY_RARE = 1000

/** By invariants.ts and the like, as they see it; event codes, as nodes log them; `producer:` and others, as clients see it. */
export const MARKS: readonly Mark[] = [
  { name: 'fenced', withinSeeds: USUAL },
  { name: 'in-sync set grew', withinSeeds: USUAL },
  { name: 'in-sync set shrank', withinSeeds: USUAL },
  { name: 'leader changed', withinSeeds: USUAL },
  { name: 'registered again', withinSeeds: USUAL },
  { name: 'led by an eligible replica', withinSeeds: RARE },
  { name: 'elected by comparing logs', withinSeeds: RARE },
  { name: 'last known ELR cleared by the leader', withinSeeds: RARE },
  { name: 'damage: to a replica that is counted on', withinSeeds: RARE },
  { name: 'log.disk_stalled', withinSeeds: RARE },
  { name: 'liveness: hung disk', withinSeeds: RARE },
  { name: 'liveness: missing after an outage', withinSeeds: RARE },
  { name: 'controller.session_expired', withinSeeds: USUAL },
  { name: 'controller.broker_exited', withinSeeds: USUAL },
  { name: 'peer.falsely_suspected', withinSeeds: RARE },
  { name: 'controller.active', withinSeeds: USUAL, perSeed: 1 },
  { name: 'controller.inactive', withinSeeds: USUAL },
  { name: 'pre-vote refused', withinSeeds: USUAL },
  { name: 'vote refused', withinSeeds: USUAL },
  { name: 'raft.log_truncated', withinSeeds: RARE },
  { name: 'raft.snapshot_written', withinSeeds: USUAL },
  { name: 'raft.snapshot_installed', withinSeeds: RARE },
  { name: 'log.unclean_shutdown', withinSeeds: USUAL },
  { name: 'log.tail_truncated', withinSeeds: RARE },
  { name: 'log.producers_rebuilt', withinSeeds: USUAL },
  { name: 'replication.log_truncated', withinSeeds: USUAL },
  { name: 'cut across two leader epochs or more', withinSeeds: VERY_RARE },
  { name: 'replication.isr_rejected', withinSeeds: RARE },
  { name: 'producer: acknowledged', withinSeeds: USUAL },
  { name: 'producer: CLIENT_DELIVERY_TIMED_OUT', withinSeeds: USUAL },
  { name: 'operator: created', withinSeeds: USUAL },
  { name: 'operator: deleted', withinSeeds: USUAL },
  { name: 'operator: unknown', withinSeeds: USUAL },
  { name: 'group: handled', withinSeeds: RARE, ofGroups: true },
  { name: 'group: revoked', withinSeeds: RARE, ofGroups: true },
  { name: 'group: lost', withinSeeds: RARE, ofGroups: true },
  { name: 'coordinator.loaded', withinSeeds: RARE, ofGroups: true },
  { name: 'group.member_timeout', withinSeeds: RARE, ofGroups: true },
  { name: 'transaction: committed', withinSeeds: RARE },
  { name: 'transaction: abort', withinSeeds: RARE },
  { name: 'transaction: zombie', withinSeeds: RARE },
  { name: 'transaction.timed_out', withinSeeds: RARE },
  { name: 'log.transaction_index_rebuilt', withinSeeds: RARE },
  { name: 'transaction: unknown', withinSeeds: VERY_RARE },
  { name: 'links: lost unseen', withinSeeds: RARE },
  { name: 'links: flapping', withinSeeds: RARE },
  { name: 'links: ring of majorities', withinSeeds: RARE },
  { name: 'links: clients cut off', withinSeeds: RARE },
  { name: 'disk: fails once', withinSeeds: RARE },
  { name: 'disk: fails for good', withinSeeds: RARE },
  { name: 'rot in a segment: made', withinSeeds: RARE },
  { name: 'rot under a running broker: made', withinSeeds: VERY_RARE },
  { name: 'rot in what is derived: made', withinSeeds: RARE },
  { name: 'rot in metadata: made', withinSeeds: RARE },
  { name: 'rot: found by an operator', withinSeeds: RARE },
  { name: 'refused to start: QUORUM_STATE_CORRUPT', withinSeeds: VERY_RARE },
  { name: 'lost disk: made', withinSeeds: RARE },
  { name: 'old disk: made', withinSeeds: RARE },
  { name: 'outage: done', withinSeeds: RARE },
  { name: 'planned stop: done', withinSeeds: VERY_RARE },
  { name: 'controller.broker_unreachable', withinSeeds: VERY_RARE },
  { name: 'cancel a move: INVALID_REPLICA_ASSIGNMENT', withinSeeds: VERY_RARE },
  { name: 'outage: a new disk', withinSeeds: VERY_RARE },
  { name: 'outage: a log removed', withinSeeds: VERY_RARE },
  { name: 'outage: a segment removed', withinSeeds: VERY_RARE },
  { name: 'outage: rot in a segment', withinSeeds: VERY_RARE },
  { name: 'vote: given to a new disk', withinSeeds: RARE },
  { name: 'move replicas: done', withinSeeds: RARE },
  { name: 'preferred leader elected', withinSeeds: VERY_RARE },
  { name: 'change min.insync.replicas: done', withinSeeds: RARE },
  { name: 'change voters: done', withinSeeds: RARE },
  { name: 'join: done', withinSeeds: RARE },
  { name: 'decommission: gone', withinSeeds: VERY_RARE },
  { name: 'roll settings: done', withinSeeds: RARE },
  { name: 'moved to another port and back', withinSeeds: RARE },
  { name: 'growth: done', withinSeeds: RARE },
  { name: 'growth: by settings', withinSeeds: RARE },
  { name: 'topic grew', withinSeeds: RARE },
  { name: 'topic made again', withinSeeds: RARE },
  { name: 'records expired by size', withinSeeds: VERY_RARE },
  { name: 'empty boot: the volume returned', withinSeeds: RARE },
  { name: 'empty voters: done', withinSeeds: VERY_RARE },
  { name: 'quorum recovered on a voter', withinSeeds: RARE },
  { name: 'quorum recovered on another node', withinSeeds: VERY_RARE },
  { name: 'change an internal topic: done', withinSeeds: RARE },
  { name: 'service: token', withinSeeds: RARE },
  { name: 'service: schema', withinSeeds: RARE },
  { name: 'hostile: answered', withinSeeds: RARE },
  { name: 'hostile: cut off', withinSeeds: RARE },
  { name: 'hostile: a copy is known', withinSeeds: VERY_RARE },
]

/** Told where debugging is on alone, and rare enough to be counted. */
const TOLD_BY_DEBUG: ReadonlySet<string> = new Set(['log.producers_rebuilt', 'raft.snapshot_written'])

/** The coverage marks of a log line. They use its event code, so they survive rewording. */
export function marksOf({ level, fields }: Said): readonly string[] {
  const event = String(fields['event'])
  if (event === 'raft.vote_rejected')
    return [fields['isPreVote'] === true ? 'pre-vote refused' : 'vote refused']
  if (level === 'debug' && !TOLD_BY_DEBUG.has(event)) return []
  return event === 'replication.log_truncated' && Number(fields['epochs']) >= 2
    ? [event, 'cut across two leader epochs or more']
    : [event]
}

/** How often each path was taken over a run of seeds. */
export class MarkCounts {
  readonly #counts = new Map<string, number>()
  #seedCount = 0

  /** Adds the marks of one run, or of another swarm. */
  add(marks: ReadonlyMap<string, number>, seeds = 1): void {
    this.#seedCount += seeds
    for (const [name, count] of marks) this.#counts.set(name, (this.#counts.get(name) ?? 0) + count)
  }

  get counts(): ReadonlyMap<string, number> {
    return this.#counts
  }

  /**
   * Names of those that a run of this length must have taken, and has not.
   *
   * @param groupChance - How many of its runs had a group. Default: as many as there usually are.
   */
  missing(groupChance = USUAL_GROUP_CHANCE): readonly string[] {
    return MARKS.filter(({ name, withinSeeds, perSeed = 0, ofGroups = false }) => {
      if (this.#seedCount < withinSeeds || (ofGroups && groupChance < USUAL_GROUP_CHANCE)) return false
      return (this.#counts.get(name) ?? 0) < Math.max(1, perSeed * this.#seedCount)
    }).map(({ name }) => name)
  }

  /** A line for each, the rare ones first. */
  format(): string {
    return [...this.#counts]
      .sort((a, b) => a[1] - b[1])
      .map(([name, count]) => `${String(count).padStart(8)} ${name}`)
      .join('\n')
  }

  /** Those that a run must have, the rare ones first. */
  formatWanted(): string {
    return MARKS.map(({ name }) => ({ name, count: this.#counts.get(name) ?? 0 }))
      .sort((a, b) => a.count - b.count)
      .map(({ name, count }) => `${String(count).padStart(8)} ${name}`)
      .join('\n')
  }
}
