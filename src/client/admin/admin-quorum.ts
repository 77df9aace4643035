/** Adds and removes voters of the metadata quorum (KIP-853). Control plane. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import { describeQuorum } from './admin-cluster.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions, ValidatingOptions } from './admin-types.ts'
import { brokerError, ClientError } from '../client-error.ts'
import { pause } from '../abortable-waits.ts'

/** How long a newly elected quorum leader needs to learn of all its followers, in ms. They fetch twice a second. */
const FOLLOWERS_KNOWN_MS = 3000
/** The poll interval, in ms. */
const POLL_MS = 100

/** Options of `addVoter` and `removeVoter`. */
export interface VoterOptions extends ValidatingOptions {
  /** The ID of the node's data directory, 22 characters long. Default: the node's current directory. */
  readonly directoryId?: string | undefined
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT` if no directory is named and the node does not follow the metadata log. */
export async function addVoter(
  requests: AdminRequests,
  nodeId: number,
  options: VoterOptions,
): Promise<void> {
  const attempted = `Cannot add voter ${nodeId}`
  const voterDirectoryId = options.directoryId ?? (await directoryOf(requests, nodeId, attempted, options))
  const answer = await requests.change('AddRaftVoter', attempted, options, (timeoutMs) => ({
    clusterId: null,
    timeoutMs,
    voterId: nodeId,
    voterDirectoryId,
    listeners: [],
  }))
  if (answer.errorCode !== 0) throw brokerError(attempted, answer.errorCode, answer.errorMessage)
}

export async function removeVoter(
  requests: AdminRequests,
  nodeId: number,
  options: VoterOptions,
): Promise<void> {
  const attempted = `Cannot remove voter ${nodeId}`
  const voterDirectoryId = options.directoryId ?? ZERO_UUID
  const answer = await requests.change('RemoveRaftVoter', attempted, options, () => ({
    clusterId: null,
    voterId: nodeId,
    voterDirectoryId,
  }))
  if (answer.errorCode !== 0) throw brokerError(attempted, answer.errorCode, answer.errorMessage)
}

export async function directoryOf(
  requests: AdminRequests,
  nodeId: number,
  attempted: string,
  options: AdminOptions,
): Promise<string> {
  const { clock } = requests.cluster.ports
  const deadlineMs = clock.monotonicMs() + Math.min(FOLLOWERS_KNOWN_MS, requests.timeoutMs(options))
  for (;;) {
    const { voters, observers } = await describeQuorum(requests, options)
    // A node whose disk was replaced is listed twice. The entry with the latest fetch is the running one.
    const [found] = [...observers, ...voters]
      .filter((replica) => replica.nodeId === nodeId)
      .sort((a, b) => (b.lastFetchTimestamp ?? -1) - (a.lastFetchTimestamp ?? -1))
    const directoryId = found?.directoryId ?? null
    if (directoryId !== null) return directoryId
    if (clock.monotonicMs() >= deadlineMs) break
    await pause(clock, POLL_MS, attempted, options.signal)
  }
  const problem = 'it does not follow the metadata log of this cluster; start it first'
  throw new ClientError('CLIENT_BAD_ARGUMENT', `${attempted}: ${problem}`)
}
