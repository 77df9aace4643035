/** Builds the responses of the classic group protocol. */
import { errorCode, type ErrorName } from '../../../../protocol/errors.ts'
import type { HeartbeatResponse } from '../../../../protocol/messages/heartbeat.ts'
import type { JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { LeaveGroupResponse } from '../../../../protocol/messages/leave-group.ts'
import type { SyncGroupResponse } from '../../../../protocol/messages/sync-group.ts'
import { NOTHING_ASSIGNED, type ClassicMember } from './classic-member.ts'
import type { ReadonlyMemberTable } from './member-table.ts'

/** The generation ID that means "no generation". */
export const NO_GENERATION = -1
/** The first LeaveGroup version that can remove several members at once (KIP-345). */
export const LEAVE_MANY_VERSION = 3
/** From this JoinGroup version on, a missing protocol name is null instead of an empty string (KIP-559). */
const NULL_PROTOCOL_VERSION = 7

/**
 * Builds a JoinGroup error response.
 *
 * @param memberId - The ID from the request, or the ID that the member must use from now on.
 */
export function joinFault(error: ErrorName, memberId: string, apiVersion: number): JoinGroupResponse {
  return {
    throttleTimeMs: 0,
    errorCode: errorCode(error),
    generationId: NO_GENERATION,
    protocolType: null,
    protocolName: apiVersion >= NULL_PROTOCOL_VERSION ? null : '',
    leader: '',
    skipAssignment: false,
    memberId,
    members: [],
  }
}

export function syncFault(error: ErrorName): SyncGroupResponse {
  return {
    throttleTimeMs: 0,
    errorCode: errorCode(error),
    protocolType: null,
    protocolName: null,
    assignment: NOTHING_ASSIGNED,
  }
}

export function heartbeatAnswer(error: ErrorName): HeartbeatResponse {
  return { throttleTimeMs: 0, errorCode: errorCode(error) }
}

export function leaveAnswer(error: ErrorName, members: LeaveGroupResponse['members']): LeaveGroupResponse {
  return { throttleTimeMs: 0, errorCode: errorCode(error), members }
}

/** The fields of a group that describe its generation. */
export interface GenerationView {
  readonly generation: number
  readonly protocolType: string
  readonly protocolName: string | null
  readonly members: ReadonlyMemberTable
}

/**
 * The JoinGroup response for the current generation. The leader's response also lists all members, so that it
 * can compute the assignment.
 */
export function generationAnswer(group: GenerationView, member: ClassicMember): JoinGroupResponse {
  const { members, protocolName } = group
  const everyMember = () =>
    Array.from(members, (other) => ({
      memberId: other.id,
      groupInstanceId: other.instanceId,
      metadata: other.metadata(protocolName),
    }))
  return {
    throttleTimeMs: 0,
    errorCode: 0,
    generationId: group.generation,
    protocolType: group.protocolType,
    protocolName,
    leader: members.leaderId ?? '',
    skipAssignment: false,
    memberId: member.id,
    members: member.id === members.leaderId ? everyMember() : [],
  }
}

/** The SyncGroup response with a member's assignment in the current generation. */
export function assignmentAnswer(group: GenerationView, member: ClassicMember): SyncGroupResponse {
  return {
    throttleTimeMs: 0,
    errorCode: 0,
    protocolType: group.protocolType,
    protocolName: group.protocolName,
    assignment: member.assignment,
  }
}

/**
 * Whether a value in a request contradicts the group's. Old request versions omit the value, which is then
 * null.
 */
export function isOther(said: string | null, actual: string | null): boolean {
  return said !== null && said !== actual
}
