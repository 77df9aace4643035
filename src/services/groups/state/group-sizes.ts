/** Estimates the memory of each group of a shard from the records that define it, whatever the type of the group. */
import { isBytes } from '../../../bytes/is-bytes.ts'
import type { CoordinatorRecord } from './records/coordinator-record.ts'

/** The objects, maps and timers of an empty group. One that has only offsets has few. */
export const GROUP_BYTES = { simple: 896, share: 1536, withMembers: 3072 } as const
/** What a record becomes apart from its value: a member's session, or entries in indexes. */
const RECORD_BYTES = 384
/** An update of share state is merged into the snapshot in slot 0. */
const UPDATE_BYTES = 128
/** One byte of packed marks becomes up to this many in memory. */
const MARK_FACTOR = 16
const OBJECT_BYTES = 96
const FIELD_BYTES = 32

interface GroupSize {
  bytes: number
  /** By record key, without offsets. */
  records?: Map<string, number>
}

export class GroupSizes {
  /** Has no group of 0 bytes. */
  readonly #groups = new Map<string, GroupSize>()

  sizeOf(groupId: string): number {
    return this.#groups.get(groupId)?.bytes ?? 0
  }

  groupIds(): IterableIterator<string> {
    return this.#groups.keys()
  }

  /** @param bytes - Negative if the group has shrunk. */
  add(groupId: string, bytes: number): void {
    const group = this.#groups.get(groupId) ?? { bytes: 0 }
    group.bytes += bytes
    if (group.bytes === 0) this.#groups.delete(groupId)
    else this.#groups.set(groupId, group)
  }

  replay({ kind, key, value }: Exclude<CoordinatorRecord, { kind: 'OffsetCommit' }>): void {
    // Every key begins with the group ID.
    const [groupId, ...rest] = Object.values(key) as [string, ...unknown[]]
    const name = `${kind} ${rest.join(' ')}`
    const isUpdate = 'slot' in key && key.slot !== 0
    const bytes =
      value === null
        ? 0
        : isUpdate
          ? UPDATE_BYTES
          : RECORD_BYTES +
            estimate(key) +
            estimate(value) +
            ('marks' in value ? value.marks.length * MARK_FACTOR : 0)
    this.add(groupId, bytes - (this.#groups.get(groupId)?.records?.get(name) ?? 0))
    const group = this.#groups.get(groupId)
    if (group === undefined) return
    if (bytes === 0) group.records?.delete(name)
    else (group.records ??= new Map()).set(name, bytes)
  }
}

function estimate(value: unknown): number {
  if (typeof value === 'string') return FIELD_BYTES + 2 * value.length
  if (typeof value !== 'object' || value === null) return FIELD_BYTES
  if (isBytes(value)) return OBJECT_BYTES + value.length
  let bytes = OBJECT_BYTES
  for (const part of Array.isArray(value) ? value : Object.values(value)) bytes += estimate(part)
  return bytes
}
