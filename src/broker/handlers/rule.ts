/** The form of an API's authorization rule, and helpers for writing one. */
import { outcomeOf, type Outcome } from '../../controller/operation.ts'
import type { ApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { OperationName } from '../../security/acl.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { Access } from '../authorization/authorizer.ts'

/** Only Produce can have no response. */
type Response<K extends ApiName> = ResponseInputOf<K> | (K extends 'Produce' ? null : never)
export type Served<K extends ApiName> = Response<K> | Promise<Response<K>>

export interface Call<S = BrokerServices> {
  readonly access: Access
  readonly services: S
  readonly context: RequestContext
}

/**
 * Passes the allowed part of a request to the handler (`next`), adds errors for the rest, and removes from the response what
 * the client may not see. It must call `next` before its first `await`, or pipelined requests would be reordered.
 * Rules do not run for unrestricted clients.
 */
export type Rule<K extends ApiName, S = BrokerServices> = (
  call: Call<S>,
  request: RequestOf<K>,
  next: (allowed: RequestOf<K>) => Served<K>,
) => Served<K>

export type Rules<Names extends ApiName, S = BrokerServices> = { readonly [K in Names]: Rule<K, S> }

/** No valid topic name is longer. */
const NAMED_LENGTH_MAX = 249
export const TOPIC_DENIED = outcomeOf('TOPIC_AUTHORIZATION_FAILED', 'Access to the topic is denied')
export const GROUP_DENIED = outcomeOf('GROUP_AUTHORIZATION_FAILED', 'Access to the group is denied')
export const CLUSTER_DENIED = outcomeOf('CLUSTER_AUTHORIZATION_FAILED', 'Access to the cluster is denied')
export const TRANSACTION_DENIED = outcomeOf(
  'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  'Access to the transactional ID is denied',
)
export const UNKNOWN_ID = outcomeOf('UNKNOWN_TOPIC_ID', null)

/** The rule of an API that every client may call. */
export function unrestricted<Request, Result>(
  _call: Call,
  request: Request,
  next: (allowed: Request) => Result,
): Result {
  return next(request)
}

/** Handles a request that may wait, if it is allowed both on arrival and when its response is ready. */
export async function whileAllowed<Result>(
  access: Access,
  isAllowed: (access: Access) => boolean,
  handle: () => Result | Promise<Result>,
  deny: () => Result,
): Promise<Result> {
  if (!isAllowed(access)) return deny()
  const response = await handle()
  const { current } = access
  return current === access || isAllowed(current) ? response : deny()
}

/**
 * Checks a topic given by name or by id. An id that this broker cannot resolve must not reach the handler, which could resolve
 * it later, unchecked.
 *
 * @returns Null if the operation is allowed.
 */
export function checkTopic(
  { access, services }: Call,
  operation: OperationName,
  topic: { readonly name?: string | undefined; readonly topicId?: string | undefined },
  isById = false,
): Outcome | null {
  const name = isById ? services.image().topicsById.get(topic.topicId ?? '')?.name : topic.name
  if (name === undefined) return UNKNOWN_ID
  return access.check(operation, 'TOPIC', name) ? null : TOPIC_DENIED
}

/** @param deny - The error result of an item, or null if it is allowed. */
export function split<Item, Result>(
  items: readonly Item[],
  deny: (item: Item) => Result | null,
): { readonly allowed: Item[]; readonly denied: Result[] } {
  const allowed: Item[] = []
  const denied: Result[] = []
  for (const item of items) {
    const result = deny(item)
    if (result === null) allowed.push(item)
    else denied.push(result)
  }
  return { allowed, denied }
}

/** The results of the allowed items, then those of the denied ones. The handler does not run if all are denied. */
export async function perItem<Item, Denied, Result>(
  items: readonly Item[],
  deny: (item: Item) => Denied | null,
  handle: (allowed: Item[]) => Promise<readonly Result[]>,
): Promise<(Result | Denied)[]> {
  const { allowed, denied } = split(items, deny)
  return allowed.length === 0 && denied.length > 0 ? denied : [...(await handle(allowed)), ...denied]
}

/** Builds the response entry for one topic of a request, in which every partition has the same result fields, such as an error code. */
export function failPartitions<
  Topic extends { readonly partitions: readonly { readonly partitionIndex: number }[] },
  Fields extends object,
>(
  topic: Topic,
  fields: Fields,
): Omit<Topic, 'partitions'> & { partitions: (Fields & { partitionIndex: number })[] } {
  return {
    ...topic,
    partitions: topic.partitions.map(({ partitionIndex }) => ({ partitionIndex, ...fields })),
  }
}

/** The denial of a subscription, which names its first topic without DESCRIBE. The name is the client's own, so it reveals nothing. */
export function checkSubscription(
  access: Access,
  topics: readonly string[] | null,
): typeof TOPIC_DENIED | null {
  const denied = topics?.find((name) => !access.check('DESCRIBE', 'TOPIC', name))
  if (denied === undefined) return null
  return outcomeOf('TOPIC_AUTHORIZATION_FAILED', `Access to ${quoteTopic(denied)} is denied`)
}

/** Names a topic of a request in an error message. The name is unchecked, so its length is limited. */
export function quoteTopic(name: string): string {
  return `topic '${name.slice(0, NAMED_LENGTH_MAX)}'`
}
