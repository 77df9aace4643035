/**
 * Records a ceiling for each group position: how far the mirror has set it at the target. A higher position was committed by the
 * group itself, which has therefore moved to the target. Without the ceiling, that would look like a group that was rewound at
 * the source. Control plane.
 *
 * Invariant (docs/development/faults.md MR11): a ceiling is stored before its position is written. Without a ceiling, the source's
 * position applies.
 * Each topic has one key, whose JSON maps a hash of the group's ID to its ceilings by partition.
 */
import { mapConcurrently } from '../base/map-concurrently.ts'
import { MIRROR_LEDGER_PREFIX } from '../base/mirror-keys.ts'
import { crc32c } from '../bytes/crc32c.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import type { Client } from '../client/client.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'

const PREFIX = `${MIRROR_LEDGER_PREFIX}@positions/`
const WRITES_AT_ONCE = 32

type ByGroup = Record<string, unknown[] | undefined>

export class PositionCeilings {
  readonly #stored: ReadonlyMap<string, ByGroup>
  readonly #next = new Map<string, ByGroup>()

  constructor(stored: ReadonlyMap<string, ByGroup> = new Map()) {
    this.#stored = stored
  }

  static async read(target: Client, options: AdminOptions): Promise<PositionCeilings> {
    const { entries } = await target.keys().list(PREFIX, options)
    return new PositionCeilings(
      new Map(entries.map(({ key, value }) => [key.slice(PREFIX.length), parse(value)])),
    )
  }

  static async forget(target: Client, topics: readonly string[], signal: AbortSignal): Promise<void> {
    await mapConcurrently(topics, WRITES_AT_ONCE, (topic) => target.keys().delete(PREFIX + topic, { signal }))
  }

  /** The stored ceiling, or Infinity if there is none. */
  get(groupId: string, { topic, partition }: TopicPartition): number {
    const ceiling = this.#stored.get(topic)?.[hashOf(groupId)]?.[partition]
    return typeof ceiling === 'number' ? ceiling : Infinity
  }

  set(groupId: string, { topic, partition }: TopicPartition, ceiling: number): void {
    const [groups, hash] = [this.#next.get(topic) ?? {}, hashOf(groupId)]
    this.#next.set(topic, groups)
    const ceilings = (groups[hash] ??= [...(this.#stored.get(topic)?.[hash] ?? [])])
    ceilings[partition] = ceiling
  }

  /**
   * Stores the highest offset that the mirror has written for each group and partition. @param isComplete - Whether `set` was
   * called for every existing group, so that the entries of other groups can be dropped.
   */
  async save(target: Client, isComplete: boolean, options: AdminOptions): Promise<void> {
    const textOf = (groups: ByGroup = {}): string => JSON.stringify(groups, Object.keys(groups).sort())
    await mapConcurrently([...this.#next], WRITES_AT_ONCE, async ([topic, groups]) => {
      const stored = this.#stored.get(topic)
      const text = textOf(isComplete ? groups : { ...stored, ...groups })
      if (text === textOf(stored)) return
      try {
        await target.keys().put(PREFIX + topic, text, options)
      } catch {
        // If the value cannot be written, delete the key instead, so that a full key store or an oversized value does not stop
        // group offsets from being mirrored. With any other cause, the deletion fails too.
        await target.keys().delete(PREFIX + topic, options)
      }
    })
  }
}

/** Hashes a group ID, because users who may read the key may not be allowed to list groups. */
function hashOf(groupId: string): string {
  const bytes = new TextEncoder().encode(groupId)
  return [bytes, bytes.toReversed()].map((each) => (crc32c(each) >>> 0).toString(36)).join('-')
}

function parse(value: Uint8Array): ByGroup {
  try {
    const entries = Object.entries(JSON.parse(new TextDecoder().decode(value)) as ByGroup)
    return Object.fromEntries(entries.filter(([, ceilings]) => Array.isArray(ceilings)))
  } catch {
    // Treat a malformed value as empty. The next round replaces it.
    return {}
  }
}
