/** A member of a classic group: the data from its JoinGroup, its assignment, and its waiting requests. */
import { isSameBytes } from '../../../../bytes/is-same-bytes.ts'
import type { JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { SyncGroupResponse } from '../../../../protocol/messages/sync-group.ts'

/** A waiting request, and the API version of its response. It is completed exactly once, on every path. */
export interface Waiter<Response> {
  readonly apiVersion: number
  readonly answer: (response: Response) => void
}

export const NOTHING_ASSIGNED = new Uint8Array(0)

/** The data that a JoinGroup request supplies about a member. */
export interface MemberClaim {
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** The member's metadata by protocol name, in its order of preference. Never empty. The bytes are copies, not views of the request. */
  readonly protocols: ReadonlyMap<string, Uint8Array>
}

export class ClassicMember {
  /** The member ID. It changes when another process takes over a static member's instance ID. */
  id: string
  /** The instance ID of a static member (KIP-345), or null for a dynamic member. */
  readonly instanceId: string | null
  claim: MemberClaim
  /** The member's assignment in the current generation. Empty until the leader has supplied it. */
  assignment: Uint8Array = NOTHING_ASSIGNED
  /**
   * The member's assignment in the previous generation. As in Kafka, DescribeGroups shows it in CompletingRebalance. It is never
   * sent to the member.
   */
  previousAssignment: Uint8Array = NOTHING_ASSIGNED
  /**
   * True until the member gets its first JoinGroup response. Until then it may not know its ID, and cannot
   * send heartbeats.
   */
  isNew = true
  join: Waiter<JoinGroupResponse> | null = null
  sync: Waiter<SyncGroupResponse> | null = null

  constructor(id: string, instanceId: string | null, claim: MemberClaim) {
    this.id = id
    this.instanceId = instanceId
    this.claim = claim
  }

  /** Whether the member has a waiting request, which counts as evidence that it is alive. */
  get isWaiting(): boolean {
    return this.join !== null || this.sync !== null
  }

  /** The member's metadata for a protocol; empty if the member does not support that protocol. */
  metadata(protocolName: string | null): Uint8Array {
    return (protocolName === null ? undefined : this.claim.protocols.get(protocolName)) ?? NOTHING_ASSIGNED
  }
}

/** A read-only view of a member, for code that must not change the group. */
export type ReadonlyMember = Readonly<ClassicMember>

/** The state of a classic group that is needed to migrate it to or from the consumer protocol. */
export interface ClassicGroupState {
  readonly members: Iterable<
    Readonly<
      Pick<ClassicMember, 'id' | 'instanceId' | 'claim' | 'assignment' | 'previousAssignment' | 'isNew'>
    >
  >
  /** The last generation that was sent to members. */
  readonly generation: number
  /**
   * The highest generation number allocated so far. It can exceed `generation`, because a generation may become obsolete before
   * it is sent to members.
   */
  readonly numberTaken: number
  readonly protocolType: string
  readonly protocolName: string | null
}

/** Whether two JoinGroup requests offer the same protocols, in the same order and with the same metadata. */
export function hasSameProtocols(a: MemberClaim, b: MemberClaim): boolean {
  if (a.protocols.size !== b.protocols.size) return false
  const others = b.protocols.entries()
  for (const [name, metadata] of a.protocols) {
    const [otherName, otherMetadata] = others.next().value!
    if (name !== otherName || !isSameBytes(metadata, otherMetadata)) return false
  }
  return true
}
