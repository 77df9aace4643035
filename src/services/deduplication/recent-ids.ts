/**
 * Caches the full IDs of recently appended or read records, so that concurrent duplicates and prompt retries need no log read.
 * Data plane.
 */

/** The number of cache slots, which hold at most 1.2 MB of IDs. A new ID replaces the earlier one in its slot. */
const SLOT_COUNT = 4096

interface RecentId {
  /** The ID table that the entry belongs to. It identifies the partition and the leader epoch. */
  readonly table: object
  readonly offset: number
  readonly text: string
}

export class RecentIds {
  #slots: (RecentId | undefined)[] | null = null

  add(fingerprint: number, id: RecentId): void {
    this.#slots ??= new Array<undefined>(SLOT_COUNT)
    this.#slots[fingerprint & (SLOT_COUNT - 1)] = id
  }

  find(fingerprint: number, table: object, offset: number): string | undefined {
    const id = this.#slots?.[fingerprint & (SLOT_COUNT - 1)]
    return id?.table === table && id.offset === offset ? id.text : undefined
  }
}
