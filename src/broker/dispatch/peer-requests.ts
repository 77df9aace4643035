/**
 * Requests of other nodes, by what their connection is for. The other end has proven which node it is (rpc/peers.ts); what
 * it says about itself beyond that is checked here or by whoever answers (docs/development/faults.md X4).
 *
 *   control   what the other node asks of the active controller for itself; answered here or refused, never passed on
 *   admin     the same for what its clients ask
 *   replica   fetches of a follower, and what it must know to cut its log
 *   forward   requests of clients that came to the other node and are this one's to answer
 *   markers   transaction markers from a coordinator
 *   verification   a partition leader's check that a write belongs to an open transaction
 *   offsets   a group coordinator's query for high watermarks, to report lag
 *   repair    reads of a replica by the other node's scrub
 *   share-state    a partition leader's reads and writes of a share group's delivery state
 *   dead-letters   its copies of failed records
 */
import type { ApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { RequestPurpose } from '../../rpc/peers.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import { OWN_REQUESTS } from '../cluster/controller-gateway.ts'
import type { ControllerApi } from '../cluster/controller-gateway.ts'
import { answerForwarded } from '../forwarding/forwarded-requests.ts'
import { isControllerApi } from '../cluster/local-controller.ts'
import type { BrokerServices } from '../services.ts'
import { handleListOffsets } from '../handlers/records/list-offsets.ts'
import { handleSharePeer } from '../handlers/share/share-peer-requests.ts'
import { handleAddPartitionsToTxn } from '../handlers/transactions/transaction-requests.ts'
import { handleReadReplica } from '../scrub/replica-reads.ts'
import { writeMarkers } from '../transactions/marker-writes.ts'

/** Who sent a request of a node. */
export interface PeerContext {
  readonly nodeId: number
  readonly purpose: RequestPurpose
  readonly apiVersion: number
  readonly connection: Pick<ServerChannel, 'isEnding' | 'close' | 'watchEnd' | 'unwatchEnd'>
}

/**
 * @param forwarded - What requests of clients may use that come by another node.
 * @returns Null when the request is not one for this purpose, or in the name of another node.
 */
export function answerPeer(
  services: BrokerServices,
  forwarded: BrokerServices,
  api: ApiName,
  request: unknown,
  from: PeerContext,
): ResponseInputOf<ApiName> | Promise<ResponseInputOf<ApiName>> | null {
  // The name and the request were decoded together; the compiler cannot follow that through a union.
  if (isControllerApi(api) && mayAsk(api, request, from)) {
    return services.controller.answerPeer(api, request as RequestOf<ControllerApi>)
  }
  if (from.purpose === 'replica' && api === 'Fetch')
    return services.replicaSessions.serve(request as RequestOf<'Fetch'>, from.nodeId, from.connection)
  if (from.purpose === 'markers' && api === 'WriteTxnMarkers')
    return writeMarkers(services, request as RequestOf<'WriteTxnMarkers'>)
  if (from.purpose === 'verification' && api === 'AddPartitionsToTxn')
    return handleAddPartitionsToTxn(services, request as RequestOf<'AddPartitionsToTxn'>, from)
  if (from.purpose === 'offsets' && api === 'ListOffsets')
    return handleListOffsets(services, request as RequestOf<'ListOffsets'>, from)
  if (from.purpose === 'repair' && api === 'ReadReplica')
    return handleReadReplica(services, request as RequestOf<'ReadReplica'>)
  if (from.purpose === 'forward' && api === 'Forward')
    return answerForwarded(forwarded, request as RequestOf<'Forward'>, from)
  return handleSharePeer(services, api, request, from)
}

function mayAsk(api: ControllerApi, request: unknown, { purpose, nodeId }: PeerContext): boolean {
  if (!OWN_REQUESTS.has(api)) return purpose === 'admin'
  return purpose === 'control' && (request as { readonly brokerId: number }).brokerId === nodeId
}
