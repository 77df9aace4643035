/**
 * Decides deletions. A version is soft-deleted first, which hides it and keeps its schema readable by ID.
 *
 * Invariant: every reference of a stored schema names a stored version, and that of a live version names a live one unless it was imported.
 */
import { RegistryError } from '../../../schemas/core/registry-error.ts'
import { quote } from '../../../schemas/core/schema-fault.ts'
import {
  checkWritable,
  getVersion,
  getVersions,
  liveVersions,
  type VersionSelector,
} from './registry-queries.ts'
import { keyOf, type RegistryState, type SubjectVersion } from './registry-state.ts'
import type { SchemaKey, SchemaRecord } from './schema-record.ts'
import type { Decision } from './schema-shard.ts'

export function deleteSubject(
  state: RegistryState,
  subject: string,
  isPermanent: boolean,
): Decision<number[]> {
  checkWritable(state, subject)
  const all = getVersions(state, subject, true)
  const live = liveVersions(state, subject)
  if (isPermanent && live.length > 0)
    throw new RegistryError(
      'SUBJECT_NOT_SOFT_DELETED',
      `Cannot delete subject ${quote(subject)} permanently: soft-delete it first`,
    )
  if (!isPermanent && live.length === 0)
    throw new RegistryError(
      'SUBJECT_SOFT_DELETED',
      `Cannot delete subject ${quote(subject)}: it is soft-deleted already; only a permanent deletion is left`,
    )
  const doomed = isPermanent ? all : live
  return {
    records: [...remove(state, doomed, isPermanent), ...removeSettings(state, subject)],
    result: doomed.map(({ version }) => version),
  }
}

export function deleteVersion(
  state: RegistryState,
  subject: string,
  selector: VersionSelector,
  isPermanent: boolean,
): Decision<number> {
  checkWritable(state, subject)
  const doomed = getVersion(state, subject, selector, isPermanent || selector !== 'latest')
  const attempt = `Cannot delete version ${doomed.version} of subject ${quote(subject)}`
  if (isPermanent && !doomed.isDeleted)
    throw new RegistryError('VERSION_NOT_SOFT_DELETED', `${attempt} permanently: soft-delete it first`)
  if (!isPermanent && doomed.isDeleted)
    throw new RegistryError(
      'VERSION_SOFT_DELETED',
      `${attempt}: it is soft-deleted already; only a permanent deletion is left`,
    )
  const wasLast = !isPermanent && liveVersions(state, subject).length === 1
  return {
    records: [...remove(state, [doomed], isPermanent), ...(wasLast ? removeSettings(state, subject) : [])],
    result: doomed.version,
  }
}

function remove(
  state: RegistryState,
  versions: readonly SubjectVersion[],
  isPermanent: boolean,
): SchemaRecord[] {
  const doomed = new Set(versions)
  const isUsed = (id: SchemaKey, countsDeleted: boolean): boolean => {
    for (const use of state.usesOf(id)) if (!doomed.has(use) && (countsDeleted || !use.isDeleted)) return true
    return false
  }
  for (const one of versions)
    for (const id of state.referrersOf(one))
      if (isUsed(id, isPermanent))
        throw new RegistryError(
          'STILL_REFERENCED',
          `Cannot delete version ${one.version} of subject ${quote(one.subject)}: schema ${id} references it; delete that schema's versions ${isPermanent ? 'permanently ' : ''}first`,
        )
  const records = versions.map(({ subject, version, id, owner }): SchemaRecord => ({
    kind: 'version',
    subject,
    version,
    value: isPermanent ? null : { id, isDeleted: true, owner },
  }))
  if (isPermanent)
    for (const id of new Set(versions.map(keyOf)))
      if (!isUsed(id, true)) records.push({ kind: 'schema', id, value: null })
  return records
}

function removeSettings(state: RegistryState, subject: string): SchemaRecord[] {
  return (['config', 'mode'] as const).flatMap((kind) =>
    (kind === 'config' ? state.configs : state.modes).has(subject) ? [{ kind, subject, value: null }] : [],
  )
}
