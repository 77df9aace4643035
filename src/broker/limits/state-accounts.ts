/**
 * Charges the memory of state that outlives a request, such as a group, to the users who created it.
 *
 * The components that hold the state only report its size. `StateAccounts` measures an item after a request has changed it, and all
 * items periodically. So state that expires, moves to another broker or is loaded from a log needs no hook, and no charge can
 * leak. Growth is charged to the user who last wrote the item, and earlier growth stays charged to its own writer. State loaded
 * from a log counts towards the total, and is charged to the first restricted user who writes it.
 */
import type { Clock } from '../../env/index.ts'
import type { Owner, SharedBudget } from './shared-budget.ts'

/**
 * Once a user has used these fractions of its memory share, new items (such as groups) and new parts of an item (such as members)
 * are rejected. The remainder keeps existing items working.
 */
const NEW_ITEMS_FRACTION = 0.8
export const NEW_PARTS_FRACTION = 0.9
/** From this fraction of a share or of a count limit on, the state that is kept only while there is space is removed. */
const SHED_FRACTION = 0.7
/** Just below `NEW_ITEMS_FRACTION`, which the use never quite reaches. */
const FULL_FRACTION = 0.78

/**
 * A user that is over its memory share may keep writing its existing items, such as groups, until they have grown by this
 * fraction. A user can be over its share because a share shrinks when other users take more.
 */
const OVERDRAFT_FRACTION = 0.05
/**
 * The interval at which all charged state, such as groups, is measured again. The shorter interval applies when a request would
 * otherwise be rejected.
 */
const SWEEP_INTERVAL_MS = 10_000
const SWEEP_INTERVAL_MS_MIN = 1000
/**
 * In a coordinator shard that is nearly full, a user who already holds this many bytes of one kind of state, such as groups,
 * cannot add more.
 */
const CROWDED_BYTES_MAX = 16 * 1024 * 1024

export interface ChargedStateKind<Key> {
  /** The estimated memory of an item; 0 if this broker does not hold it. */
  sizeOf(key: Key): number
  /** Lists the items that can exist without a request, such as those loaded from a log. */
  keys(): Iterable<Key>
  /** The maximum number of items per restricted user, and the setting to name in the error message. */
  readonly countLimit?: { readonly count: number; readonly setting: string }
  /** Whether the item's shard is close to a limit of its own. Clients can fill one shard through their choice of IDs. */
  isCrowded?(key: Key): boolean
  /** Begins to remove those of the selected items that are kept only while there is space. `isFull`: new items are being refused. */
  shed?(isSelected: (key: Key) => boolean, isFull: boolean): void
  /**
   * True if the charged items are partition logs. A user may then never exceed its memory share, because writes only ever grow a
   * log. Also, no user is charged for the size that a log had when it was loaded from disk, because a log has many writers.
   */
  readonly isLog?: boolean
}

interface Item {
  /** The owner that created the item. The item counts towards this owner's number of items. */
  maker: Owner
  makerBytes: number
  /** The bytes that each other writer has added. No entry is 0. */
  otherUsers: Map<Owner, number> | null
  /** The item's total size: `makerBytes` plus the bytes in `otherUsers`. */
  bytes: number
  lastWriter: Owner
  /**
   * True if the item was found in existing state, such as a coordinator's log, and not created by a request. It becomes false
   * when a user with a per-user limit first writes the item.
   */
  isLoaded: boolean
}

interface KindAccounts {
  readonly items: Map<unknown, Item>
  readonly totals: Map<Owner, { count: number; bytes: number }>
}

export class StateAccounts {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #budget: SharedBudget
  readonly #setting: string
  readonly #books: ReadonlyMap<ChargedStateKind<unknown>, KindAccounts>
  /** The bytes that each owner who is beyond its share may still add. */
  readonly #overdrafts = new Map<Owner, number>()
  #sweptAtMs = -Infinity

  /** @param setting - The name of the setting that sizes the budget. */
  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    budget: SharedBudget,
    setting: string,
    kinds: readonly ChargedStateKind<unknown>[],
  ) {
    this.#clock = clock
    this.#budget = budget
    this.#setting = setting
    this.#books = new Map(kinds.map((kind) => [kind, { items: new Map(), totals: new Map() }]))
  }

  /**
   * The limit that forbids the owner to write the item, or null.
   *
   * @param addsPart - Whether the request adds something to an existing item, such as a member to a group.
   */
  findLimit<Key>(owner: Owner, kind: ChargedStateKind<Key>, key: Key, addsPart: boolean): string | null {
    const ageMs = this.#clock.monotonicMs() - this.#sweptAtMs
    if (ageMs < SWEEP_INTERVAL_MS) {
      const limit = this.#check(owner, kind, key, addsPart)
      if (limit === null || ageMs < SWEEP_INTERVAL_MS_MIN) return limit
    }
    this.#sweep()
    return this.#check(owner, kind, key, addsPart)
  }

  lastWriterOf<Key>(kind: ChargedStateKind<Key>, key: Key): Owner {
    return this.#books.get(kind)!.items.get(key)?.lastWriter ?? null
  }

  /** Measures an item that the owner has written, and charges it for the change. */
  charge<Key>(owner: Owner, kind: ChargedStateKind<Key>, key: Key): void {
    const book = this.#books.get(kind)!
    const bytes = kind.sizeOf(key)
    const item = book.items.get(key) ?? (bytes === 0 ? null : this.#open(book, key, owner, 0))
    if (item === null) return
    if (item.isLoaded && owner !== null && kind.isLog !== true) {
      this.#add(book, null, -1, -item.makerBytes)
      this.#add(book, owner, 1, item.makerBytes)
      item.maker = owner
      item.isLoaded = false
    }
    item.lastWriter = owner
    this.#resize(book, key, item, bytes)
  }

  /** The budget, with sizes that are at most a second old. */
  measure(): SharedBudget {
    if (this.#clock.monotonicMs() - this.#sweptAtMs >= SWEEP_INTERVAL_MS_MIN) this.#sweep()
    return this.#budget
  }

  #check<Key>(owner: Owner, kind: ChargedStateKind<Key>, key: Key, addsPart: boolean): string | null {
    const book = this.#books.get(kind)!
    const isNew = !this.#discover(book, kind, key)
    const total = owner === null ? undefined : book.totals.get(owner)
    const { countLimit } = kind
    if (isNew && owner !== null && countLimit !== undefined && (total?.count ?? 0) >= countLimit.count)
      return `the user has reached its limit of ${countLimit.count} (${countLimit.setting})`
    if (total !== undefined && total.bytes >= CROWDED_BYTES_MAX && kind.isCrowded?.(key) === true)
      return "the coordinator's partition is nearly full, and the rest is reserved for other users"
    const shareBytes = this.#budget.shareOf(owner)
    const usedBytes = this.#budget.usedBy(owner)
    if (usedBytes < shareBytes) {
      this.#overdrafts.delete(owner)
      if (usedBytes < shareBytes * (isNew ? NEW_ITEMS_FRACTION : addsPart ? NEW_PARTS_FRACTION : 1))
        return null
    } else if (!isNew && !addsPart && kind.isLog !== true) {
      // Base the allowed excess over the user's share on the item's size if that is larger than the user's charges. After a
      // restart, the user is not yet charged for the loaded item that it is about to write.
      const heldBytes = Math.max(usedBytes, book.items.get(key)!.bytes)
      if (!this.#overdrafts.has(owner)) this.#overdrafts.set(owner, heldBytes * OVERDRAFT_FRACTION)
      if (this.#overdrafts.get(owner)! > 0) return null
    }
    return owner === null
      ? `the broker has reached ${this.#setting} (${this.#budget.limitBytes})`
      : `the user has used up its share of ${this.#setting} (${shareBytes} of ${this.#budget.limitBytes} bytes)`
  }

  #sweep(): void {
    this.#sweptAtMs = this.#clock.monotonicMs()
    for (const [kind, book] of this.#books) {
      for (const [key, item] of book.items) this.#resize(book, key, item, kind.sizeOf(key))
      for (const key of kind.keys()) this.#discover(book, kind, key)
    }
    for (const owner of this.#overdrafts.keys())
      if (this.#budget.usedBy(owner) === 0) this.#overdrafts.delete(owner)
    for (const [kind, book] of this.#books) if (kind.shed !== undefined) this.#shed(kind, book)
  }

  /** Makes room if the budget is nearly full. A user who is only near its own limits sheds nothing of others. */
  #shed(kind: ChargedStateKind<unknown>, { items, totals }: KindAccounts): void {
    const budget = this.#budget
    const countMax = kind.countLimit?.count ?? Infinity
    for (const isFull of [true, false]) {
      const fraction = isFull ? FULL_FRACTION : SHED_FRACTION
      const isShort = budget.usedBytes >= budget.limitBytes * fraction
      const short = [...totals].flatMap(([owner, { count }]) =>
        owner !== null && Math.max(count / countMax, budget.usedBy(owner) / budget.shareOf(owner)) >= fraction
          ? owner
          : [],
      )
      if (!isShort && short.length === 0) continue
      kind.shed!((key) => isShort || short.includes(items.get(key)?.maker ?? ''), isFull)
      return
    }
  }

  /** Starts to track an item that no request has created here, such as a group loaded from a log. Returns whether the item exists. */
  #discover<Key>(book: KindAccounts, kind: ChargedStateKind<Key>, key: Key): boolean {
    if (book.items.has(key)) return true
    const bytes = kind.sizeOf(key)
    if (bytes > 0) this.#open(book, key, null, bytes)
    return bytes > 0
  }

  #open(book: KindAccounts, key: unknown, maker: Owner, loadedBytes: number): Item {
    const item: Item = {
      maker,
      makerBytes: loadedBytes,
      otherUsers: null,
      bytes: loadedBytes,
      lastWriter: maker,
      isLoaded: loadedBytes > 0,
    }
    book.items.set(key, item)
    this.#add(book, maker, 1, loadedBytes)
    return item
  }

  /**
   * Updates an item's size. A decrease is credited first to the last writer, so that adding and then removing something shifts no
   * charge to another user.
   */
  #resize(book: KindAccounts, key: unknown, item: Item, bytes: number): void {
    if (bytes === item.bytes) return
    this.#change(book, item, item.lastWriter, bytes - item.bytes)
    if (bytes < item.bytes)
      for (const owner of [item.maker, ...(item.otherUsers?.keys() ?? [])])
        this.#change(book, item, owner, bytes - item.bytes)
    if (bytes > 0) return
    book.items.delete(key)
    this.#add(book, item.maker, -1, 0)
  }

  /** Changes the owner's part of an item, but not below 0. */
  #change(book: KindAccounts, item: Item, owner: Owner, wantedBytes: number): void {
    const heldBytes = owner === item.maker ? item.makerBytes : (item.otherUsers?.get(owner) ?? 0)
    const bytes = Math.max(wantedBytes, -heldBytes)
    if (bytes === 0) return
    if (owner === item.maker) item.makerBytes += bytes
    else if (heldBytes + bytes === 0) item.otherUsers?.delete(owner)
    else (item.otherUsers ??= new Map()).set(owner, heldBytes + bytes)
    item.bytes += bytes
    this.#add(book, owner, 0, bytes)
    const overdraft = this.#overdrafts.get(owner)
    if (overdraft !== undefined) this.#overdrafts.set(owner, overdraft - bytes)
  }

  #add({ totals }: KindAccounts, owner: Owner, count: number, bytes: number): void {
    const total = totals.get(owner) ?? { count: 0, bytes: 0 }
    total.count += count
    total.bytes += bytes
    if (total.count === 0 && total.bytes === 0) totals.delete(owner)
    else totals.set(owner, total)
    this.#budget.add(owner, bytes)
  }
}
