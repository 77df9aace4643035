/** The whole IDs of the records that were last appended or read, so that racing senders and prompt retries need no read. Data plane. */

/** At most 1.2 MB of IDs. An ID replaces an earlier one in its slot. */
const SLOT_COUNT = 4096

interface RecentId {
  /** Tells the partitions, and the leaders of one, apart. */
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
