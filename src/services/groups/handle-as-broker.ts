/** Runs a client API's handler for a broker's own request on behalf of a share group (share/share-links.ts). No ACL applies. */
import { apis } from '../../protocol/apis.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { ANONYMOUS } from '../../security/principal.ts'
import type { BrokerServices, Handler, RequestContext } from '../../broker/services.ts'
import type { RecordsApi } from './share/share-links.ts'
import { listOffsetsApi } from '../../broker/handlers/records/list-offsets.ts'
import { offsetForLeaderEpochApi } from '../../broker/handlers/records/offset-for-leader-epoch.ts'
import { produceApi } from '../../broker/handlers/records/produce.ts'
import type { GroupServices } from './parts.ts'
import { handleDescribeShareGroupOffsets } from './share-group-requests.ts'

const handlers: { readonly [A in RecordsApi]: Handler<A> } = {
  Produce: produceApi.handle,
  ListOffsets: listOffsetsApi.handle,
  OffsetForLeaderEpoch: offsetForLeaderEpochApi.handle,
}

/** Uses the handler for clients, so that a dead letter is subject to the rules of its topic. The sender has checked its size. */
export async function handleAsBroker<A extends RecordsApi>(
  services: BrokerServices,
  api: A,
  request: RequestOf<A>,
  apiVersion: number = apis[api].versions.last,
): Promise<ResponseInputOf<A>> {
  const response = await handlers[api](services, request, brokerContext(apiVersion))
  if (response === null) throw new Error(`Cannot handle ${api} for a share group: it must require a response`)
  return response
}

export async function describeOffsetsAsBroker(
  services: GroupServices,
  request: RequestOf<'DescribeShareGroupOffsets'>,
): Promise<ResponseInputOf<'DescribeShareGroupOffsets'>> {
  const context = brokerContext(apis.DescribeShareGroupOffsets.versions.last)
  return (await handleDescribeShareGroupOffsets(services, request, context))!
}

function brokerContext(apiVersion: number): RequestContext {
  const ignore = (): void => undefined
  const connection = { isEnding: false, close: ignore, mute: ignore, watchEnd: ignore, unwatchEnd: ignore }
  return {
    apiVersion,
    clientId: null,
    principal: ANONYMOUS,
    requestBytes: 0,
    clientHost: '',
    listenerName: '',
    transport: 'tcp',
    subprotocol: 'kafka',
    isForwarded: true,
    skipsSizeLimit: true,
    answerBytesMax: Infinity,
    connection,
    channel: connection,
  }
}
