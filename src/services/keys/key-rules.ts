/**
 * Authorization of the key store. ACLs and scopes name a key as the topic `@keys/<key>`, because released clients and tools
 * know no other resource type.
 */
import { apis, type RequestOf, type ResponseInputOf } from '../../protocol/apis.ts'
import { errorResponse, type RequestFailure } from '../../protocol/error-response.ts'
import { KEY_RESOURCE_PREFIX, REQUEST_ITEMS_MAX, type KeyApi } from '../../protocol/key-limits.ts'
import type { Access } from '../../broker/authorization/authorizer.ts'
import { whileAllowed, type Call, type Rule, type Rules } from '../../broker/handlers/rule.ts'
import type { KeyServices } from './parts.ts'
import { MIRROR_KEY_PREFIX } from '../../base/mirror-keys.ts'

const KEY_DENIED: RequestFailure = {
  error: 'TOPIC_AUTHORIZATION_FAILED',
  message: 'Access to the key is denied',
}
const CLUSTER_DENIED: RequestFailure = {
  error: 'CLUSTER_AUTHORIZATION_FAILED',
  message: 'Access to the cluster is denied',
}

export const keyRules: Rules<KeyApi, KeyServices> = {
  GetKey: readOf('GetKey', ({ key }) => key),
  // The rule checks only the prefix. The handler also hides individual keys under the prefix that an ACL denies.
  ListKeys: readOf('ListKeys', ({ prefix }) => prefix),
  ChangeKeys: allowIf(
    'ChangeKeys',
    ({ access }, { conditions, changes, grantedTtlMs }) =>
      conditions.every(({ key }) => checkKey(access, 'READ', key)) &&
      changes.every(({ key }) => checkKey(access, 'WRITE', key)) &&
      (changes.length > 0 || access.checkSomeKey(grantedTtlMs === 0 ? 'READ' : 'WRITE')),
  ),
  // A denied watch is reported on its own, and must not fail the client's other watches. Response indexes still refer to the
  // original request.
  async WatchKeys({ access }, request, next) {
    const { watches, claims } = request
    if (watches.length + claims.length > REQUEST_ITEMS_MAX || !access.checkSomeKey('READ'))
      return access.checkSomeKey('READ') ? next(request) : keyFailure('WatchKeys', request, KEY_DENIED)
    const isAllowed = watches.map(({ prefix }) => checkKey(access, 'READ', prefix))
    const deniedWatches = [...isAllowed.keys()].filter((index) => !isAllowed[index])
    const response = await next({
      ...request,
      maxWaitMs: deniedWatches.length > 0 ? 0 : request.maxWaitMs,
      watches: watches.filter((_, index) => isAllowed[index]),
      // A claim is the key with which a client holds or waits for a lock. Replace each claim that the client may not read with
      // the empty key, which never exists, so that the response reports the claim as lost.
      claims: claims.map((key) => (checkKey(access, 'READ', key) ? key : '')),
    })
    const { current } = access
    if (current === access) return { ...response, deniedWatches }
    const mayRead = (key: string): boolean => current.allows('READ', 'TOPIC', KEY_RESOURCE_PREFIX + key)
    const lostClaims = new Set([
      ...response.lostClaims,
      ...[...claims.keys()].filter((index) => !mayRead(claims[index]!)),
    ])
    return {
      ...response,
      events: response.events.filter(({ key }) => mayRead(key)),
      deniedWatches: [...watches.keys()].filter(
        (index) => !isAllowed[index] || !checkKey(current, 'READ', watches[index]!.prefix),
      ),
      heldClaims: response.heldClaims.filter((index) => !lostClaims.has(index)),
      lostClaims: [...lostClaims],
    }
  },
  // The coordinator renews and lists only the user's own leases.
  RenewLeases: allowIf('RenewLeases', ({ access }) => access.checkSomeKey('WRITE')),
  ListLeases: allowIf('ListLeases', ({ access }) => access.checkSomeKey('READ')),
  RevokeLease: allowIf('RevokeLease', mayRevoke),
  RaiseRevision: allowIf('RaiseRevision', ({ access }) => access.check('ALTER', 'CLUSTER'), CLUSTER_DENIED),
}

export function keyFailure<K extends KeyApi>(
  api: K,
  request: RequestOf<K>,
  failure: RequestFailure,
): ResponseInputOf<K> {
  return errorResponse(api, apis[api].versions.last, request, failure)!
}

function allowIf<K extends KeyApi>(
  api: K,
  isAllowed: (call: Call<KeyServices>, request: RequestOf<K>) => boolean,
  failure = KEY_DENIED,
): Rule<K, KeyServices> {
  return (call, request, next) =>
    isAllowed(call, request) ? next(request) : keyFailure(api, request, failure)
}

/** The rule for a read. Access is checked again before the response, because a read waits until the state that it saw is committed. */
function readOf<K extends KeyApi>(api: K, keyOf: (request: RequestOf<K>) => string): Rule<K, KeyServices> {
  return ({ access }, request, next) =>
    whileAllowed(
      access,
      (current) => checkKey(current, 'READ', keyOf(request)),
      () => next(request),
      () => keyFailure(api, request, KEY_DENIED),
    )
}

function checkKey(access: Access, operation: 'READ' | 'WRITE', key: string): boolean {
  // Writing a mirror's keys also needs ALTER on the cluster, because a mirror deletes users and ACLs based on these keys.
  const isClusterChange = operation === 'WRITE' && key.startsWith(MIRROR_KEY_PREFIX)
  return (
    access.check(operation, 'TOPIC', KEY_RESOURCE_PREFIX + key) &&
    (!isClusterChange || access.check('ALTER', 'CLUSTER'))
  )
}

/**
 * Whether the client may revoke a lease. It also needs WRITE on the lease's keys, because access tokens with different scopes can
 * share a user name.
 */
function mayRevoke(
  { access, services, context }: Call<KeyServices>,
  { leaseId }: RequestOf<'RevokeLease'>,
): boolean {
  if (!access.checkSomeKey('WRITE')) return false
  const shard = services.keys.findShard()
  const lease = typeof shard === 'string' ? undefined : shard.store.leases.get(leaseId)
  if (lease === undefined) return true
  if (lease.user !== context.principal.name && !access.check('ALTER', 'CLUSTER')) return false
  return [...lease.keys].every((key) => checkKey(access, 'WRITE', key))
}
