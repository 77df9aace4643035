/**
 * Tracks a client's watches and lock waiters (the items). A "named" item must be listed in each poll. A "kept" item is remembered by the
 * coordinator's session (services/keys/state/watch-sessions.ts). Kept items share one revision, so they add no cost to a poll on
 * either side. Pure.
 *
 * Invariant: from the poll `baseSequence` on, the session has every kept item.
 */
import { PrefixIndex } from '../../base/prefix-index.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { ANY_REVISION, REQUEST_ITEMS_MAX } from '../../protocol/key-limits.ts'

export type WireEvent = ResponseOf<'WatchKeys'>['events'][number]

export interface PolledWatch {
  readonly prefix: string
  /**
   * The watch has received every event up to this revision. While the coordinator remembers the watch between polls (in its
   * session), the watch has also received the events up to the session's revision.
   */
  revision: number
  /** True if the watch's reader has fallen behind. The watch is then left out of polls until it resumes. */
  readonly isFull: boolean
  /** Receives the events of complete revisions, in order. */
  deliver(events: readonly WireEvent[]): void
  fail(error: Error): void
}

export interface PolledClaim {
  readonly key: string
  settle(isHeld: boolean): void
  fail(error: Error): void
}

export type PolledItem = PolledWatch | PolledClaim

export interface PollSession {
  readonly kept: Set<PolledItem>
  /** The revision shared by all watches that the coordinator remembers for this client, or `ANY_REVISION` while it remembers none yet. */
  revision: number
  /** The sequence number of the newest WatchKeys poll that the coordinator has confirmed; 0 for none. */
  baseSequence: number
  /**
   * The prefixes and keys that the coordinator must stop watching for this client, each with the sequence number of the first
   * poll that requests the removal.
   */
  readonly removed: Map<string, number>
}

export class PolledItems {
  /**
   * The watches and lock waiters that each poll must list, because the coordinator does not remember them yet. Each has the
   * sequence number of the first poll that can include it.
   */
  readonly named = new Map<PolledItem, number>()
  readonly watches = new PrefixIndex<PolledWatch>()
  readonly claims = new Map<string, PolledClaim>()
  session = newSession()
  /** The sequence number of the last poll that was sent. */
  sequence = 0
  /** The number of watches and lock waiters for each prefix and key. */
  readonly #counts = new Map<string, number>()

  get count(): number {
    return this.named.size + this.session.kept.size
  }

  has(item: PolledItem): boolean {
    return this.named.has(item) || this.session.kept.has(item)
  }

  add(item: PolledItem): void {
    if (this.has(item)) return
    const text = textOf(item)
    this.named.set(item, this.sequence + 1)
    this.#counts.set(text, (this.#counts.get(text) ?? 0) + 1)
    this.session.removed.delete(text)
    if ('key' in item) this.claims.set(text, item)
    else this.watches.add(text, item)
  }

  delete(item: PolledItem): void {
    if (!this.has(item)) return
    const text = textOf(item)
    if (!this.named.delete(item)) this.#catchUp(item)
    this.session.kept.delete(item)
    if ('key' in item) this.claims.delete(text)
    else this.watches.delete(text, item)
    const count = this.#counts.get(text)! - 1
    if (count > 0) this.#counts.set(text, count)
    else {
      this.#counts.delete(text)
      this.session.removed.set(text, this.sequence + 1)
    }
    if (this.count === 0 || this.session.removed.size >= REQUEST_ITEMS_MAX) this.restart()
  }

  /**
   * Notes that the coordinator now remembers a poll's watches and lock waiters, so that later polls need not list them. Call it
   * once the coordinator has applied the poll and its response has been delivered.
   *
   * @param revision - The revision of the response.
   */
  confirm(sequence: number, items: readonly PolledItem[], revision: number): void {
    const { session } = this
    if (sequence < session.baseSequence) return
    session.baseSequence = sequence
    for (const [text, since] of session.removed) if (since <= sequence) session.removed.delete(text)
    for (const item of items) {
      // Skip a watch or lock waiter that was removed and added again after this poll, because a later poll may have made the
      // coordinator forget it.
      if ((this.named.get(item) ?? Infinity) > sequence) continue
      if (!('key' in item)) {
        if (item.revision < Math.max(revision, session.revision)) continue
        if (session.revision === ANY_REVISION) session.revision = revision
      }
      this.named.delete(item)
      session.kept.add(item)
    }
  }

  /**
   * Assumes that the coordinator has forgotten this client's watches and lock waiters, so that the next poll lists them all. The
   * old session object keeps its entries, for responses that are still in flight.
   */
  restart(): void {
    for (const item of this.session.kept) {
      this.#catchUp(item)
      this.named.set(item, this.sequence + 1)
    }
    this.session = newSession()
  }

  #catchUp(item: PolledItem): void {
    if (!('key' in item)) item.revision = Math.max(item.revision, this.session.revision)
  }
}

function newSession(): PollSession {
  return { kept: new Set(), revision: ANY_REVISION, baseSequence: 0, removed: new Map() }
}

function textOf(item: PolledItem): string {
  return 'key' in item ? item.key : item.prefix
}
