/**
 * Moves a node's vote to its new data directory, at the active controller. Control plane.
 *
 *   {1, 2, 3 old} ──> {1, 2} and the intent to add 3 new ──> {1, 2, 3 new}
 *
 * Both steps are ordinary changes of one voter (KIP-853). The intent is part of the record that removes the old directory, so any
 * later controller finishes the renewal, and an operator's removal, which has no intent, is never undone (M15).
 * docs/development/node-identity.md has the safety argument.
 */
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import type { FinalizedFeatures } from '../../metadata/features.ts'
import { QuorumError } from '../../raft/metadata-quorum.ts'
import type { QuorumDescription } from '../../raft/raft-options.ts'
import { VoterSet, type Endpoint, type Voter } from '../../raft/voter-set.ts'
import { identifyingAddresses, shareAddress } from './node-address.ts'
import { isHeard, type ChangingQuorum } from './voter-changes.ts'

/**
 * The minimum number of voters for moving a node's vote to its new data directory. With fewer, the remaining voters could not
 * form a majority without that node.
 */
const VOTERS_MIN = 3
const CHECK_INTERVAL_MS = 500
/**
 * A node's vote moves to its new data directory only after this controller has had no fetch from the old directory for this long.
 * A running node fetches twice a second.
 */
const SILENCE_MS = 3000
/** When a vote is moved to a node's new data directory, only nodes that have fetched metadata within this time count as live. */
const RECENT_MS = 1000

interface ControllerState {
  readonly isActive: boolean
  readonly image: FinalizedFeatures
}

/** The content of the next voters record. */
export interface RenewalStep {
  readonly voters: readonly Voter[]
  readonly renewal: Voter | null
}

export class VoteRenewal {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #quorum: ChangingQuorum
  readonly #controller: ControllerState
  /** When this controller was first seen active in its epoch. It has no record of fetches before that time. */
  #active = { epoch: -1, sinceMs: 0 }
  #cancel: Cancel = () => undefined

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    quorum: ChangingQuorum,
    controller: ControllerState,
  ) {
    this.#ports = ports
    this.#quorum = quorum
    this.#controller = controller
  }

  /** Starts the periodic checks. They may overlap, because the quorum rejects a change while another is uncommitted. */
  start(onDefect: (error: Error) => void): void {
    this.#cancel = this.#ports.clock.after(CHECK_INTERVAL_MS, () => {
      this.start(onDefect)
      this.#advance().catch((error: unknown) => {
        // Ignore quorum errors such as a lost leadership or a full disk: the next check resumes from the state in the log.
        if (!(error instanceof QuorumError)) onDefect(error as Error)
      })
    })
  }

  stop(): void {
    this.#cancel()
  }

  async #advance(): Promise<void> {
    const { clock, logger } = this.#ports
    while (this.#controller.isActive) {
      const described = this.#quorum.describe()
      const nowMs = clock.monotonicMs()
      const epoch = described.leaderEpoch
      if (this.#active.epoch !== epoch) this.#active = { epoch, sinceMs: nowMs }
      const step = findRenewalStep(described, nowMs, this.#active.sinceMs)
      if (step === null || (await this.#quorum.changeVoters(step.voters, step.renewal)) !== null) return
      if (step.renewal === null)
        logger.info('Renewed the vote of a node with a new data directory', {
          event: 'controller.vote_renewed',
          nodeId: described.renewal!.id,
        })
    }
  }
}

/** @param described - The quorum as its leader sees it. That leader has been active since `activeSinceMs`. */
export function findRenewalStep(
  described: QuorumDescription,
  nowMs: number,
  activeSinceMs: number,
): RenewalStep | null {
  const { voters, leaderId, renewal = null } = described
  const hasFetched = (voter: Voter, withinMs: number): boolean =>
    isHeard(described, voter, leaderId!, nowMs, withinMs)
  const hasQuorum = (set: readonly Voter[]): boolean =>
    set.filter((voter) => hasFetched(voter, RECENT_MS)).length >= new VoterSet(set).majority
  if (renewal !== null) {
    // Add the node back to the voters even if it has stopped again, so that it does not block moving the votes of other nodes.
    const directoryId = findCaughtUpDirectory(described, renewal, nowMs) ?? renewal.directoryId
    const renewed = [...voters, { ...renewal, directoryId }]
    return hasQuorum(renewed) ? { voters: renewed, renewal: null } : null
  }
  if (nowMs - activeSinceMs < SILENCE_MS || !hasQuorum(voters)) return null
  for (const voter of voters) {
    if (hasFetched(voter, SILENCE_MS)) continue
    const directoryId = findCaughtUpDirectory(described, voter, nowMs)
    if (directoryId === null || directoryId === voter.directoryId) continue
    return {
      voters: voters.filter((other) => other !== voter),
      renewal: { ...voter, directoryId, formerDirectoryId: voter.directoryId },
    }
  }
  return null
}

/**
 * For `/syncz`: explains why the quorum still lists this voter under its former data directory. Null if it lists the current
 * directory, or if the vote cannot be moved.
 */
export function describeAwaitedVote(
  { voters, committedVoters, renewal = null }: QuorumDescription,
  self: Voter,
): string | null {
  const intended = renewal === null ? voters : [...voters, renewal]
  const voter = intended.find(({ id }) => id === self.id)
  if (voter === undefined || intended.length < VOTERS_MIN) return null
  if (new VoterSet(voters).has(self) && new VoterSet(committedVoters).has(self)) return null
  if (isAtRecordedAddress(voter, self.endpoints))
    return 'This node has a new data directory, and waits for the controller to renew its vote'
  const recorded = identifyingAddresses(voter.endpoints ?? []).join(', ') || 'an unknown address'
  return `Cannot renew the vote of node ${self.id}: it belongs to another data directory at ${recorded}. If this machine replaces that one, run "millrace cluster quorum remove ${self.id}" and "millrace cluster quorum add ${self.id}"`
}

function findCaughtUpDirectory({ replicas }: QuorumDescription, voter: Voter, nowMs: number): string | null {
  const found = replicas.find(
    ({ id, lastCaughtUpMs, endpoints, refusesLeader }) =>
      id === voter.id &&
      refusesLeader !== true &&
      nowMs - lastCaughtUpMs <= RECENT_MS &&
      isAtRecordedAddress(voter, endpoints),
  )
  return found?.directoryId ?? null
}

/**
 * Whether a node's endpoints match those recorded for the voter. Two empty lists match: a node that listens on every interface
 * and advertises nothing reports no endpoints.
 */
function isAtRecordedAddress(
  { endpoints: recorded = [] }: Voter,
  endpoints: readonly Endpoint[] = [],
): boolean {
  return recorded.length + endpoints.length === 0 || shareAddress(recorded, endpoints)
}
