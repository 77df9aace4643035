/** The group state that a request leaves in memory, which counts towards the limits on retained state. */
import { outcomeOf, type Outcome } from '../../controller/operation.ts'
import type { GroupServices } from './parts.ts'
import type { RetainedItem } from '../../broker/handlers/api-limits.ts'

export function groupItems({ groupKind }: GroupServices, key: string, addsPart = false): RetainedItem[] {
  return [{ kind: groupKind, key, addsPart }]
}

/** The group state that a heartbeat retains. A leaving member (negative epoch) retains none, so a limit never stops it from leaving. */
export function heartbeatItems(
  { groupId, memberEpoch }: { groupId: string; memberEpoch: number },
  services: GroupServices,
): RetainedItem[] {
  return memberEpoch < 0 ? [] : groupItems(services, groupId, memberEpoch === 0)
}

export function heartbeatFailure(
  limit: string,
): Outcome & { memberEpoch: number; heartbeatIntervalMs: number; memberId: null; assignment: null } {
  const failure = outcomeOf('GROUP_MAX_SIZE_REACHED', `Cannot accept the heartbeat: ${limit}`)
  return { ...failure, memberId: null, memberEpoch: 0, heartbeatIntervalMs: 0, assignment: null }
}
