/**
 * Requests about one group: OffsetCommit (8), JoinGroup (11), Heartbeat (12), LeaveGroup (13), SyncGroup
 * (14), OffsetDelete (47) and ConsumerGroupHeartbeat (68, KIP-848). The shard that holds the group handles
 * them. Any other broker returns an error, and the client looks for the coordinator.
 *
 * JoinGroup and SyncGroup may wait for other members, for minutes. Later requests of the connection wait with them, as in Kafka;
 * the wait ends with the connection, and when the broker stops.
 */
import type { GroupClient, GroupShard } from './state/group-shard.ts'
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { isOwnClient } from '../../broker/client-software.ts'
import type { Handler, RequestContext } from '../../broker/services.ts'
import { refuseGroupRequest, type GroupApi } from './group-refusals.ts'
import type { Access } from '../../broker/authorization/authorizer.ts'
import type { GroupServices } from './parts.ts'

/** Requests that name one group. */
type OneGroupApi = {
  [A in GroupApi]: 'groupId' extends keyof RequestOf<A> ? (A extends 'OffsetFetch' ? never : A) : never
}[GroupApi]

/** How a shard handles a request. */
type Ask<A extends OneGroupApi> = (
  shard: GroupShard,
  request: RequestOf<A>,
  client: GroupClient,
) => Promise<ResponseInputOf<A>>

export const oneGroupHandlers: { readonly [A in OneGroupApi]: Handler<A, GroupServices> } = {
  OffsetCommit: askGroup('OffsetCommit', (shard, request, client) => shard.offsetCommit(request, client)),
  JoinGroup: waitFor('JoinGroup', (shard, request, client) => shard.joinGroup(request, client)),
  Heartbeat: askGroup('Heartbeat', (shard, request) => shard.heartbeat(request)),
  LeaveGroup: askGroup('LeaveGroup', (shard, request, client) => shard.leaveGroup(request, client)),
  SyncGroup: waitFor('SyncGroup', (shard, request, client) => shard.syncGroup(request, client)),
  OffsetDelete: askGroup('OffsetDelete', (shard, request) => shard.offsetDelete(request)),
  ConsumerGroupHeartbeat: askGroup('ConsumerGroupHeartbeat', (shard, request, client) =>
    shard.consumerGroupHeartbeat(request, client),
  ),
}

function askGroup<A extends OneGroupApi>(api: A, ask: Ask<A>): Handler<A, GroupServices> {
  return async ({ groups, authorizer, config }, request, context) => {
    // The cast is safe: the decoded and the encodable form of a message have the same fields.
    const refuse = (error: ErrorName): ResponseInputOf<A> =>
      refuseGroupRequest(
        api,
        request,
        expectedError(api, error, context),
        context.apiVersion,
      ) as unknown as ResponseInputOf<A>
    const isDisabled = config.enforcesRebalanceProtocols && !config.rebalanceProtocols.includes('consumer')
    if (isDisabled && api === 'ConsumerGroupHeartbeat') return refuse('UNSUPPORTED_VERSION')
    const shard = groups.findShard(request.groupId)
    const access = api === 'ConsumerGroupHeartbeat' ? authorizer.accessOf(context, api) : null
    return typeof shard === 'string'
      ? refuse(shard)
      : answerOr(ask(shard, request, clientOf(context, access)), refuse)
  }
}

/**
 * Maps an error to one that the client can handle. Classic members do not expect COORDINATOR_LOAD_IN_PROGRESS from Heartbeat or
 * SyncGroup, and aiokafka's consumer treats it as fatal. As in Kafka, a loading coordinator therefore accepts their heartbeats. A
 * member that syncs has to join again. Millrace's client gets the true error, because it takes an accepted heartbeat as proof that it
 * still owns its partitions.
 */
function expectedError(api: OneGroupApi, error: ErrorName, context: RequestContext): ErrorName {
  if (error !== 'COORDINATOR_LOAD_IN_PROGRESS' || isOwnClient(context)) return error
  if (api === 'Heartbeat') return 'NONE'
  return api === 'SyncGroup' ? 'REBALANCE_IN_PROGRESS' : error
}

/** Like `askGroup`, but for a response that may be delayed. The wait ends when the connection closes. */
function waitFor<A extends OneGroupApi>(api: A, ask: Ask<A>): Handler<A, GroupServices> {
  const handle = askGroup(api, ask)
  return async (services, request, context) => {
    const answer = Promise.resolve(handle(services, request, context))
    const late = refuseGroupRequest(api, request, 'NOT_COORDINATOR', context.apiVersion)
    return (await untilEnd(context, answer)) ?? (late as unknown as ResponseInputOf<A>)
  }
}

/** The shard's response, or the error response from `refuse` if the shard can no longer respond. */
export async function answerOr<R>(answer: Promise<R>, refuse: (error: ErrorName) => R): Promise<R> {
  try {
    return await answer
  } catch (error) {
    if (!(error instanceof CoordinatorFailure)) throw error
    return refuse(error.error)
  }
}

function clientOf({ apiVersion, clientId, clientHost }: RequestContext, access: Access | null): GroupClient {
  const client = { apiVersion, clientId: clientId ?? '', clientHost }
  if (access === null) return client
  const includes = (topic: string): boolean => access.allows('DESCRIBE', 'TOPIC', topic)
  return { ...client, visibleTopics: { version: access.version, includes } }
}

/** The response, or null as soon as the connection is closing. */
function untilEnd<R>({ connection }: RequestContext, answer: Promise<R>): Promise<R | null> {
  if (connection.isEnding) return Promise.resolve(null)
  return new Promise((resolve, reject) => {
    const ended = (): void => resolve(null)
    connection.watchEnd(ended)
    void answer.then(resolve, reject).finally(() => connection.unwatchEnd(ended))
  })
}
