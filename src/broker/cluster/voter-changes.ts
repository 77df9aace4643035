/**
 * Handles AddRaftVoter and RemoveRaftVoter (KIP-853) at the active controller. The voters of the metadata quorum change one at a
 * time, and the new set must have a live majority.
 *
 * - Add: the node must be fetching the metadata log and be fully caught up.
 * - Remove: a majority of the remaining voters must have fetched recently. A removed leader steps down once the change is committed.
 *
 * The new set takes effect once it is in the log, committed or not (Raft dissertation section 4.1). A change that the new set
 * cannot commit would stop the metadata quorum, and no command could undo it, so it is rejected.
 *
 * A voter reports its own endpoints in every fetch (raft/leader.ts). The listeners in a request are ignored, because they can
 * only be older.
 */
import { sleep } from '../../base/wait.ts'
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { Clock } from '../../env/index.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { QuorumDescription } from '../../raft/raft-options.ts'
import { VOTERS_MAX, VoterSet, type Voter } from '../../raft/voter-set.ts'

/** The part of `RaftQuorum` that a voter change needs. */
export interface ChangingQuorum {
  readonly nodeId: number
  describe(): QuorumDescription
  /** @returns Null once the change is committed, or the reason why nothing was changed. */
  changeVoters(voters: readonly Voter[], renewal?: Voter | null): Promise<string | null>
}

export interface VoterChangeParts {
  readonly clock: Clock
  readonly controller: { readonly isActive: boolean }
  readonly quorum: ChangingQuorum
  readonly clusterId: string
}

type Answer = ResponseOf<'AddRaftVoter'>

interface Attempt {
  readonly answer: Answer
  /** True if the attempt failed for a transient reason and should be retried. */
  readonly isEarly: boolean
}

/**
 * A node that has not fetched for this many ms does not count as live. A live node fetches at least every
 * half second.
 */
const HEARD_MS_MAX = 3000
/** The delay between two attempts, and the longest time that a new voter gets to catch up, in ms. */
const RETRY_MS = 50
const CATCH_UP_MS_MAX = 30_000
/**
 * How long to wait for an earlier change to commit if the request has no timeout, in ms. A commit takes a few
 * ms, unless the quorum cannot commit at all.
 */
const PENDING_MS_MAX = 1000

const NOT_HERE = 'This node is not the active controller'

export async function addVoter(parts: VoterChangeParts, request: RequestOf<'AddRaftVoter'>): Promise<Answer> {
  const { clock, quorum } = parts
  const { voterId: id, voterDirectoryId: directoryId } = request
  const patienceMs = Math.min(Math.max(0, request.timeoutMs), CATCH_UP_MS_MAX)
  return retryWhileTransient(clock, patienceMs, async () => {
    const described = quorum.describe()
    const refusal = findRefusal(parts, request) ?? findProblemOfAdding(described, id, directoryId)
    if (refusal !== null) return final(refusal)
    if (hasCaughtUp(described, id, directoryId, clock.monotonicMs()))
      return change(quorum, [...described.voters, { id, directoryId }])
    const problem = `Node ${id} with data directory ${directoryId} has not caught up with the metadata log. Check that it is running and belongs to this cluster`
    return { answer: answer('REQUEST_TIMED_OUT', problem), isEarly: true }
  })
}

export async function removeVoter(
  parts: VoterChangeParts,
  request: RequestOf<'RemoveRaftVoter'>,
): Promise<Answer> {
  const { clock, quorum } = parts
  return retryWhileTransient(clock, PENDING_MS_MAX, async () => {
    const described = quorum.describe()
    const rest = new VoterSet(described.voters.filter((each) => each.id !== request.voterId))
    const refusal = findRefusal(parts, request) ?? findProblemOfRemoving(parts, described, rest, request)
    const renewal = described.renewal?.id === request.voterId ? null : described.renewal
    return refusal === null ? change(quorum, rest.voters, renewal) : final(refusal)
  })
}

/**
 * The voters as operators see them. While a node's vote is being moved to its new data directory (a renewal), the vote is listed
 * under the old directory.
 */
export function listedVoters({ voters, renewal = null }: QuorumDescription): readonly Voter[] {
  if (renewal === null) return voters
  return [...voters, { id: renewal.id, directoryId: renewal.formerDirectoryId! }].sort((a, b) => a.id - b.id)
}

/** Retries an attempt while it fails for a transient reason. Each attempt checks all conditions again. */
async function retryWhileTransient(
  clock: Clock,
  patienceMs: number,
  attempt: () => Promise<Attempt>,
): Promise<Answer> {
  const deadlineMs = clock.monotonicMs() + patienceMs
  for (;;) {
    const { answer: found, isEarly } = await attempt()
    if (!isEarly || clock.monotonicMs() >= deadlineMs) return found
    await sleep(clock, RETRY_MS)
  }
}

function final(refusal: Answer): Attempt {
  return { answer: refusal, isEarly: false }
}

function findRefusal(
  { controller, clusterId }: VoterChangeParts,
  request: { readonly clusterId: string | null },
): Answer | null {
  if (!controller.isActive) return answer('NOT_CONTROLLER', NOT_HERE)
  if (request.clusterId !== null && request.clusterId !== clusterId)
    return answer('INCONSISTENT_CLUSTER_ID', `This is cluster ${clusterId}, not ${request.clusterId}`)
  return null
}

function findProblemOfAdding(described: QuorumDescription, id: number, directoryId: string): Answer | null {
  const voters = listedVoters(described)
  if (id < 0 || directoryId === ZERO_UUID)
    return answer('INVALID_REQUEST', 'A voter requires both a node id and a directory id')
  const known = voters.find((voter) => voter.id === id)
  if (known?.directoryId === directoryId) return answer('DUPLICATE_VOTER', `Node ${id} is already a voter`)
  if (known !== undefined)
    return answer(
      'DUPLICATE_VOTER',
      `Node ${id} is a voter with data directory ${known.directoryId}: remove that voter first if the directory is lost`,
    )
  if (voters.length >= VOTERS_MAX)
    return answer('INVALID_REQUEST', `The quorum already has the maximum of ${VOTERS_MAX} voters`)
  return null
}

function findProblemOfRemoving(
  { clock, quorum }: VoterChangeParts,
  described: QuorumDescription,
  rest: VoterSet,
  { voterId: id, voterDirectoryId: directoryId }: RequestOf<'RemoveRaftVoter'>,
): Answer | null {
  const voter = listedVoters(described).find((each) => each.id === id)
  if (voter === undefined) return answer('VOTER_NOT_FOUND', `Node ${id} is not a voter`)
  // Also accept the former directory ID, so that a script that removes the old directory and adds the new one still works after
  // the controller has already moved the vote to the new directory.
  if (![ZERO_UUID, voter.directoryId, voter.formerDirectoryId].includes(directoryId))
    return answer('VOTER_NOT_FOUND', `Node ${id} is a voter with data directory ${voter.directoryId}`)
  if (rest.voters.length === 0) return answer('INVALID_REQUEST', `Node ${id} is the only voter`)
  const heard = rest.voters.filter((each) => isHeard(described, each, quorum.nodeId, clock.monotonicMs()))
  if (heard.length >= rest.majority) return null
  const silent = rest.voters.filter((each) => !heard.includes(each)).map((each) => each.id)
  const problem = `${rest.majority} of the remaining voters ${rest.toString()} must be running, but ${silent.join(', ')} did not fetch recently`
  return answer('INVALID_REQUEST', `Cannot remove voter ${id}: ${problem}`)
}

function hasCaughtUp(
  { replicas }: QuorumDescription,
  id: number,
  directoryId: string,
  nowMs: number,
): boolean {
  return replicas.some(
    (replica) =>
      replica.id === id &&
      replica.directoryId === directoryId &&
      nowMs - replica.lastCaughtUpMs <= HEARD_MS_MAX,
  )
}

export function isHeard(
  { replicas }: QuorumDescription,
  voter: Voter,
  ownId: number,
  nowMs: number,
  withinMs = HEARD_MS_MAX,
): boolean {
  if (voter.id === ownId) return true
  return replicas.some(
    ({ id, directoryId, lastFetchMs, refusesLeader }) =>
      refusesLeader !== true &&
      id === voter.id &&
      (voter.directoryId === ZERO_UUID || directoryId === voter.directoryId) &&
      nowMs - lastFetchMs <= withinMs,
  )
}

async function change(
  quorum: ChangingQuorum,
  voters: readonly Voter[],
  renewal?: Voter | null,
): Promise<Attempt> {
  let refusal: string | null
  try {
    refusal = await quorum.changeVoters(voters, renewal)
  } catch (error) {
    const problem = `Cannot confirm the voter change, which may still be committed: ${String(error)}`
    return final(answer('REQUEST_TIMED_OUT', problem))
  }
  switch (refusal) {
    case null:
    case 'no-change':
      return final(answer('NONE', null))
    case 'not-leader':
      return final(answer('NOT_CONTROLLER', NOT_HERE))
    default: {
      // An earlier change is not committed yet, or the leader is new. Either passes within milliseconds, so retry.
      const problem = `Another voter change is in progress (${refusal}): try again`
      return { answer: answer('REQUEST_TIMED_OUT', problem), isEarly: true }
    }
  }
}

function answer(error: ErrorName, errorMessage: string | null): Answer {
  return { throttleTimeMs: 0, errorCode: errorCode(error), errorMessage }
}
