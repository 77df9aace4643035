/**
 * Remembers, in the target's key store, the `--topic` and `--exclude` of the mirror's last active instance. A switch and `verify` read
 * them, so that what stays at a shared source on purpose raises no error.
 */
import { MIRROR_KEY_PREFIX } from '../base/mirror-keys.ts'
import { VALUE_BYTES_MAX } from '../protocol/key-limits.ts'
import type { Sides } from './side.ts'
import type { TopicFilter } from './topic-filter.ts'

const EXCLUDED_MARK = '!'

/** @returns All topics if no selection is stored. */
export async function readSelection({ mirror, target, signal }: Sides): Promise<TopicFilter> {
  const entry = await target.client.keys().get(keyOf(mirror), { signal })
  const lines = new TextDecoder().decode(entry?.value).split('\n').filter(Boolean)
  return {
    topics: lines.filter((line) => !line.startsWith(EXCLUDED_MARK)),
    excluded: lines.filter((line) => line.startsWith(EXCLUDED_MARK)).map((line) => line.slice(1)),
  }
}

/** Stores a selection that is too long for a key as all topics, which suppresses no error. */
export async function storeSelection(sides: Sides, filter: TopicFilter): Promise<void> {
  const { mirror, target, signal } = sides
  const whole = textOf(filter)
  const text = new TextEncoder().encode(whole).length > VALUE_BYTES_MAX ? '' : whole
  if (text !== textOf(await readSelection(sides)))
    await target.client.keys().put(keyOf(mirror), text, { signal })
}

function textOf({ topics, excluded }: TopicFilter): string {
  return [...topics, ...excluded.map((pattern) => EXCLUDED_MARK + pattern)].join('\n')
}

function keyOf(mirror: string): string {
  return `${MIRROR_KEY_PREFIX}selection/${mirror}`
}
