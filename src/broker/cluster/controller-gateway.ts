/**
 * Sends a broker's requests to the active controller: as a call in this process, or as a request to the
 * leader of the metadata quorum. While there is no leader, or the leader is not yet the active controller,
 * the call waits and retries.
 *
 *   call ──> leader here? ── yes ──> controller ──> NOT_CONTROLLER? ── no ──> answer
 *             │ no: a peer's request (rpc/peers.ts)      │ yes: wait a little, until the time is up
 *
 * Control plane.
 *
 * Invariants:
 * - A request that may have reached a controller is retried only if it is idempotent.
 * - A request that a peer sent is never forwarded again, so requests cannot loop.
 * - A client's request is forwarded in the client's version: another version may lack its fields.
 */
import { sleep } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { RequestInputOf, RequestOf, ResponseInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import type { PeerChannel } from '../../rpc/peer-channel.ts'
import { UnsupportedByPeerError } from '../../rpc/peer-versions.ts'

/** The APIs that the active controller handles. */
export type ControllerApi =
  | 'AddRaftVoter'
  | 'AllocateProducerIds'
  | 'AlterClientQuotas'
  | 'AlterConfigs'
  | 'AlterPartition'
  | 'AlterPartitionReassignments'
  | 'AlterUserScramCredentials'
  | 'BalanceCluster'
  | 'BrokerHeartbeat'
  | 'BrokerRegistration'
  | 'CommitQueue'
  | 'CommitRemoteLog'
  | 'CreateAcls'
  | 'CreatePartitions'
  | 'CreateRestorePoint'
  | 'CreateTopics'
  | 'DeleteAcls'
  | 'DeleteTopics'
  | 'DescribeQuorum'
  | 'DrainBroker'
  | 'ElectLeaders'
  | 'IncrementalAlterConfigs'
  | 'ListPartitionReassignments'
  | 'ManageBucket'
  | 'ManageMirrors'
  | 'RemoveRaftVoter'
  | 'RenewLeaderEpochs'
  | 'ResignReplicas'
  | 'RestoreFromBucket'
  | 'UnregisterBroker'
  | 'UpdateFeatures'

/** The controller of this node, active or not. */
export interface LocalController {
  decide<A extends ControllerApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>>
  /** Builds the response that rejects a whole request. */
  refuse<A extends ControllerApi>(
    api: A,
    request: RequestOf<A>,
    error: ErrorName,
    message: string,
  ): ResponseOf<A>
}

export interface ControllerGatewayOptions {
  readonly nodeId: number
  /** The ID of the metadata quorum's leader, as far as this node knows. */
  readonly leaderId: () => number | null
  readonly local: LocalController
  /** The channel to another node for this broker's own requests. */
  readonly control: (nodeId: number) => PeerChannel
  /**
   * The channel to another node for forwarded client requests. It is separate from the heartbeats' channel, because a response to
   * a client may itself wait for heartbeats.
   */
  readonly admin: (nodeId: number) => PeerChannel
}

/**
 * The idempotent requests, which may be retried. AlterPartition is not among them: the rejection of a second
 * copy would prove nothing about the first, which may still arrive. Its caller tracks the attempts
 * (replication/isr-state.ts).
 */
const REPEATABLE: ReadonlySet<ControllerApi> = new Set<ControllerApi>([
  'AllocateProducerIds',
  'BrokerHeartbeat',
  'BrokerRegistration',
  'CreateRestorePoint',
  'BalanceCluster',
  'DescribeQuorum',
  'ListPartitionReassignments',
  'UpdateFeatures',
])

/** The requests that a broker sends on its own behalf. Their `brokerId` identifies the sender. */
export const OWN_REQUESTS: ReadonlySet<ControllerApi> = new Set<ControllerApi>([
  'AllocateProducerIds',
  'AlterPartition',
  'BrokerHeartbeat',
  'BrokerRegistration',
  'CommitRemoteLog',
  'RenewLeaderEpochs',
  'ResignReplicas',
])

/**
 * The lowest version in which a request is forwarded. Older responses cannot carry the controller's result
 * (DescribeQuorum's directory ids, ElectLeaders' NOT_CONTROLLER), and these versions keep every older request field.
 */
const FORWARDED_VERSION_MIN: Readonly<Partial<Record<ControllerApi, number>>> = {
  CreateTopics: 5, // CreateTopics v5 is needed because the broker's defaults travel in tagged fields.

  DescribeQuorum: 2,
  ElectLeaders: 1,
}

/** The delay between two attempts, in ms. An election takes a few hundred ms. */
const RETRY_MS = 25

const NOT_CONTROLLER = errorCode('NOT_CONTROLLER')

export class ControllerGateway {
  readonly #clock: Clock
  readonly #options: ControllerGatewayOptions
  #isClosed = false

  constructor(ports: { readonly clock: Clock }, options: ControllerGatewayOptions) {
    this.#clock = ports.clock
    this.#options = options
  }

  /** The ID of the node that is, or is about to become, the active controller. Null if there is none. */
  get leaderId(): number | null {
    return this.#options.leaderId()
  }

  /** Handles a request that another node sent because it believes this node to be the controller. */
  answerPeer<A extends ControllerApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>> {
    return this.#options.local.decide(api, request)
  }

  /**
   * Sends a request to the active controller. Never rejects. The response has NOT_CONTROLLER if no controller
   * was reached in time, and REQUEST_TIMED_OUT if the request was sent and its outcome is unknown.
   *
   * @param timeoutMs - The total time, in ms.
   * @param clientVersion - The version of a client's request. If the controller does not support it, the response is
   *   UNSUPPORTED_VERSION. Omit it for this broker's own requests, whose version is negotiated.
   */
  call<A extends ControllerApi>(
    api: A,
    request: RequestOf<A>,
    timeoutMs: number,
    clientVersion?: number,
  ): Promise<ResponseOf<A>> {
    if (clientVersion === undefined) return this.#call(api, request, timeoutMs)
    const version = Math.max(clientVersion, FORWARDED_VERSION_MIN[api] ?? 0)
    const response = this.#call(api, request, timeoutMs, version)
    // ElectLeaders v0 has no top-level error code; each partition carries the error.
    if (api === 'ElectLeaders' && clientVersion === 0)
      return response.then((body) => ({ ...body, errorCode: 0 }))
    return response
  }

  async #call<A extends ControllerApi>(
    api: A,
    request: RequestOf<A>,
    timeoutMs: number,
    version?: number,
  ): Promise<ResponseOf<A>> {
    const { local } = this.#options
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    let refusal: ErrorName = 'NOT_CONTROLLER'
    let reason =
      'There is no active controller. Check that a majority of the metadata quorum voters is running'
    for (;;) {
      const leftMs = deadlineMs - this.#clock.monotonicMs()
      if (leftMs <= 0 || this.#isClosed) return local.refuse(api, request, refusal, reason)
      try {
        const response = await this.#try(api, request, leftMs, version)
        if (response !== null && !isRefusedByPassive(response)) return response
      } catch (error) {
        if (error instanceof UnsupportedByPeerError)
          return local.refuse(api, request, 'UNSUPPORTED_VERSION', error.message)
        if (!(error instanceof ChannelError)) throw error
        reason = error.message
        if (error.wasSent) {
          refusal = 'REQUEST_TIMED_OUT'
          if (!REPEATABLE.has(api)) return local.refuse(api, request, refusal, reason)
        }
      }
      await sleep(this.#clock, Math.min(RETRY_MS, Math.max(0, deadlineMs - this.#clock.monotonicMs())))
    }
  }

  /** The response that rejects a whole request. The controller is not called. */
  errorResponse<A extends ControllerApi>(
    api: A,
    request: RequestOf<A>,
    error: ErrorName,
    message: string,
  ): ResponseInputOf<A> {
    // The decoded and the encodable form of a message have the same fields.
    return this.#options.local.refuse(api, request, error, message) as unknown as ResponseInputOf<A>
  }

  /** Rejects the calls that are waiting for a controller. Called when the broker stops. */
  close(): void {
    this.#isClosed = true
  }

  /** @returns Null while the metadata quorum has no leader. @throws {ChannelError} */
  async #try<A extends ControllerApi>(
    api: A,
    request: RequestOf<A>,
    timeoutMs: number,
    version?: number,
  ): Promise<ResponseOf<A> | null> {
    const { nodeId, leaderId, local, control, admin } = this.#options
    const leader = leaderId()
    if (leader === null) return null
    if (leader === nodeId) return local.decide(api, request)
    // The cast is safe: the decoded and the encodable form of a request have the same fields.
    const channel = OWN_REQUESTS.has(api) ? control(leader) : admin(leader)
    return channel.call(api, request as unknown as RequestInputOf<A>, { timeoutMs, version })
  }
}

/**
 * Whether the responding node is not the active controller. It returns NOT_CONTROLLER for the whole request,
 * or for each item.
 */
function isRefusedByPassive(response: object): boolean {
  if ('errorCode' in response && response.errorCode === NOT_CONTROLLER) return true
  for (const items of Object.values(response)) {
    if (!Array.isArray(items)) continue
    const [first] = items as readonly unknown[]
    const isRefusal =
      typeof first === 'object' &&
      first !== null &&
      'errorCode' in first &&
      first.errorCode === NOT_CONTROLLER
    if (isRefusal) return true
  }
  return false
}
