/**
 * Resolves regular expressions to the topics that they match. One resolver serves all groups of a shard.
 *
 * Matching 10,000 names against a hostile expression can take minutes, so the work is done in time slices. The first slice runs
 * within the first call, and is enough for a typical expression. Further slices run in the background, with pauses that leave
 * most of the event loop free (faults.md S5). Until matching is done the result is null, and the group tries again at its next
 * heartbeat. When topics are created or deleted, only their names are matched.
 *
 * The results here are not stored. A group acts on the copy that it wrote to its ConsumerGroupRegularExpression records.
 */
import type { Cancel } from '../../../../env/index.ts'
import { isInternalIn } from '../../../../metadata/topic-name.ts'
import type { GroupContext } from '../group-context.ts'
import { SubscriptionPattern } from '../subscription-pattern.ts'

/**
 * The length of one slice of matching, in ms. A typical expression matches a few thousand names in that time. A slice overruns by
 * at most one name.
 */
const SLICE_MS = 5
/** The pause after a slice, as a multiple of its duration: background matching gets a tenth of the event loop's time. */
const PAUSE_PER_WORK = 9
const PAUSE_MS_MIN = 1
/** The estimated memory of the references to one topic name, in a set and an array. */
const NAME_BYTES = 48

interface Entry {
  readonly text: string
  /** The groups that use this expression. */
  readonly groupIds: Set<string>
  readonly matched: Set<string>
  /** The topic names that have not been tested yet. */
  pending: string[]
  /** The sorted contents of `matched`; null until matching is complete. */
  names: readonly string[] | null
}

export class PatternResolver {
  readonly #context: Pick<GroupContext, 'clock' | 'image'>
  readonly #entries = new Map<string, Entry>()
  readonly #entriesByGroup = new Map<string, Set<Entry>>()
  /** The entries with pending names, in first-in, first-out order. */
  readonly #queue = new Set<Entry>()
  #cancel: Cancel | null = null

  constructor(context: Pick<GroupContext, 'clock' | 'image'>) {
    this.#context = context
  }

  /**
   * Finds the non-internal topics that a valid expression matches.
   *
   * @returns The sorted names, or null while matching is in progress.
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
    // Match topic names now only if the resolver is not pausing, so that frequent calls cannot make matching exceed its share of
    // the event loop's time.
    if (entry.pending.length > 0 && this.#cancel === null) this.#work()
    if (entry.pending.length > 0) return null
    entry.names ??= [...entry.matched].sort()
    return entry.names
  }

  /** Releases the group's regular expressions, except those in `texts`. */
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

  /** The group's share of the resolver's memory, in bytes. It includes matched topics that the group's members may not describe. */
  sizeOf(groupId: string): number {
    let bytes = 0
    for (const { matched, pending, groupIds } of this.#entriesByGroup.get(groupId) ?? [])
      bytes += Math.ceil(((matched.size + pending.length) * NAME_BYTES) / groupIds.size)
    return bytes
  }

  /** Notes that these topics were created or deleted. Call it with each new metadata image, before notifying the groups. */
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
      // A stored expression that is no longer accepted as valid matches nothing.
      if (typeof pattern !== 'string' && topicsByName.has(name) && pattern.matches(name)) {
        entry.matched.add(name)
        entry.names = null
      }
      if (isOver()) return
    }
  }
}
