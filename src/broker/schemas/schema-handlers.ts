/** The routes for subjects, versions and schemas, in the JSON shapes of Confluent's REST API. */
import {
  compare,
  findSame,
  parseCandidate,
  planComparison,
  register,
} from '../../coordinator/schemas/registration.ts'
import {
  getSchema,
  getSource,
  getVersion,
  getVersions,
  liveVersions,
} from '../../coordinator/schemas/registry-queries.ts'
import type { RegistryState, SubjectVersion } from '../../coordinator/schemas/registry-state.ts'
import type { StoredSchema } from '../../coordinator/schemas/schema-record.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import { quote } from '../../schemas/core/schema-fault.ts'
import type { RegistryInput } from './registry-input.ts'
import type { Handle, RouteContext } from './registry-route.ts'

/** `GET /schemas` returns this many unless it is given a limit. */
const SCHEMAS_PER_PAGE = 1000
const PAGE_CHARACTERS_MAX = 16 * 1024 * 1024

interface SchemaBody {
  readonly schema: string
}

export function schemaById(context: RouteContext): Promise<SchemaBody> {
  const { shard, input, access } = context
  return shard.query((state) => {
    const schema = getSchema(state, input.id)
    access.requireSchema(input.id, state.usesOf(input.id))
    return formatted(context, state, schema, input.flag('fetchMaxId') ? { maxId: state.highestId } : {})
  })
}

export function versionOfSubject(context: RouteContext): Promise<SchemaBody> {
  const { shard, input } = context
  return shard.query((state) => {
    const found = getVersion(state, input.subject, input.version, input.flag('deleted'))
    return formatted(context, state, getSchema(state, found.id), versionFields(found))
  })
}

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
      .map((one) => ({ ...versionFields(one), ...schemaFields(getSchema(state, one.id)) }))
    if (page.reduce((size, { schema }) => size + schema.length, 0) <= PAGE_CHARACTERS_MAX) return page
    throw new RegistryError(
      'TOO_LARGE',
      `Cannot list ${page.length} schemas: they have more than ${PAGE_CHARACTERS_MAX} characters; use offset and limit`,
    )
  })

export const referencedBy: Handle = ({ shard, input }) =>
  shard.query((state) => {
    const ids = [...state.referrersOf(getVersion(state, input.subject, input.version, true))]
    return input.page(
      ids.filter((id) => [...state.usesOf(id)].some(({ isDeleted }) => !isDeleted)).sort((a, b) => a - b),
    )
  })

export const registerSchema: Handle = ({ shard, input, owner, run }) => {
  const registration = {
    ...input.schema,
    id: input.number('id'),
    version: input.number('version'),
    isImport: input.flag('import'),
    isDeleted: input.body['deleted'] === true,
    owner,
  }
  return shard.change(owner, async (state) => {
    const { records, result } = await register(state, registration, run)
    return {
      records: input.flag('validateOnly') ? [] : records,
      result: { id: result.id, version: result.version },
    }
  })
}

export const lookUp: Handle = (context) =>
  context.shard.query(async (state) => {
    const { input, run } = context
    const candidate = await parseCandidate(state, input.schema, run, false)
    const found = findSame(state, getVersions(state, input.subject, input.flag('deleted')), candidate).at(-1)
    if (found !== undefined)
      return formatted(context, state, getSchema(state, found.id), versionFields(found))
    throw new RegistryError(
      'SCHEMA_NOT_FOUND',
      `Cannot find the schema under subject ${quote(input.subject)}`,
    )
  })

export const checkCompatibility: Handle = ({ shard, input, run }) =>
  shard.query(async (state) => {
    const { subject } = input
    const candidate = await parseCandidate(state, input.schema, run, true)
    const live = liveVersions(state, subject)
    const only =
      !input.hasVersion || (input.version === 'latest' && live.length === 0)
        ? null
        : getVersion(state, subject, input.version, false)
    // Registering it again would succeed.
    const isKnown = only === null && findSame(state, live, candidate).length > 0
    const messages = isKnown ? [] : await compare(candidate, planComparison(state, subject, only), run)
    return { is_compatible: messages.length === 0, ...(input.flag('verbose') && { messages }) }
  })

function* subjectsOf({ input, access }: RouteContext, state: RegistryState): Generator<string> {
  // `:*:` stands for every context.
  const prefix = input.text('subjectPrefix').replace(/^:[*.]:/, '')
  const [includesDeleted, isDeletedOnly] = [input.flag('deleted'), input.flag('deletedOnly')]
  for (const subject of state.subjects()) {
    if (!subject.startsWith(prefix)) continue
    const isLive = state.versionsOf(subject).some(({ isDeleted }) => !isDeleted)
    if ((isLive ? !isDeletedOnly : includesDeleted || isDeletedOnly) && access.mayRead(subject)) yield subject
  }
}

function usesOf({ input, access }: RouteContext, state: RegistryState): SubjectVersion[] {
  getSchema(state, input.id)
  access.requireSchema(input.id, state.usesOf(input.id))
  return [...state.usesOf(input.id)]
    .filter(deletionFilter(input))
    .filter(({ subject }) => access.mayRead(subject))
    .sort((a, b) => (a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1))
}

function deletionFilter(input: RegistryInput): (version: SubjectVersion) => boolean {
  const [includesDeleted, isDeletedOnly] = [input.flag('deleted'), input.flag('deletedOnly')]
  return ({ isDeleted }) => (isDeleted ? includesDeleted || isDeletedOnly : !isDeletedOnly)
}

async function formatted(
  { input, run }: RouteContext,
  state: RegistryState,
  schema: StoredSchema,
  fields: object,
): Promise<SchemaBody> {
  const body = { ...fields, ...schemaFields(schema) }
  if (schema.type !== 'PROTOBUF' || input.text('format') !== 'serialized') return body
  return { ...body, schema: await run({ kind: 'serialize', source: getSource(state, schema) }) }
}

function versionFields({ subject, version, id, isDeleted }: SubjectVersion): object {
  return { subject, version, id, ...(isDeleted && { deleted: true }) }
}

function schemaFields({ type, text, references }: StoredSchema): SchemaBody {
  const fields = { schemaType: type, ...(references.length > 0 && { references }), schema: text }
  return fields
}
