/**
 * Checks what fits in the single record of a classic group, whose limit is the largest batch that the log
 * accepts. The check runs before a member is admitted or an assignment is accepted. A full group thus returns
 * an error, instead of finding later that it cannot be written.
 *
 * Invariant: admitted members fill at most half of the record, which leaves the other half for their assignments.
 */
import { utf8Size } from '../../../../bytes/utf8.ts'
import type { JoinGroupRequest } from '../../../../protocol/messages/join-group.ts'
import type { SyncGroupRequest } from '../../../../protocol/messages/sync-group.ts'
import type { ClassicMember, MemberClaim } from './classic-member.ts'
import { recordBytesOf } from './group-record.ts'
import { NAME_CHARACTERS_MAX } from './join-request.ts'
import type { ReadonlyMemberTable } from './member-table.ts'

/** A generous estimate of the fixed bytes in a group's batch: headers, generation, timestamp and length fields. */
const GROUP_BYTES = 256
/** The most UTF-8 bytes of the leader's ID and the protocol name together. */
const NAMES_BYTES_MAX = 2 * 3 * NAME_CHARACTERS_MAX
const MEMBERS_SHARE = 0.5
/** A placeholder as long as the suffix that turns a client ID or instance ID into a member ID. */
const ID_SUFFIX = '-'.padEnd(23)

export class RecordRoom {
  readonly #members: ReadonlyMemberTable
  /** The bytes available for members and their assignments. */
  readonly #bytesMax: number

  constructor(members: ReadonlyMemberTable, groupId: string, protocolType: string, batchBytesMax: number) {
    this.#members = members
    this.#bytesMax =
      batchBytesMax - GROUP_BYTES - NAMES_BYTES_MAX - utf8Size(groupId) - utf8Size(protocolType)
  }

  /** Whether the record has space for a known or new member with the data of its current request. */
  fits(
    known: ClassicMember | null,
    { groupInstanceId: instanceId, memberId }: Pick<JoinGroupRequest, 'groupInstanceId' | 'memberId'>,
    claim: MemberClaim,
  ): boolean {
    const id = memberId === '' ? `${instanceId ?? claim.clientId}${ID_SUFFIX}` : memberId
    const added = recordBytesOf({ id, instanceId: instanceId ?? known?.instanceId ?? null }, claim)
    const freed = known === null ? 0 : recordBytesOf(known, known.claim)
    // Always accept an existing member that needs no more space than before, even if the size limit was lowered.
    return added <= freed || this.#members.recordBytes + added - freed <= this.#bytesMax * MEMBERS_SHARE
  }

  /**
   * Whether the record has space for the leader's assignments. Assignments for unknown members are not
   * counted.
   */
  canHold(assignments: SyncGroupRequest['assignments']): boolean {
    const bytes = new Map<string, number>()
    for (const { memberId, assignment } of assignments) {
      if (this.#members.find(memberId) !== undefined) bytes.set(memberId, assignment.length)
    }
    let sum = this.#members.recordBytes
    for (const size of bytes.values()) sum += size
    return sum <= this.#bytesMax
  }
}
