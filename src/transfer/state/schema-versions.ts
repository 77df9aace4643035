/**
 * Presents the versions of a registry as items to mirror. A version that the source has deleted, even permanently, is only
 * soft-deleted on the target, because mirrored records may still have its ID.
 */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { SchemaRegistryError } from '../../client/schemas/schema-registry-error.ts'
import type { SchemaRegistry } from '../../client/schemas/schema-registry.ts'
import type { SchemaExport } from '../../client/schemas/schema-types.ts'
import { versionIdOf, withReferences } from '../../schemas/core/used-schemas.ts'
import {
  applyEach,
  byId,
  conflict,
  isRefusal,
  refused,
  type Change,
  type Items,
  type Refusals,
} from './follow.ts'
import type { Round } from './round.ts'
import { itemsOf, type FollowedKind } from './state-kind.ts'
import { topicOfSubject } from './topic-scope.ts'

export interface RegistryPair {
  readonly round: Round
  /** The source's registry. */
  readonly registry: SchemaRegistry
  readonly contents: SchemaExport
  /** The subjects that could not be read on the source. */
  readonly unread: ReadonlySet<string>
  /** The target's contents. */
  readonly copy: SchemaExport
  /** The suffix for the names under which the mirror records what it has copied from this registry. It tells external registries apart. */
  readonly suffix: string
}

export type Version = SchemaExport['versions'][number] & {
  /** Set on a target's version if the source has a different schema with the same ID. */
  readonly isOther?: boolean
}

const REQUESTS_AT_ONCE = 4

export async function versionItems(kind: FollowedKind<Version>, pair: RegistryPair): Promise<Items<Version>> {
  const { round, registry, unread } = pair
  const { signal } = round
  const readable = ({ versions }: SchemaExport): Map<string, Version> =>
    byId(
      versions.filter(({ subject }) => !unread.has(subject)),
      versionIdOf,
    )
  const [source, target] = [readable(pair.contents), readable(pair.copy)]
  for (const id of await findOtherTexts(pair, source, target))
    target.set(id, { ...target.get(id)!, isOther: true })
  return {
    ...itemsOf(kind, round, [...source.values()], [...target.values()]),
    section: `schemas${pair.suffix}`,
    isOutsideSource: pair.suffix !== '',
    isPartial: unread.size > 0,
    isWatched: ({ subject }) =>
      round.hasMoved?.(topicOfSubject(subject) ?? topicBeforeRecord(subject)) ?? true,
    isCurrent: (from, to) => from.isDeleted === (to?.isDeleted ?? true),
    async screen(changes) {
      const refusals: Refusals = new Map()
      for (const change of changes)
        if (change.from !== null && change.to !== null && !(await mayOverwrite(pair, change.from, change.to)))
          refusals.set(change.id, {
            ...conflict(kind, change),
            remedy:
              "Delete it permanently on the target if no record needs it, and the mirror copies the source's",
          })
      return refusals
    },
    async confirmGone(ids) {
      // Request each version: that reports a denied version as an error, whereas a listing silently omits it.
      const gone = await mapConcurrently(ids, REQUESTS_AT_ONCE, (id) => {
        const { subject, version } = target.get(id)!
        return findOrNull(registry.getVersion(subject, version, { deleted: true, signal })).then(
          (found) => found === null,
          (error: unknown) => {
            if (isRefusal(error)) return false
            throw error
          },
        )
      })
      return ids.filter((_, index) => gone[index])
    },
    apply: (changes) => apply(kind, pair, changes),
  }
}

export function findOrNull<T>(call: Promise<T>): Promise<T | null> {
  return call.catch((error: unknown) => {
    // Accept only the registry's own not-found codes, because a plain 404 may come from a proxy.
    if (error instanceof SchemaRegistryError && error.status === 404 && error.errorCode !== 404) return null
    throw error
  })
}

export function describeVersion({ subject, version }: Version): string {
  return `version ${version} of subject ${JSON.stringify(subject)}`
}

function toImport({ contents }: RegistryPair, versions: readonly Version[]): SchemaExport {
  return {
    highestId: contents.highestId,
    settings: {},
    subjects: [],
    versions,
  }
}

/**
 * Finds the versions whose ID is equal on both sides but whose schema differs. Two registries may print one schema differently,
 * so a trial import on the target decides.
 */
async function findOtherTexts(
  pair: RegistryPair,
  source: ReadonlyMap<string, Version>,
  target: ReadonlyMap<string, Version>,
): Promise<string[]> {
  const textOf = ({ type, schema, references }: Version): string => JSON.stringify([type, schema, references])
  const doubtful = [...source.values()].filter((version) => {
    const copy = target.get(versionIdOf(version))
    return copy?.id === version.id && textOf(copy) !== textOf(version)
  })
  if (doubtful.length === 0) return []
  const { target: client, signal } = pair.round
  const reports = await client
    .schemas()
    .importSubjects(toImport(pair, doubtful), { validateOnly: true, signal })
  const same = new Set(
    reports.flatMap(({ subject, existing }) =>
      existing.map((version) => versionIdOf({ subject: subject!, version })),
    ),
  )
  return doubtful.map(versionIdOf).filter((id) => !same.has(id))
}

/**
 * Whether the source's version may replace the target's. The source reuses a version number after a permanent deletion, and the old
 * version must then be removed. A rebuilt registry also reuses version numbers, but is recognized by its lower IDs.
 */
async function mayOverwrite({ registry, round }: RegistryPair, from: Version, to: Version): Promise<boolean> {
  if (from.id === to.id) return from.isOther !== true && to.isDeleted
  if (to.id < from.id) return false
  const old = await findOrNull(registry.getSchema(from.id, { subject: from.subject, signal: round.signal }))
  return old === null || old.schema === from.schema
}

async function apply(
  kind: FollowedKind<Version>,
  pair: RegistryPair,
  changes: readonly Change<Version>[],
): Promise<Refusals> {
  const { signal } = pair.round
  const registry = pair.round.target.schemas()
  // Delete in descending ID order. A schema has a higher ID than the schemas that it references, and must be deleted before them.
  const deletions = changes.filter(({ from }) => from !== null).sort((a, b) => b.from!.id - a.from!.id)
  const remove = async ({ from, to }: Change<Version>): Promise<void> => {
    const { subject, version, id, isDeleted } = from!
    if (!isDeleted) await kind.mirror.remove(pair.round.target, from!, { signal })
    if (to !== null && to.id !== id) await registry.delete(subject, { version, permanent: true, signal })
  }
  const refusals = await applyEach(kind, deletions, remove, 1)
  const additions = changes.filter(
    ({ id, from, to }) => to !== null && to.id !== from?.id && !refusals.has(id),
  )
  if (additions.length === 0) return refusals
  // Include the referenced versions, so that the import skips any version whose references resolve to different schemas on the target.
  const subjects = new Set(additions.map(({ to }) => to!.subject))
  const versions = withReferences(pair.contents.versions, ({ subject }) => subjects.has(subject))
  const reports = await registry.importSubjects(toImport(pair, versions), {
    skipConflicts: true,
    signal,
  })
  const bySubject = new Map(reports.map((report) => [report.subject, report]))
  for (const { id, to } of additions) {
    const { imported, existing, errors, hasConflict } = bySubject.get(to!.subject)!
    if ([...imported, ...existing].includes(to!.version)) continue
    const error =
      errors.find(({ message }) => message.startsWith(`Cannot import version ${to!.version} `)) ?? errors[0]
    const finding = refused(describeVersion(to!), error?.message ?? 'the registry did not import it')
    const remedy = "Delete the target's own schema permanently if no record needs it"
    refusals.set(id, hasConflict ? { ...finding, code: 'state-conflict', remedy } : finding)
  }
  return refusals
}

/** The topic of a subject that TopicRecordNameStrategy has named, such as `orders-com.acme.Order`. A record's name has no dash. */
function topicBeforeRecord(subject: string): string | null {
  return /^(?::[^:]*:)?([\w.-]+)-[\w.]+$/.exec(subject)?.[1] ?? null
}
