/**
 * Remembers, in the target's key store, the topics that a mirror has switched. A topic's mirror state ends with the topic, and
 * without this record a running instance would bring a deleted topic back from the retired source.
 */
import { MIRROR_KEY_PREFIX } from '../base/mirror-keys.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { mapConcurrently } from '../base/map-concurrently.ts'
import type { Link, Sides } from './side.ts'

const WRITES_AT_ONCE = 64

type Target = Omit<Sides, 'source'>

/** The source's topic IDs, by name. */
export async function readSwitchedTopics({ mirror, target, signal }: Target): Promise<Map<string, string>> {
  const { entries } = await target.client.keys().list(prefixOf(mirror), { signal })
  return new Map(
    entries.map(({ key, value }) => [key.slice(prefixOf(mirror).length), new TextDecoder().decode(value)]),
  )
}

/**
 * Records topics as switched. Call it before the switch makes them writable. If the switch then fails, the next
 * `updateSwitchedTopics` removes them.
 */
export async function addSwitchedTopics(
  { mirror, target, signal }: Target,
  links: readonly Link[],
): Promise<void> {
  await mapConcurrently(links, WRITES_AT_ONCE, ({ name, sourceTopicId }) =>
    target.client.keys().put(prefixOf(mirror) + name, sourceTopicId, { signal }),
  )
}

/** Forgets the topics that follow a source again. @param links - Must have been read while the caller holds the mirror's lock. */
export async function updateSwitchedTopics(
  { mirror, target, signal }: Target,
  known: ReadonlyMap<string, string>,
  links: Iterable<Link>,
): Promise<void> {
  const following = [...links].filter(({ name, state }) => state === MirrorState.FOLLOWING && known.has(name))
  await mapConcurrently(following, WRITES_AT_ONCE, ({ name }) =>
    target.client.keys().delete(prefixOf(mirror) + name, { signal }),
  )
}

function prefixOf(mirror: string): string {
  return `${MIRROR_KEY_PREFIX}switched/${mirror}/`
}
