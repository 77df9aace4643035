/**
 * The APIs that other nodes may call, by the purpose of their connection (see `PeerPurpose`). The sender's node ID is
 * authenticated (rpc/peers.ts); the handler checks anything else that the request claims (docs/development/faults.md X4).
 */
import type { ApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { RequestPurpose } from '../../rpc/peers.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import { OWN_REQUESTS } from '../cluster/controller-gateway.ts'
import type { ControllerApi } from '../cluster/controller-gateway.ts'
import { CONTROLLER_APIS } from '../cluster/local-controller.ts'
import { answerForwarded } from '../forwarding/forwarded-requests.ts'
import { handleDescribeLogDirs } from '../handlers/cluster/describe-log-dirs.ts'
import { handleForwardedSchemaRequest } from '../handlers/cluster/schema-registry.ts'
import { handleListOffsets } from '../handlers/records/list-offsets.ts'
import { handleOffsetForLeaderEpoch } from '../handlers/records/offset-for-leader-epoch.ts'
import { handleAsBroker } from '../handlers/share/handle-as-broker.ts'
import { handleAddPartitionsToTxn } from '../handlers/transactions/transaction-requests.ts'
import { handleReadReplica } from '../scrub/replica-reads.ts'
import type { BrokerServices } from '../services.ts'
import { writeMarkers } from '../transactions/marker-writes.ts'

export interface PeerContext {
  /** The authenticated sender. */
  readonly nodeId: number
  readonly purpose: RequestPurpose
  readonly apiVersion: number
  readonly connection: Pick<ServerChannel, 'isEnding' | 'close' | 'watchEnd' | 'unwatchEnd'>
  /** The services for client requests that the sender forwards. */
  readonly forwardedServices: BrokerServices
}

/** Null if the sender must not make the request. */
type PeerResult<A extends ApiName> = ResponseInputOf<A> | Promise<ResponseInputOf<A>> | null
type PeerHandler<A extends ApiName> = (
  services: BrokerServices,
  request: RequestOf<A>,
  from: PeerContext,
) => PeerResult<A>
type PeerHandlers = { readonly [A in ApiName]?: PeerHandler<A> }

const PEER_APIS: Readonly<Record<RequestPurpose, PeerHandlers>> = {
  control: controllerHandlers(
    [...OWN_REQUESTS],
    (request, { nodeId }) => 'brokerId' in request && request.brokerId === nodeId,
  ),
  admin: controllerHandlers(
    CONTROLLER_APIS.filter((api) => !OWN_REQUESTS.has(api)),
    () => true,
  ),
  replica: {
    Fetch: ({ replicaSessions }, request, from) =>
      replicaSessions.serve(request, from.nodeId, from.connection),
  },
  forward: { Forward: (_services, request, from) => answerForwarded(from.forwardedServices, request, from) },
  markers: { WriteTxnMarkers: (services, request) => writeMarkers(services, request) },
  verification: {
    AddPartitionsToTxn: handleAddPartitionsToTxn,
    DescribeLock: ({ keys }, { name }) => keys.describeLockHere(name),
  },
  offsets: {
    ListOffsets: handleListOffsets,
    DescribeLogDirs: handleDescribeLogDirs,
    OffsetForLeaderEpoch: handleOffsetForLeaderEpoch,
  },
  cut: {
    HoldCommits: ({ cuts }, request) => cuts.participant.holdCommits(request),
    PollUploads: ({ remote }, request) => remote.uploads.poll(request),
    CreateRestorePoint: ({ remote }, request) => remote.createRestorePoint(request),
    MarkPartitions: ({ cuts }, request) => cuts.participant.markPartitions(request),
  },
  repair: {
    ReadReplica: handleReadReplica,
    ReadProducerState: ({ remote }, request) => remote.port.handleReadProducerState(request),
  },
  'schema-reads': { ForwardSchemaRequest: handleForwardedSchemaRequest },
  'schema-writes': { ForwardSchemaRequest: handleForwardedSchemaRequest },
  'share-state': {
    OpenShareState: ({ shares }, request) => shares.links.handleOpen(request),
    WriteShareState: ({ shares }, request) => shares.links.handleWrite(request),
  },
  'dead-letters': {
    Produce: (services, request, from) => handleAsBroker(services, 'Produce', request, from.apiVersion),
  },
}

/** @returns Null if the connection's purpose does not allow the API, or the request speaks for another node. */
export function handlePeerRequest<A extends ApiName>(
  services: BrokerServices,
  api: A,
  request: RequestOf<A>,
  from: PeerContext,
): PeerResult<A> {
  const handler: PeerHandler<A> | undefined = PEER_APIS[from.purpose][api]
  return handler === undefined ? null : handler(services, request, from)
}

/** The local controller decides or rejects these requests; they are never forwarded again. */
function controllerHandlers(
  apis: readonly ControllerApi[],
  isAllowed: (request: RequestOf<ControllerApi>, from: PeerContext) => boolean,
): PeerHandlers {
  const handlerOf =
    (api: ControllerApi): PeerHandler<ControllerApi> =>
    ({ controller }, request, from) =>
      isAllowed(request, from) ? controller.answerPeer(api, request) : null
  return Object.fromEntries(apis.map((api) => [api, handlerOf(api)]))
}
