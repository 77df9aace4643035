/**
 * The watches and lock waiters of a client, and which of them a poll must name. The others are kept by the coordinator's session
 * (services/keys/state/watch-sessions.ts) and share one revision, so a poll costs nothing for them on either side. Pure.
 *
 * Invariant: from the poll `baseSequence` on, the session has every kept item.
 */
import { PrefixIndex } from '../../base/prefix-index.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { ANY_REVISION, REQUEST_ITEMS_MAX } from '../../protocol/key-limits.ts'

export type WireEvent = ResponseOf<'WatchKeys'>['events'][number]

export interface PolledWatch {
  readonly prefix: string
  /** It has every event up to this revision and, while it is kept, up to that of its session. */
  revision: number
  /** Its reader has fallen behind. It is left out of polls until it resumes. */
  readonly isFull: boolean
  /** Whole revisions, in order. */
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
  /** Of the kept watches, or `ANY_REVISION` before the first. */
  revision: number
  /** The newest poll that the coordinator has confirmed; 0 for none. */
  baseSequence: number
  /** Prefixes and keys that the session must forget, each with the first poll that requests its removal. */
  readonly removed: Map<string, number>
}

export class PolledItems {
  /** Those that polls name, with the first poll that can. */
  readonly named = new Map<PolledItem, number>()
  readonly watches = new PrefixIndex<PolledWatch>()
  readonly claims = new Map<string, PolledClaim>()
  session = newSession()
  /** Of the last poll that was sent. */
  sequence = 0
  /** The number of items for each prefix and key. */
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
   * The coordinator has applied this poll to the session, and its response has been delivered.
   *
   * @param revision - Of the response.
   */
  confirm(sequence: number, items: readonly PolledItem[], revision: number): void {
    const { session } = this
    if (sequence < session.baseSequence) return
    session.baseSequence = sequence
    for (const [text, since] of session.removed) if (since <= sequence) session.removed.delete(text)
    for (const item of items) {
      // One that has left and come back may be missing from a later poll's session.
      if ((this.named.get(item) ?? Infinity) > sequence) continue
      if (!('key' in item)) {
        if (item.revision < Math.max(revision, session.revision)) continue
        if (session.revision === ANY_REVISION) session.revision = revision
      }
      this.named.delete(item)
      session.kept.add(item)
    }
  }

  /** The next poll names everything. The former session keeps its items, for the responses that are on their way. */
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
