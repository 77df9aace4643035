/**
 * Charges state that outlives a request to the user who last wrote it.
 *
 * The components that hold the state only report its size. The ledger measures an item when a request has changed it, and all
 * items from time to time. So state that expires, moves to another broker or is loaded from a log needs no hook, and no charge
 * can leak. Loaded state counts towards the total, and towards a user from that user's next write.
 */
import type { Clock } from '../../env/index.ts'
import type { Owner, SharedBudget } from './shared-budget.ts'

/** New items are rejected from this part of a share on, so that existing ones keep working. */
const NEW_ITEMS_FRACTION = 0.8
/** Everything is measured again after this long, or after the shorter time if a request would be rejected. */
const SWEEP_INTERVAL_MS = 10_000
const SWEEP_INTERVAL_MS_MIN = 1000
/** In a shard that is nearly full, a user who holds this much of a kind gets no more. */
const CROWDED_BYTES_MAX = 16 * 1024 * 1024

export interface StateKind<Key> {
  /** The estimated memory of an item; 0 if this broker does not hold it. */
  sizeOf(key: Key): number
  /** The items that can exist without a request. */
  keys(): Iterable<Key>
  /** Items per restricted user, and the setting to name. */
  readonly countLimit?: { readonly count: number; readonly setting: string }
  /** Whether the item's shard is close to a limit of its own. Clients can aim at one shard by their choice of IDs. */
  isCrowded?(key: Key): boolean
}

interface Book {
  readonly items: Map<unknown, { readonly owner: Owner; readonly bytes: number }>
  readonly totals: Map<Owner, { count: number; bytes: number }>
}

export class Ledger {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #budget: SharedBudget
  readonly #setting: string
  readonly #books: ReadonlyMap<StateKind<unknown>, Book>
  #sweptAtMs = -Infinity

  /** @param setting - The name of the budget. */
  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    budget: SharedBudget,
    setting: string,
    kinds: readonly StateKind<unknown>[],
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
  findLimit<Key>(owner: Owner, kind: StateKind<Key>, key: Key, addsPart: boolean): string | null {
    const ageMs = this.#clock.monotonicMs() - this.#sweptAtMs
    if (ageMs < SWEEP_INTERVAL_MS) {
      const limit = this.#check(owner, kind, key, addsPart)
      if (limit === null || ageMs < SWEEP_INTERVAL_MS_MIN) return limit
    }
    this.#sweep()
    return this.#check(owner, kind, key, addsPart)
  }

  ownerOf<Key>(kind: StateKind<Key>, key: Key): Owner {
    return this.#books.get(kind)!.items.get(key)?.owner ?? null
  }

  /** Measures an item and charges all of it to the owner. */
  charge<Key>(owner: Owner, kind: StateKind<Key>, key: Key): void {
    const book = this.#books.get(kind)!
    const former = book.items.get(key)
    const bytes = kind.sizeOf(key)
    if (former?.owner === owner && former.bytes === bytes) return
    if (former !== undefined) this.#add(book, former.owner, -1, -former.bytes)
    if (bytes === 0) {
      book.items.delete(key)
      return
    }
    book.items.set(key, { owner, bytes })
    this.#add(book, owner, 1, bytes)
  }

  #check<Key>(owner: Owner, kind: StateKind<Key>, key: Key, addsPart: boolean): string | null {
    const { items, totals } = this.#books.get(kind)!
    const isNew = !items.has(key) && kind.sizeOf(key) === 0
    const total = owner === null ? undefined : totals.get(owner)
    const { countLimit } = kind
    if (isNew && owner !== null && countLimit !== undefined && (total?.count ?? 0) >= countLimit.count)
      return `the user has reached its limit of ${countLimit.count} (${countLimit.setting})`
    if (total !== undefined && total.bytes >= CROWDED_BYTES_MAX && kind.isCrowded?.(key) === true)
      return "the coordinator's partition is nearly full, and the rest is reserved for other users"
    const shareBytes = this.#budget.shareOf(owner)
    if (this.#budget.usedBy(owner) < shareBytes * (isNew || addsPart ? NEW_ITEMS_FRACTION : 1)) return null
    return owner === null
      ? `the broker has reached ${this.#setting} (${this.#budget.limitBytes})`
      : `the user has used up its share of ${this.#setting} (${shareBytes} of ${this.#budget.limitBytes} bytes)`
  }

  #sweep(): void {
    this.#sweptAtMs = this.#clock.monotonicMs()
    for (const [kind, { items }] of this.#books) {
      for (const [key, { owner }] of items) this.charge(owner, kind, key)
      for (const key of kind.keys()) if (!items.has(key)) this.charge(null, kind, key)
    }
  }

  #add({ totals }: Book, owner: Owner, count: number, bytes: number): void {
    const total = totals.get(owner) ?? { count: 0, bytes: 0 }
    total.count += count
    total.bytes += bytes
    if (total.count === 0) totals.delete(owner)
    else totals.set(owner, total)
    this.#budget.add(owner, bytes)
  }
}
