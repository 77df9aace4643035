/** What other brokers, and this one, request for share groups (share/share-links.ts). No client's rights apply. */
import { apis } from '../../../protocol/apis.ts'
import type { ApiName, RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { ANONYMOUS } from '../../../security/principal.ts'
import type { BrokerServices, Handler, RequestContext } from '../../services.ts'
import type { RecordsApi } from '../../share/share-links.ts'
import { listOffsetsApi } from '../records/list-offsets.ts'
import { produceApi } from '../records/produce.ts'

const handlers: { readonly [A in RecordsApi]: Handler<A> } = {
  Produce: produceApi.handle,
  ListOffsets: listOffsetsApi.handle,
}

/** @returns Null if the connection is not for this request. */
export function handleSharePeer(
  services: BrokerServices,
  api: ApiName,
  request: unknown,
  { purpose, apiVersion }: { readonly purpose: string; readonly apiVersion: number },
): Promise<ResponseInputOf<ApiName>> | null {
  const { links } = services.shares
  // The name and the request were decoded together; the compiler cannot follow that through a union.
  if (purpose === 'share-state' && api === 'OpenShareState')
    return links.handleOpen(request as RequestOf<typeof api>)
  if (purpose === 'share-state' && api === 'WriteShareState')
    return links.handleWrite(request as RequestOf<typeof api>)
  if (purpose === 'dead-letters' && api === 'Produce')
    return handleAsBroker(services, api, request as RequestOf<typeof api>, apiVersion)
  return null
}

/** Uses the handler for clients, so that a dead letter is subject to the rules of its topic. The sender has checked its size. */
export async function handleAsBroker<A extends RecordsApi>(
  services: BrokerServices,
  api: A,
  request: RequestOf<A>,
  apiVersion: number = apis[api].versions.last,
): Promise<ResponseInputOf<A>> {
  const ignore = (): void => undefined
  const connection = { isEnding: false, close: ignore, mute: ignore, watchEnd: ignore, unwatchEnd: ignore }
  const context: RequestContext = {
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
  const response = await handlers[api](services, request, context)
  if (response === null) throw new Error(`Cannot handle ${api} for a share group: it must require a response`)
  return response
}
