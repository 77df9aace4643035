/** Estimates the memory of each group of a shard from the records that define it, whatever the type of the group. */
import { isBytes } from '../../../bytes/is-bytes.ts'
import type { CoordinatorRecord } from './records/coordinator-record.ts'

/** The estimated memory of an empty group's objects, maps and timers. A `simple` group has only offsets. */
export const GROUP_BYTES = { simple: 896, share: 1536, withMembers: 3072 } as const
/** The estimated memory that a record costs besides its value, such as a member's session or index entries. */
const RECORD_BYTES = 384
/**
 * The estimated memory of a share state update record. It is small, because replay merges an update into the partition's snapshot
 * instead of keeping it.
 */
const UPDATE_BYTES = 128
/** The most bytes of memory that one byte of run-length encoded cancelled offsets needs once it is decoded. */
const MARK_FACTOR = 16
const OBJECT_BYTES = 96
const FIELD_BYTES = 32

interface GroupSize {
  bytes: number
  /** The estimated bytes of each record, by record key. Offset commits are not listed. */
  records?: Map<string, number>
}

export class GroupSizes {
  /** The sizes by group ID. A group is removed when its size reaches 0. */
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
