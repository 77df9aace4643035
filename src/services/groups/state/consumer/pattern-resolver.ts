/**
 * Finds the topics that regular expressions match: one resolver for all groups of a shard.
 *
 * Ten thousand names times a hostile expression are minutes of work. So it is done in slices: the first
 * within the first call, which is all that a usual expression needs, the rest in the background, with pauses
 * that leave most of the event loop to others (faults.md S5). Until the work is done the result is null, and
 * the group tries again at its next heartbeat. When topics come or go, only their names are looked at.
 *
 * Soft state: what a group goes by is what it wrote down of this (ConsumerGroupRegularExpression records).
 */
import type { Cancel } from '../../../../env/index.ts'
import { isInternalIn } from '../../../../metadata/topic-name.ts'
import type { GroupContext } from '../group-context.ts'
import { SubscriptionPattern } from '../subscription-pattern.ts'

/** One turn's share of matching, in ms: some thousand names for a usual expression, at worst one name more than that. */
const SLICE_MS = 5
/** Background matching takes one part in ten of the event loop. */
const PAUSE_PER_WORK = 9
const PAUSE_MS_MIN = 1
/** A reference to a topic's name in a set and an array. */
const NAME_BYTES = 48

interface Entry {
  readonly text: string
  /** The groups that use this expression. */
  readonly groupIds: Set<string>
  readonly matched: Set<string>
  /** Names that are to be looked at. */
  pending: string[]
  /** `matched` in order, once it is complete. */
  names: readonly string[] | null
}

export class PatternResolver {
  readonly #context: Pick<GroupContext, 'clock' | 'image'>
  readonly #entries = new Map<string, Entry>()
  readonly #entriesByGroup = new Map<string, Set<Entry>>()
  /** Entries with names to look at, in the order in which they came to have some. */
  readonly #queue = new Set<Entry>()
  #cancel: Cancel | null = null

  constructor(context: Pick<GroupContext, 'clock' | 'image'>) {
    this.#context = context
  }

  /**
   * The topics that a valid expression matches, but no internal ones.
   *
   * @returns Names, ascending; null while they are being looked for.
   */
  find(groupId: string, text: string): readonly string[] | null {
    let entry = this.#entries.get(text)
    if (entry === undefined) {
      const pending = [...this.#context.image().topicsByName.keys()].filter(
        (name) => !isInternalIn(this.#context.image(), name),
      )
      entry = { text, groupIds: new Set(), matched: new Set(), pending, names: null }
      this.#entries.set(text, entry)
      this.#queue.add(entry)
    }
    entry.groupIds.add(groupId)
    this.#entriesByGroup.set(groupId, (this.#entriesByGroup.get(groupId) ?? new Set<Entry>()).add(entry))
    // Work only if no pause is running, so that frequent calls cannot make the matching exceed its share of
    // time.
    if (entry.pending.length > 0 && this.#cancel === null) this.#work()
    if (entry.pending.length > 0) return null
    entry.names ??= [...entry.matched].sort()
    return entry.names
  }

  /** Releases all of the group's expressions except these. */
  keepOnly(groupId: string, texts: ReadonlySet<string>): void {
    const entries = this.#entriesByGroup.get(groupId)
    if (entries === undefined) return
    for (const entry of entries) {
      if (texts.has(entry.text)) continue
      entries.delete(entry)
      entry.groupIds.delete(groupId)
      if (entry.groupIds.size > 0) continue
      this.#entries.delete(entry.text)
      this.#queue.delete(entry)
    }
    if (entries.size === 0) this.#entriesByGroup.delete(groupId)
  }

  /** The group's part of the memory. An expression also matches topics that the group's members may not see. */
  sizeOf(groupId: string): number {
    let bytes = 0
    for (const { matched, pending, groupIds } of this.#entriesByGroup.get(groupId) ?? [])
      bytes += Math.ceil(((matched.size + pending.length) * NAME_BYTES) / groupIds.size)
    return bytes
  }

  /** Topics of these names were created or deleted; to be called with each new image, before the groups are told. */
  topicsChanged(names: Iterable<string>): void {
    const { topicsByName } = this.#context.image()
    const changed = [...names].filter((name) => !isInternalIn(this.#context.image(), name))
    for (const entry of this.#entries.values()) {
      for (const name of changed) {
        if (topicsByName.has(name)) {
          if (!entry.matched.has(name)) entry.pending.push(name)
        } else if (entry.matched.delete(name)) {
          entry.names = null
        }
      }
      if (entry.pending.length > 0) this.#queue.add(entry)
    }
  }

  close(): void {
    this.#cancel?.()
    this.#cancel = null
    this.#queue.clear()
    this.#entries.clear()
    this.#entriesByGroup.clear()
  }

  #work(): void {
    const { clock } = this.#context
    const startMs = clock.monotonicMs()
    const isOver = () => clock.monotonicMs() - startMs >= SLICE_MS
    for (const entry of this.#queue) {
      this.#match(entry, isOver)
      if (entry.pending.length > 0) break
      this.#queue.delete(entry)
      if (isOver()) break
    }
    if (this.#queue.size === 0) return
    const workMs = clock.monotonicMs() - startMs
    this.#cancel = clock.after(Math.max(PAUSE_MS_MIN, workMs * PAUSE_PER_WORK), () => {
      this.#cancel = null
      this.#work()
    })
  }

  /**
   * Matches the pending names. The expression is compiled on each call: that takes less than a slice, and
   * frees the compiled expression's caches afterwards.
   */
  #match(entry: Entry, isOver: () => boolean): void {
    const pattern = SubscriptionPattern.compile(entry.text)
    const { topicsByName } = this.#context.image()
    while (entry.pending.length > 0) {
      const name = entry.pending.pop()!
      // An expression from a log that would not be let in today matches nothing.
      if (typeof pattern !== 'string' && topicsByName.has(name) && pattern.matches(name)) {
        entry.matched.add(name)
        entry.names = null
      }
      if (isOver()) return
    }
  }
}
