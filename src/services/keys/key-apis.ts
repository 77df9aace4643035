/** The declarations and handlers of the key store's APIs. Each handler calls the shard in the turn in which it starts. */
import type { KeyShard } from './state/key-shard.ts'
import { POLL_WAIT_MS_MAX } from './state/waiting-polls.ts'
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { KEY_RESOURCE_PREFIX, KEY_STORE_KEY_TYPE, type KeyApi } from '../../protocol/key-limits.ts'
import type { BrokerServices, RequestContext } from '../../broker/services.ts'
import { toBroker } from '../../broker/handlers/routes.ts'
import { keyFailure, keyRules } from './key-rules.ts'
import { FIXED, BY_REQUEST, BY_STATE } from '../../broker/handlers/api-limits.ts'
import {
  READ_ONLY,
  type ApiDeclaration,
  type ApiDeclarations,
  type ApiTraits,
} from '../../broker/handlers/api-declaration.ts'
import type { KeyServices } from './parts.ts'

/** The most characters kept of a client ID. It is only for display, and every lease stores one. */
const CLIENT_ID_LENGTH_MAX = 128

type ShardHandler<K extends KeyApi> = (
  shard: KeyShard,
  request: RequestOf<K>,
  services: KeyServices,
  context: RequestContext,
) => Promise<ResponseInputOf<K>>

export const keyApis: ApiDeclarations<KeyApi, KeyServices> = {
  GetKey: keyApi(
    'GetKey',
    'pipelined read',
    {
      // Count only the response's memory here, because ChangeKeys accounts for the stored keys. A pipelined response keeps the
      // key's value in memory until it is sent.
      limits: { ...BY_STATE, workBytes: ({ key }, services) => valueBytes(services, key) },
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      ...READ_ONLY,
    },
    (shard, { key }) => shard.get(key),
  ),
  ListKeys: keyApi(
    'ListKeys',
    'read',
    {
      limits: BY_STATE,
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      ...READ_ONLY,
    },
    (shard, request, services, context) => shard.list(request, visibility(services, context, 'ListKeys')),
  ),
  ChangeKeys: keyApi(
    'ChangeKeys',
    'write',
    {
      limits: {
        ...BY_STATE,
        workBytes: ({ conditions }, services) =>
          conditions.reduce((most, { key }) => Math.max(most, valueBytes(services, key)), 0),
      },
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      isReadOnly: false,
      audit: 'application traffic',
    },
    changeKeys,
  ),
  WatchKeys: keyApi(
    'WatchKeys',
    'poll',
    {
      limits: BY_STATE,
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      ...READ_ONLY,
    },
    (shard, request, services, context) =>
      shard.watch(request, visibility(services, context, 'WatchKeys'), context.connection),
  ),
  RenewLeases: keyApi(
    'RenewLeases',
    'pipelined read',
    {
      limits: BY_REQUEST,
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      isReadOnly: false,
      audit: 'application traffic',
    },
    (shard, { leaseIds }, _, { principal }) => shard.renew(leaseIds, principal.name),
  ),
  RevokeLease: keyApi(
    'RevokeLease',
    'write',
    {
      limits: FIXED,
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      isReadOnly: false,
      audit: ({ leaseId }, { errorCode }) => [{ leaseId, errorCode }],
    },
    (shard, { leaseId }) => shard.revoke(leaseId),
  ),
  ListLeases: keyApi(
    'ListLeases',
    'read',
    {
      limits: BY_STATE,
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      ...READ_ONLY,
    },
    (shard, { afterId }, { authorizer }, context) => {
      const seesAll = authorizer.accessOf(context, 'ListLeases')?.allows('DESCRIBE', 'CLUSTER') ?? true
      return shard.listLeases(afterId, seesAll ? null : context.principal.name)
    },
  ),
  RaiseRevision: keyApi(
    'RaiseRevision',
    'write',
    {
      limits: FIXED,
      retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
      isReadOnly: false,
      audit: ({ revision }, { errorCode }) => [{ revision, errorCode }],
    },
    (shard, { revision }) => shard.raiseRevision(revision),
  ),
}

function keyApi<K extends KeyApi>(
  api: K,
  kind: 'write' | 'pipelined read' | 'read' | 'poll',
  traits: ApiTraits<K, KeyServices>,
  handle: ShardHandler<K>,
): ApiDeclaration<K, KeyServices> {
  return {
    ...traits,
    authorize: keyRules[api],
    async handle(services, request, context) {
      const shard = services.keys.findShard()
      if (typeof shard === 'string')
        return keyFailure(api, request, {
          error: shard,
          message: 'this broker does not serve the key store now',
        })
      try {
        return await handle(shard, request, services, context)
      } catch (failure) {
        if (!(failure instanceof CoordinatorFailure)) throw failure
        return keyFailure(api, request, { error: failure.error, message: failure.message })
      }
    },
    pipelining: kind === 'write' || kind === 'pipelined read' ? 'key-requests' : 'none',
    forwarding: {
      route(ports) {
        const nodeId = ports.findCoordinatorOf(KEY_STORE_KEY_TYPE, '')
        return nodeId === null ? null : toBroker(ports, nodeId)
      },
      errorResponse: (request, { wasSent }) =>
        keyFailure(api, request, {
          error: kind === 'write' && wasSent ? 'REQUEST_TIMED_OUT' : 'COORDINATOR_NOT_AVAILABLE',
          message: 'the coordinator of the key store did not respond',
        }),
      maxWaitMs: () => (kind === 'poll' ? POLL_WAIT_MS_MAX : 0),
      isLongPoll: kind === 'poll',
      fanOut: null,
    },
  }
}

function changeKeys(
  shard: KeyShard,
  request: RequestOf<'ChangeKeys'>,
  services: KeyServices,
  context: RequestContext,
): Promise<ResponseInputOf<'ChangeKeys'>> {
  const { limits, keyKind } = services
  const owner = limits.userOf(context)
  const user = context.principal.name
  const response = shard.change(request, {
    user,
    clientId: (context.clientId ?? '').slice(0, CLIENT_ID_LENGTH_MAX),
    clientHost: context.clientHost.slice(1),
    findLimit() {
      // Measure the memory of the user's keys again, because deletions and expiries may have changed it since it was last counted
      // against the limits.
      limits.state.charge(owner, keyKind, user)
      const limit = limits.state.findLimit(owner, keyKind, user, true)
      if (limit !== null) limits.report('ChangeKeys', context, limit)
      return limit
    },
  })
  limits.state.charge(owner, keyKind, user)
  return response
}

function visibility(
  { authorizer }: BrokerServices,
  context: RequestContext,
  api: KeyApi,
): (key: string) => boolean {
  let access = authorizer.accessOf(context, api)
  return (key) => {
    access &&= access.current
    return access?.allows('READ', 'TOPIC', KEY_RESOURCE_PREFIX + key) ?? true
  }
}

function valueBytes({ keys }: KeyServices, key: string): number {
  const shard = keys.findShard()
  return typeof shard === 'string' ? 0 : (shard.store.find(key)?.value.length ?? 0)
}
