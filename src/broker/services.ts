/** The components that a request handler may use. Handlers are functions of (services, request, context); they hold no state. */
import type { BufferPool } from '../base/buffer-pool.ts'
import type { Clock, Logger, Subprotocol, Transport } from '../env/index.ts'
import type { LogManager } from '../log/manager/log-manager.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { AppendChecks } from './produce/append-checks.ts'
import type { ApiName, RequestOf, ResponseInputOf } from '../protocol/apis.ts'
import type { FetchSession, FetchSessions } from '../replication/fetch-sessions.ts'
import type { ReplicaSessions } from '../replication/replica-sessions.ts'
import type { ByteBudget } from '../rpc/byte-budget.ts'
import type { Exchange, ServerChannel } from '../rpc/server-channel.ts'
import type { Authorizer } from './authorization/authorizer.ts'
import type { ClientQuotas } from './quotas/client-quotas.ts'
import type { BrokerConfig } from './config/broker-config.ts'
import type { ControllerGateway } from './cluster/controller-gateway.ts'
import type { BrokerCounters } from './http/metrics.ts'
import type { ClientLimits } from './limits/client-limits.ts'
import type { PartitionRegistry } from './partitions/partition-registry.ts'
import type { ProducerIdSource } from './cluster/producer-id-source.ts'
import type { AppendOrder } from './produce/append-order.ts'
import type { ValidationScheduler } from './produce/validation-scheduler.ts'
import type { Principal } from '../security/principal.ts'
import type { ServicePorts } from './service-ports.ts'
import type { CoordinatorKind } from './coordinator/coordinator-kind.ts'
import type { QuorumVoter } from './config/quorum-voters.ts'
import type { Certificates } from './network/certificates.ts'

export interface BrokerServices extends ServicePorts {
  readonly clusterId: string
  /** The ID that the quorum got when it was bootstrapped. Null until the quorum has committed it. */
  readonly foundingId: () => string | null
  /** @internal */
  readonly controllerAddresses: (listenerName: string) => readonly QuorumVoter[]
  /** @internal */
  readonly certificates: Certificates | undefined
  readonly config: BrokerConfig
  readonly clock: Clock
  readonly logger: Logger
  readonly authorizer: Authorizer
  readonly quotas: ClientQuotas
  readonly limits: ClientLimits
  /** The cluster metadata that this broker has applied. Read it only once in each request. */
  readonly image: () => ClusterImage
  readonly partitions: PartitionRegistry
  /** Whether the controller has confirmed this broker's session recently. If not, its partitions may have other leaders. */
  readonly isHeard: () => boolean
  /** Whether an operation on the data directory has exceeded its deadline. */
  readonly isDiskStalled: () => boolean
  /** The process's heap limit, or undefined if it is unknown. */
  readonly heapLimitBytes?: number | undefined
  /** The live brokers that this one cannot reach. */
  readonly unreachableIds: () => readonly number[]
  /** Sends requests to the active controller, on whichever node it runs. */
  readonly controller: ControllerGateway
  readonly producerIds: ProducerIdSource
  readonly validation: ValidationScheduler
  readonly appendOrder: AppendOrder
  readonly appendChecks: AppendChecks
  /** The kinds of coordinator, by the key type of FindCoordinator. */
  readonly coordinators: ReadonlyMap<number, CoordinatorKind>
  readonly logs: LogManager
  readonly counters: BrokerCounters
  /** The fetch sessions of consumers and of followers. */
  readonly fetchSessions: FetchSessions<FetchSession>
  /** The followers that fetch from this broker. */
  readonly replicaSessions: ReplicaSessions
  /** The budget for responses that their receivers have not read yet. A fetch waits while it is exhausted. */
  readonly responseBudget: ByteBudget
  /** Memory for the records that fetches read from disk. */
  readonly readBuffers: BufferPool
}

export interface RequestContext {
  readonly apiVersion: number
  readonly clientId: string | null
  readonly principal: Principal
  /** The size of the request's frame. */
  readonly requestBytes: number
  /** A slash and the client's address, as DescribeGroups shows it. It does not identify the client. */
  readonly clientHost: string
  /** The listener that received the request. Metadata responses name its addresses. */
  readonly listenerName: string
  readonly transport: Transport
  /** The WebSocket subprotocol, which shows whether the client can use one address for all brokers. */
  readonly subprotocol: Subprotocol
  /** Another broker has forwarded the request, so it is not forwarded again. */
  readonly isForwarded: boolean
  /**
   * Set for a call that a broker makes itself (calls/peer-call.ts). The caller has already checked authorization and the size of
   * any batch.
   */
  readonly isInternal?: boolean
  /** The most bytes of records that the response may hold. One batch is always allowed, unless this is negative. */
  readonly answerBytesMax: number
  /**
   * The client's connection. A handler stops waiting when the connection ends, and closes it to report an error for a request
   * that has no response.
   */
  readonly connection: Pick<ServerChannel, 'isEnding' | 'close' | 'mute' | 'watchEnd' | 'unwatchEnd'> &
    Partial<Pick<ServerChannel, 'hasQueued' | 'onQueued' | 'isNearConnectionLimit'>>
  /** Set if the connection can report when it is done with the response, so that the handler may reuse its memory. */
  readonly exchange?: Pick<Exchange, 'leaseFrom'> | undefined
  /**
   * An object that identifies the connection on which the request arrived. All pipelined requests of a client share it, also when
   * another broker forwards them.
   */
  readonly channel: Pick<ServerChannel, 'watchEnd' | 'unwatchEnd'>
}

/** Returns null if the request has no response. */
export type Handler<K extends ApiName, S = BrokerServices> = (
  services: S,
  request: RequestOf<K>,
  context: RequestContext,
) => ResponseInputOf<K> | null | Promise<ResponseInputOf<K> | null>
