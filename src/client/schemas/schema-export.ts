/** Reads the contents of a registry, for migrations and backups. */
import { isObject } from '../../schemas/core/exact-json.ts'
import {
  COMPATIBILITY_LEVELS,
  COMPATIBILITY_POLICIES,
  REGISTRY_MODES,
} from '../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../schemas/core/subject-contexts.ts'
import { ClientError } from '../client-error.ts'
import type { RegistryRequests } from './registry-requests.ts'
import {
  hasId,
  HIGHEST_ID,
  isInteger,
  isString,
  isVersionBody,
  listOf,
  orNull,
  subjectPath,
  toSettings,
  toVersion,
  versionPath,
} from './rest-shapes.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'
import type { SchemaCallOptions, SchemaExport, SchemaExportOptions, SchemaSettings } from './schema-types.ts'

type Subject = SchemaExport['subjects'][number]

const KNOWN_VALUES: Readonly<Record<keyof SchemaSettings, readonly unknown[]>> = {
  compatibility: COMPATIBILITY_LEVELS,
  compatibilityPolicy: COMPATIBILITY_POLICIES,
  normalize: [true, false],
  mode: REGISTRY_MODES,
}
const UNSUPPORTED_CONFIGS = /^(alias|compatibilityGroup|(default|override)(Metadata|RuleSet))$/
/**
 * Some registries truncate a list without notice. A list shorter than this is taken as complete, which saves a request
 * for each subject.
 */
const PAGE_ITEMS_MIN = 100

export async function exportSchemas(
  given: RegistryRequests,
  { prefix: ownPrefix = '', onError, ...options }: SchemaExportOptions,
): Promise<SchemaExport> {
  // Send requests to the registry's root URL. Under a context's URL, subject names and global settings would refer to that context.
  const { context: ownContext, requests } = given.splitContext()
  const prefix = ownContext === '' ? ownPrefix : inContext(ownPrefix, ownContext)
  const list = async <T>(target: string, isItem: (value: unknown) => value is T): Promise<Set<T>> => {
    const read = (page: string): Promise<T[]> => requests.send('GET', page, null, options, listOf(isItem))
    const items = new Set(await read(target))
    for (let offset = 0; items.size >= offset + PAGE_ITEMS_MIN;) {
      offset = items.size
      const page = await ifSupported(read(`${target}${target.includes('?') ? '&' : '?'}offset=${offset}`))
      for (const item of page ?? []) items.add(item)
    }
    return items
  }
  /** Reads part of a subject. Returns null if it was deleted meanwhile, or if `onError` handles the failure. */
  const read = <T>(subject: string, call: () => Promise<T>): Promise<T | null> =>
    orNull(Promise.resolve().then(call)).catch((error: unknown) => {
      const isOfSubject =
        error instanceof SchemaRegistryError ||
        (error instanceof ClientError &&
          ['CLIENT_PROTOCOL_VIOLATED', 'CLIENT_BAD_ARGUMENT'].includes(error.code))
      if (onError === undefined || !isOfSubject) throw error
      onError(subject, error)
      return null
    })
  const listed = await list('/subjects?deleted=true', isString)
  const inContexts = await ifSupported(list('/subjects?deleted=true&subjectPrefix=%3A*%3A', isString))
  const highest = await ifSupported(requests.send('GET', HIGHEST_ID, null, options, hasId))
  const names = new Set(
    [...listed, ...(inContexts ?? [])]
      .map((name) => inContext(name, ''))
      .filter((name) => name.startsWith(prefix)),
  )
  const subjects: Subject[] = []
  const versions: SchemaExport['versions'][number][] = []
  // Referenced subjects are added to `names` during the loop, so they are exported too.
  for (const subject of names) {
    const numbers = await read(subject, async () => ({
      all: await list(`/subjects/${subjectPath(subject)}/versions?deleted=true`, isInteger),
      live: await orNull(list(`/subjects/${subjectPath(subject)}/versions`, isInteger)),
    }))
    for (const number of numbers?.all ?? []) {
      const body = await read(subject, () =>
        requests.send('GET', `${versionPath(subject, number)}?deleted=true`, null, options, isVersionBody),
      )
      if (body === null) continue
      // Confluent's registry numbers nested Protobuf messages by the schema's text, not by its descriptor.
      const isByText = highest === null && body.schemaType === 'PROTOBUF'
      const version = toVersion({ ...body, subject, ...(isByText && { messageIndexes: 'text' }) })
      versions.push({ ...version, isDeleted: numbers!.live?.has(number) !== true })
      for (const reference of version.references) names.add(inContext(reference.subject, contextOf(subject)))
    }
    const settings = await read(subject, () => readSettings(requests, subject, options))
    subjects.push({ subject, settings: {}, ...settings })
  }
  for (const context of new Set([...names].map(contextOf))) {
    const subject = inContext('', context)
    const own = context === '' ? null : await read(subject, () => readSettings(requests, subject, options))
    if (own !== null && (Object.keys(own.settings).length > 0 || own.omittedSettings !== undefined))
      subjects.push({ subject, ...own })
  }
  return {
    highestId: versions.reduce((max, { id }) => Math.max(max, id), highest?.id ?? 0),
    ...(prefix === '' ? await readSettings(requests, null, options) : { settings: {} }),
    subjects,
    versions,
  }
}

/**
 * Returns null if the call is unsupported. Other registries lack some routes and parameters, and reject them in various
 * ways.
 */
function ifSupported<T>(call: Promise<T>): Promise<T | null> {
  return call.catch((error: unknown) => {
    if (error instanceof SchemaRegistryError && !error.retriable) return null
    throw error
  })
}

async function readSettings(
  requests: RegistryRequests,
  subject: string | null,
  options: SchemaCallOptions,
): Promise<Omit<Subject, 'subject'>> {
  const scope = subject === null ? '' : `/${subjectPath(subject)}`
  const config = await orNull(requests.send('GET', `/config${scope}`, null, options, isObject))
  const mode = await orNull(requests.send('GET', `/mode${scope}`, null, options, isObject))
  const all = Object.entries(toSettings(config, mode)) as [keyof SchemaSettings, unknown][]
  const known = all.filter(([key, value]) => KNOWN_VALUES[key].includes(value))
  const omittedSettings = [
    ...all.filter((entry) => !known.includes(entry)).map(([key]) => key),
    ...Object.keys(config ?? {}).filter((key) => UNSUPPORTED_CONFIGS.test(key) && config![key] !== null),
  ]
  return { settings: Object.fromEntries(known), ...(omittedSettings.length > 0 && { omittedSettings }) }
}
