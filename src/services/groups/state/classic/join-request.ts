/**
 * Validates a JoinGroup request before any of it is stored, and copies its data out of the frame.
 *
 * Kafka limits only the session timeout. The other limits here bound the memory and the record space that one member can use.
 */
import type { Random } from '../../../../env/index.ts'
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { JoinGroupRequest } from '../../../../protocol/messages/join-group.ts'
import type { LeaveGroupRequest } from '../../../../protocol/messages/leave-group.ts'
import type { GroupConfig } from '../../../../coordinator/group-config.ts'
import type { MemberClaim } from './classic-member.ts'

/** The most assignment strategies that one member may list. The standard clients have four in total. */
export const PROTOCOLS_MAX = 64
/** The most metadata bytes that one member may send, summed over all its protocols. */
export const METADATA_BYTES_MAX = 1_048_576
/**
 * The maximum length of an instance ID, protocol name or protocol type. Even at three bytes per character, it fits in a record's
 * string field.
 */
export const NAME_CHARACTERS_MAX = 4_096

/** The first JoinGroup version in which a dynamic member must obtain its ID before it joins (KIP-394). Older clients cannot do that step. */
export const MEMBER_ID_REQUIRED_VERSION = 4
/** The most characters of the client ID or instance ID that are used as a member ID's prefix. The prefix makes logs easier to read. */
const ID_PREFIX_CHARACTERS_MAX = 255

/** Generates a member ID. @param prefix - The client ID or the instance ID. */
export function newMemberId(prefix: string, random: Pick<Random, 'uuid'>): string {
  return `${prefix.slice(0, ID_PREFIX_CHARACTERS_MAX)}-${random.uuid()}`
}

/** Returns the error for a request that is invalid regardless of the group's state, or null if it is valid. */
export function findJoinFault(request: JoinGroupRequest, config: GroupConfig): ErrorName | null {
  const { sessionTimeoutMs, protocolType, protocols, groupInstanceId } = request
  if (sessionTimeoutMs < config.sessionTimeoutMsMin || sessionTimeoutMs > config.sessionTimeoutMsMax) {
    return 'INVALID_SESSION_TIMEOUT'
  }
  if (protocolType === '' || protocols.length === 0) return 'INCONSISTENT_GROUP_PROTOCOL'
  if (protocols.length > PROTOCOLS_MAX) return 'INVALID_REQUEST'
  let bytes = 0
  for (const { name, metadata } of protocols) {
    if (name.length > NAME_CHARACTERS_MAX) return 'INVALID_REQUEST'
    bytes += metadata.length
  }
  const isTooLarge =
    bytes > METADATA_BYTES_MAX ||
    protocolType.length > NAME_CHARACTERS_MAX ||
    (groupInstanceId?.length ?? 0) > NAME_CHARACTERS_MAX
  return isTooLarge ? 'INVALID_REQUEST' : null
}

/** The member's data from the request. If a protocol is listed twice, the first entry counts. */
export function claimOf(
  request: JoinGroupRequest,
  client: { readonly clientId: string; readonly clientHost: string },
): MemberClaim {
  const protocols = new Map<string, Uint8Array>()
  for (const { name, metadata } of request.protocols) {
    // Copy the bytes, because they are a view of a request frame that may be far larger.
    if (!protocols.has(name)) protocols.set(name, metadata.slice())
  }
  return {
    clientId: client.clientId,
    clientHost: client.clientHost,
    sessionTimeoutMs: request.sessionTimeoutMs,
    rebalanceTimeoutMs:
      request.rebalanceTimeoutMs < 0 ? request.sessionTimeoutMs : request.rebalanceTimeoutMs,
    protocols,
  }
}

const REASON_CHARACTERS_MAX = 255

/** A client's reason for joining or leaving (KIP-800), shortened for the log. */
export function truncateReason(reason: string | null): string | null {
  return reason === null ? null : reason.slice(0, REASON_CHARACTERS_MAX)
}

/** Finds why a member leaves, for the log. A LeaveGroup names each member by its id or only by its instance id. */
export function leaveReasons({
  members,
}: LeaveGroupRequest): (memberId: string, instanceId: string | null) => string {
  const byId = new Map(members.map(({ memberId, reason }) => [memberId, reason]))
  const byInstance = new Map(members.map(({ groupInstanceId, reason }) => [groupInstanceId, reason]))
  return (memberId, instanceId) => {
    const reason = truncateReason(
      (byId.has(memberId) ? byId.get(memberId) : byInstance.get(instanceId)) ?? null,
    )
    return reason === null || reason === '' ? 'LeaveGroup' : `LeaveGroup: ${reason}`
  }
}
