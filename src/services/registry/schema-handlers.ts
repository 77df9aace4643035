/** The routes for subjects, versions and schemas, in the JSON shapes of Confluent's REST API. */
import { findSame, parseCandidate } from './state/candidate.ts'
import { compare, planComparison, register } from './state/registration.ts'
import {
  getSchema,
  getSource,
  getVersion,
  getVersions,
  liveVersions,
  schemaOf,
} from './state/registry-queries.ts'
import { keyOf, type RegistryState, type SubjectVersion } from './state/registry-state.ts'
import {
  schemaKey,
  splitKey,
  type SchemaKey,
  type SchemaRecord,
  type StoredSchema,
} from './state/schema-record.ts'
import { isObject, type JsonObject } from '../../schemas/core/exact-json.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import { quote } from '../../schemas/core/schema-fault.ts'
import { contextOf, inContext, withoutContext } from '../../schemas/core/subject-contexts.ts'
import { lengthOf, RawJson } from './registry-call.ts'
import type { RegistryInput } from './registry-input.ts'
import type { Handle, RouteContext } from './registry-route.ts'

/** `GET /schemas` returns this many unless it is given a limit. */
const SCHEMAS_PER_PAGE = 1000
/** The most metadata keys in one search. Each is searched for in the metadata of every version. */
const METADATA_KEYS_MAX = 16
const PAGE_CHARACTERS_MAX = 16 * 1024 * 1024

interface SchemaBody {
  readonly schema: string
}

export function schemaById(context: RouteContext): Promise<SchemaBody> {
  const { shard, input } = context
  return shard.query((state) =>
    formatted(
      context,
      state,
      getKey(context, state),
      input.flag('fetchMaxId') ? { maxId: state.highestId } : {},
    ),
  )
}

export function versionOfSubject(context: RouteContext): Promise<SchemaBody> {
  const { shard, input } = context
  return shard.query((state) => {
    const found = getVersion(state, input.subject, input.version, input.flag('deleted'))
    return formatted(context, state, keyOf(found), versionFields(found))
  })
}

/** The latest version whose metadata has these properties, for a serializer's `use.latest.with.metadata`. */
export const versionWithMetadata: Handle = (context) =>
  context.shard.query((state) => {
    const { input } = context
    const [keys, values] = [input.texts('key'), input.texts('value')]
    if (keys.length !== values.length || keys.length > METADATA_KEYS_MAX)
      throw new RegistryError(
        'BAD_REQUEST',
        `Cannot search the metadata: expected up to ${METADATA_KEYS_MAX} pairs of "key" and "value"`,
      )
    const found = getVersions(state, input.subject, input.flag('deleted')).findLast((one) =>
      hasProperties(schemaOf(state, one), keys, values),
    )
    if (found !== undefined) return formatted(context, state, keyOf(found), versionFields(found))
    throw new RegistryError(
      'SCHEMA_NOT_FOUND',
      `Cannot find a version of subject ${quote(input.subject)} with that metadata`,
    )
  })

export function asText(handle: (context: RouteContext) => Promise<SchemaBody>): Handle {
  return async (context) => (await handle(context)).schema
}

export const subjectsOfSchema: Handle = (context) =>
  context.shard.query((state) =>
    context.input.page([...new Set(usesOf(context, state).map(({ subject }) => subject))].sort()),
  )

export const versionsOfSchema: Handle = (context) =>
  context.shard.query((state) =>
    context.input.page(usesOf(context, state)).map(({ subject, version }) => ({ subject, version })),
  )

export const listSubjects: Handle = (context) =>
  context.shard.query((state) => context.input.page(subjectsOf(context, state)))

export const listContexts: Handle = ({ shard, access }) =>
  shard.query((state) => {
    const named = state.subjects().filter((subject) => contextOf(subject) !== '' && access.mayRead(subject))
    return ['.', ...new Set(named.map(contextOf))]
  })

export const listVersions: Handle = ({ shard, input }) =>
  shard.query((state) => {
    const versions = getVersions(state, input.subject, input.flag('deleted') || input.flag('deletedOnly'))
    return input.page(versions.filter(deletionFilter(input))).map(({ version }) => version)
  })

export const listIds: Handle = ({ shard, input }) =>
  shard.query((state) => liveVersions(state, input.subject).map(({ id }) => id))

export const listSchemas: Handle = (context) =>
  context.shard.query((state) => {
    const { input } = context
    const isListed = deletionFilter(input)
    function* versions(): Generator<SubjectVersion> {
      for (const subject of subjectsOf(context, state))
        yield* state
          .versionsOf(subject)
          .filter(isListed)
          .slice(input.flag('latestOnly') ? -1 : 0)
    }
    const page = input
      .page(versions(), SCHEMAS_PER_PAGE)
      .map((one) => ({ ...versionFields(one), ...schemaFields(schemaOf(state, one)) }))
    if (lengthOf(page) <= PAGE_CHARACTERS_MAX) return page
    throw new RegistryError(
      'TOO_LARGE',
      `Cannot list ${page.length} schemas: they have more than ${PAGE_CHARACTERS_MAX} characters; use offset and limit`,
    )
  })

export const referencedBy: Handle = ({ shard, input }) =>
  shard.query((state) => {
    const keys = [...state.referrersOf(getVersion(state, input.subject, input.version, true))]
    return input.page(
      keys
        .filter((key) => [...state.usesOf(key)].some(({ isDeleted }) => !isDeleted))
        .map((key) => splitKey(key).id)
        .sort((a, b) => a - b),
    )
  })

export const registerSchema: Handle = ({ shard, input, owner, run }) => {
  const [isImport, isTrial] = [input.flag('import'), input.flag('validateOnly')]
  const registration = {
    ...input.schema,
    assumed: isImport && isTrial ? input.assumed : undefined,
    id: input.number('id'),
    version: input.number('version'),
    isImport,
    isDeleted: input.body['deleted'] === true,
    messageIndexes: input.body['messageIndexes'] === 'text' ? ('text' as const) : undefined,
    owner,
  }
  const assumedBytes = isTrial ? (input.number('assumedBytes') ?? 0) : undefined
  return shard.change(owner, async (state) => {
    const { records, result } = await register(state, registration, run)
    const { id, version, unchecked } = result
    const growth = (kind: SchemaRecord['kind']): number =>
      records.reduce((sum, record) => sum + (record.kind === kind ? state.growthBy(record) : 0), 0)
    const details = isImport && { unchecked, schemaBytes: growth('schema'), versionBytes: growth('version') }
    return { records, assumedBytes, result: { id, version, ...details } }
  })
}

export const lookUp: Handle = (context) =>
  context.shard.query(async (state) => {
    const { input, run } = context
    const candidate = await parseCandidate(state, input.schema, run, 'lookup')
    const found = findSame(state, getVersions(state, input.subject, input.flag('deleted')), candidate).at(-1)
    if (found !== undefined) return formatted(context, state, keyOf(found), versionFields(found))
    throw new RegistryError(
      'SCHEMA_NOT_FOUND',
      `Cannot find the schema under subject ${quote(input.subject)}`,
    )
  })

export const checkCompatibility: Handle = ({ shard, input, run }) =>
  shard.query(async (state) => {
    const { subject } = input
    const candidate = await parseCandidate(state, input.schema, run, 'new')
    const live = liveVersions(state, subject)
    const only =
      !input.hasVersion || (input.version === 'latest' && live.length === 0)
        ? null
        : getVersion(state, subject, input.version, false)
    // A schema that the subject already has counts as compatible, because registering it again would succeed.
    const isKnown = only === null && findSame(state, live, candidate).length > 0
    const messages = isKnown ? [] : await compare(candidate, planComparison(state, subject, only), run)
    return { is_compatible: messages.length === 0, ...(input.flag('verbose') && { messages }) }
  })

function* subjectsOf({ input, access }: RouteContext, state: RegistryState): Generator<string> {
  // The subject prefix `:*:` selects every schema context.
  const given = input.text('subjectPrefix') || (input.context === '' ? ':*:' : '')
  const isAnywhere = given.startsWith(':*:')
  const prefix = isAnywhere ? given.slice(3) : inContext(given, input.context)
  const hasPrefix = (subject: string): boolean =>
    isAnywhere
      ? withoutContext(subject).startsWith(prefix)
      : subject.startsWith(prefix) && (prefix !== '' || contextOf(subject) === '')
  const [includesDeleted, isDeletedOnly] = [input.flag('deleted'), input.flag('deletedOnly')]
  for (const subject of state.subjects()) {
    if (!hasPrefix(subject)) continue
    const isLive = state.versionsOf(subject).some(({ isDeleted }) => !isDeleted)
    if ((isLive ? !isDeletedOnly : includesDeleted || isDeletedOnly) && access.mayRead(subject)) yield subject
  }
}

/**
 * Finds the schema for the route's ID, if the client may read it. Deserializers also send `subject`. If that subject names no
 * context, and does not have the ID in the default context, the first context in which it has the ID is used.
 */
function getKey({ input, access }: RouteContext, state: RegistryState): SchemaKey {
  const subject = inContext(input.text('subject'), input.context)
  let key = schemaKey(contextOf(subject), input.id)
  const isUnder = (name: string): boolean => state.versionsOf(name).some(({ id }) => id === input.id)
  if (subject !== '' && subject === input.text('subject') && contextOf(subject) === '' && !isUnder(subject)) {
    const other = state.contexts().find((context) => isUnder(inContext(subject, context)))
    if (other !== undefined) key = schemaKey(other, input.id)
  }
  getSchema(state, key)
  access.requireSchema(input.id, state.usesOf(key))
  return key
}

function usesOf(context: RouteContext, state: RegistryState): SubjectVersion[] {
  const { input, access } = context
  return [...state.usesOf(getKey(context, state))]
    .filter(deletionFilter(input))
    .filter(({ subject }) => access.mayRead(subject))
    .sort((a, b) => (a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1))
}

function hasProperties(
  { metadata }: StoredSchema,
  keys: readonly string[],
  values: readonly string[],
): boolean {
  if (metadata === undefined) return false
  // Filter by substring first, because parsing every version's metadata would block the event loop.
  const pairs = keys.map((key, index) => `${JSON.stringify(key)}:${JSON.stringify(values[index])}`)
  if (!pairs.every((pair) => metadata.includes(pair))) return false
  const { properties } = JSON.parse(metadata) as JsonObject
  return isObject(properties) && keys.every((key, index) => properties[key] === values[index])
}

function deletionFilter(input: RegistryInput): (version: SubjectVersion) => boolean {
  const [includesDeleted, isDeletedOnly] = [input.flag('deleted'), input.flag('deletedOnly')]
  return ({ isDeleted }) => (isDeleted ? includesDeleted || isDeletedOnly : !isDeletedOnly)
}

async function formatted(
  { input, run }: RouteContext,
  state: RegistryState,
  key: SchemaKey,
  fields: object,
): Promise<SchemaBody> {
  const schema = getSchema(state, key)
  const body = { ...fields, ...schemaFields(schema) }
  if (schema.type !== 'PROTOBUF' || input.text('format') !== 'serialized') return body
  // An imported descriptor that could not be parsed is stored as it came.
  if (schema.unchecked !== undefined && /^[\w+/]+=*$/.test(schema.text)) return body
  return {
    ...body,
    schema: await run({ kind: 'serialize', source: getSource(state, schema, splitKey(key).context) }),
  }
}

function versionFields({ subject, version, id, isDeleted }: SubjectVersion): object {
  return { subject, version, id, ...(isDeleted && { deleted: true }) }
}

function schemaFields(schema: StoredSchema): SchemaBody {
  const { type, text, references, metadata, ruleSet, unchecked, messageIndexes } = schema
  const fields = {
    schemaType: type,
    ...(references.length > 0 && { references }),
    ...(metadata !== undefined && { metadata: new RawJson(metadata) }),
    ...(ruleSet !== undefined && { ruleSet: new RawJson(ruleSet) }),
    ...(unchecked !== undefined && { unchecked }),
    ...(messageIndexes !== undefined && { messageIndexes }),
    schema: text,
  }
  return fields
}
