/**
 * Splits a WebSocket client's request about several groups among their coordinators, and merges the responses.
 *
 *   client ──> DescribeGroups a, b, c ──> here: a │ broker 2: b │ broker 3: c ──> one response, in request order
 *
 * Unlike requests about partitions (routes.ts), these can be split: each group has its own result, nothing waits, and a lost
 * part is an error for its own groups only.
 *
 * Pure functions, bounded by the number of brokers and by the size of the request.
 */
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { FanOut } from './api-declaration.ts'

/** Accessors for the group IDs and the per-group results in the messages of an API. */
export interface GroupFields<K extends ClientApiName, Result> {
  readonly groupIds: (request: RequestOf<K>) => readonly string[]
  /** Returns a copy of the request with only the included groups. */
  readonly restrict: (request: RequestOf<K>, isIncluded: (groupId: string) => boolean) => RequestOf<K>
  readonly results: (response: ResponseInputOf<K>) => readonly Result[]
  readonly response: (results: Result[]) => ResponseInputOf<K>
}

export function byCoordinator<K extends ClientApiName, Result extends { readonly groupId: string }>(
  fields: GroupFields<K, Result>,
): FanOut<K> {
  return {
    split({ nodeId, findCoordinator }, request) {
      const byBroker = new Map<number, Set<string>>()
      for (const groupId of fields.groupIds(request)) {
        // This broker reports the error for a group that has no coordinator.
        const brokerId = findCoordinator(groupId) ?? nodeId
        byBroker.set(brokerId, (byBroker.get(brokerId) ?? new Set<string>()).add(groupId))
      }
      if (byBroker.size < 2) return null
      return Array.from(byBroker, ([brokerId, groupIds]) => ({
        brokerId: brokerId === nodeId ? null : brokerId,
        request: fields.restrict(request, (groupId) => groupIds.has(groupId)),
      }))
    },

    merge(request, responses) {
      const byId = new Map(responses.flatMap(fields.results).map((result) => [result.groupId, result]))
      const groupIds = [...new Set(fields.groupIds(request))]
      return fields.response(groupIds.flatMap((groupId) => byId.get(groupId) ?? []))
    },
  }
}

/** Lists the groups of all brokers for a client that cannot connect to each broker itself. */
export const listGroupsFanOut: FanOut<'ListGroups'> = {
  split({ nodeId, image, hasSharedAddress }, request) {
    if (request.brokerId >= 0 || !hasSharedAddress) return null
    const live = [...image().brokers.values()].filter(({ isFenced }) => !isFenced)
    return live.map(({ id }) => ({ brokerId: id === nodeId ? null : id, request }))
  },

  merge(_request, lists) {
    // Fail the whole request if any broker failed, because the client could not tell that the list is incomplete.
    const failed = lists.find((list) => list.errorCode !== errorCode('NONE'))
    if (failed !== undefined) return { errorCode: failed.errorCode, groups: [] }
    // Remove duplicates: a group that moved during the listing can appear in two brokers' lists.
    const groups = new Map(lists.flatMap((list) => list.groups.map((group) => [group.groupId, group])))
    return { errorCode: errorCode('NONE'), groups: [...groups.values()] }
  },
}
