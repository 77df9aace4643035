/**
 * Copies the contents of a registry, for migrations and backups.
 *
 * Invariant: an import reserves its IDs before it writes a schema, so a registration meanwhile cannot take one of them.
 */
import { isObject } from '../../schemas/core/exact-json.ts'
import { ClientError } from '../client-error.ts'
import type { RegistryRequests } from './registry-requests.ts'
import {
  hasId,
  isVersionBody,
  orNull,
  query,
  subjectPath,
  toBody,
  toVersion,
  versionPath,
} from './rest-shapes.ts'
import type { SchemaRegistry } from './schema-registry.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'
import type { SchemaCallOptions, SchemaExport, SchemaSettings } from './schema-types.ts'

type Version = SchemaExport['versions'][number]

const HIGHEST_ID = '/millrace/highest-id'

export async function exportSchemas(
  registry: SchemaRegistry,
  requests: RegistryRequests,
  { prefix = '', ...options }: SchemaCallOptions & { readonly prefix?: string | undefined },
): Promise<SchemaExport> {
  const withDeleted = { ...options, deleted: true }
  const names = new Set((await registry.listSubjects(withDeleted)).filter((name) => name.startsWith(prefix)))
  const subjects: SchemaExport['subjects'][number][] = []
  const versions: Version[] = []
  // The loop also reaches the referenced subjects that it adds. What is deleted meanwhile is left out.
  for (const subject of names) {
    const all = (await orNull(registry.listVersions(subject, withDeleted))) ?? []
    const live = new Set(await orNull(registry.listVersions(subject, options)))
    for (const number of all) {
      const body = await orNull(
        requests.send(
          'GET',
          versionPath(subject, number) + query({ deleted: true }),
          null,
          options,
          isVersionBody,
        ),
      )
      if (body === null) continue
      if (isObject(body.ruleSet) && Object.values(body.ruleSet).flat().some(isObject))
        throw new ClientError(
          'CLIENT_BAD_FORMAT',
          `Cannot export version ${number} of subject ${JSON.stringify(subject)}: it has data rules, which are not supported`,
        )
      const version = toVersion(body)
      versions.push({ ...version, isDeleted: !live.has(number) })
      for (const reference of version.references) names.add(reference.subject)
    }
    subjects.push({ subject, settings: await registry.getSettings(subject, options) })
  }
  // Other registries lack this route, and refuse it in various ways.
  const highest = await requests.send('GET', HIGHEST_ID, null, options, hasId).catch((error: unknown) => {
    if (error instanceof SchemaRegistryError && !error.retriable) return { id: 0 }
    throw error
  })
  const highestId = versions.reduce((max, { id }) => Math.max(max, id), highest.id)
  return {
    highestId,
    settings: prefix === '' ? await registry.getSettings(null, options) : {},
    subjects,
    versions,
  }
}

export async function importSchemas(
  registry: SchemaRegistry,
  requests: RegistryRequests,
  contents: SchemaExport,
  { validateOnly = false, ...options }: SchemaCallOptions & { readonly validateOnly?: boolean | undefined },
): Promise<number> {
  const versions = inReferenceOrder(contents.versions)
  const put = async (
    { subject, version, id, isDeleted, ...schema }: Version,
    isTrial: boolean,
  ): Promise<void> => {
    const target = `/subjects/${subjectPath(subject)}/versions${query({ import: true, validateOnly: isTrial })}`
    try {
      await requests.send(
        'POST',
        target,
        { ...toBody(schema), id, version, deleted: isDeleted },
        options,
        hasId,
      )
    } catch (error) {
      if (!(error instanceof SchemaRegistryError)) throw error
      const cause = error.message.replace(
        /^Cannot (register a schema under subject ".*?"|use the schema): /,
        '',
      )
      throw new SchemaRegistryError(
        `Cannot import version ${version} of subject ${JSON.stringify(subject)} with ID ${id}: ${cause}`,
        error.status,
        error.errorCode,
      )
    }
  }

  const { id: highestId } = await requests.send('GET', HIGHEST_ID, null, options, hasId)
  const existing = new Set<string>()
  const subjects = new Set(await registry.listSubjects({ ...options, deleted: true }))
  for (const subject of new Set(versions.map((one) => one.subject)))
    if (subjects.has(subject))
      for (const version of await registry.listVersions(subject, { ...options, deleted: true }))
        existing.add(keyOf({ subject, version }))
  for (const one of versions) {
    // One with missing references cannot be tried, and conflicts only if its ID or version is taken.
    const isTestable = one.references.every((reference) => existing.has(keyOf(reference)))
    if (
      isTestable ||
      existing.has(keyOf(one)) ||
      (one.id <= highestId && (await orNull(registry.getSchema(one.id, options))) !== null)
    )
      await put(one, true)
  }
  const missing = versions.filter((one) => !existing.has(keyOf(one)))
  if (validateOnly) return missing.length

  const reserved = versions.reduce((max, { id }) => Math.max(max, id), contents.highestId)
  if (reserved > highestId) await requests.send('PUT', HIGHEST_ID, { id: reserved }, options, hasId)
  for (const one of missing) await put(one, false)
  for (const { subject, settings } of [
    ...contents.subjects,
    { subject: null, settings: contents.settings },
  ]) {
    const current = await registry.getSettings(subject, options)
    // IMPORT is a state of a migration, not a setting to carry over.
    const changes = Object.entries(settings).filter(
      ([key, value]) => value !== current[key as keyof SchemaSettings] && value !== 'IMPORT',
    )
    await registry.setSettings(subject, Object.fromEntries(changes), options)
  }
  return missing.length
}

/** Each after those that it references. */
function inReferenceOrder(versions: readonly Version[]): Version[] {
  const unvisited = new Map(versions.map((one) => [keyOf(one), one]))
  const byId = new Map<number, Version>()
  const ordered: Version[] = []
  const visit = (key: string): void => {
    const one = unvisited.get(key)
    if (one === undefined) return
    unvisited.delete(key)
    for (const reference of one.references) visit(keyOf(reference))
    if ((byId.get(one.id) ?? one).schema !== one.schema)
      throw new ClientError(
        'CLIENT_BAD_FORMAT',
        `Cannot import ID ${one.id}: it stands for two schemas, as with schema contexts, which are not supported`,
      )
    byId.set(one.id, one)
    ordered.push(one)
  }
  for (const one of versions.toSorted((a, b) => a.id - b.id)) visit(keyOf(one))
  return ordered
}

function keyOf({ subject, version }: { readonly subject: string; readonly version: number }): string {
  return `${version} ${subject}`
}
