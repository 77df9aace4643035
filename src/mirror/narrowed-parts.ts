/**
 * Remembers, in the target's key store, the parts that a mirror of selected topics narrows to what belongs to those topics. A switch
 * and `verify` read it, because their own `--topic` says nothing about the mirror's.
 *
 * Invariant: a part that the mirror has once copied whole is never narrowed, because its copies would go stale.
 */
import { MIRROR_KEY_PREFIX } from '../base/mirror-keys.ts'
import { STATE_NAMES } from '../transfer/state/copiers.ts'
import { listCopiedSections } from '../transfer/state/mirror-ledger.ts'
import { schemaKind } from '../transfer/state/schemas.ts'
import { atSource } from './findings.ts'
import type { Sides } from './side.ts'

/** A record may use a schema of any subject, and a mirror does not read the records that it copies. So it needs all schemas. */
const NARROWABLE = STATE_NAMES.filter((name) => name !== schemaKind.name)

/** @returns Null if the mirror has never had a selection of topics. */
export async function readNarrowedParts({ mirror, target, signal }: Sides): Promise<string[] | null> {
  const entry = await target.client.keys().get(keyOf(mirror), { signal })
  if (entry === null) return null
  const names = new TextDecoder().decode(entry.value).split(',')
  return NARROWABLE.filter((name) => names.includes(name))
}

/** Narrows the parts that a mirror has not copied yet, unless it has decided that before. Call it before any part is copied. */
export async function narrowParts(sides: Sides): Promise<void> {
  if ((await readNarrowedParts(sides)) !== null) return
  const copied = await listCopied(sides)
  await write(
    sides,
    NARROWABLE.filter((name) => !copied.has(name)),
  )
}

/** Has the mirror copy these parts whole from now on. */
export async function widenParts(sides: Sides, names: readonly string[]): Promise<void> {
  const narrowed = names.length === 0 ? [] : ((await readNarrowedParts(sides)) ?? [])
  if (narrowed.some((name) => names.includes(name)))
    await write(
      sides,
      narrowed.filter((name) => !names.includes(name)),
    )
}

/** Whether the mirror copies the items of a part that belong to its topics, and no others. */
export async function copiesNarrowed(sides: Sides, name: string): Promise<boolean> {
  return (await readNarrowedParts(sides))?.includes(name) === true && (await listCopied(sides)).has(name)
}

async function listCopied({ mirror, source, target, signal }: Sides): Promise<Set<string>> {
  const { clusterId } = await atSource(source.admin.describeCluster({ signal }))
  return listCopiedSections(target.client, clusterId, mirror, signal)
}

async function write({ mirror, target, signal }: Sides, names: readonly string[]): Promise<void> {
  await target.client.keys().put(keyOf(mirror), names.join(), { signal })
}

function keyOf(mirror: string): string {
  return `${MIRROR_KEY_PREFIX}narrowed/${mirror}`
}
