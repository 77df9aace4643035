/** Parses the schema of a request with its references, and finds the stored ones that equal it. */
import { utf8Size } from '../../../bytes/utf8.ts'
import { SCHEMA_BYTES_MAX } from '../../../schemas/core/limits.ts'
import { REGISTRY_ERRORS, RegistryError } from '../../../schemas/core/registry-error.ts'
import { quote } from '../../../schemas/core/schema-fault.ts'
import type { SchemaReference, SchemaSource, SchemaType } from '../../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../../schemas/core/subject-contexts.ts'
import type { JobResults, ParseJob, SchemaJob } from '../../../schemas/schema-job.ts'
import {
  effectiveConfig,
  findTarget,
  getSource,
  liveVersions,
  schemaOf,
  sourceOf,
  type AssumedVersion,
} from './registry-queries.ts'
import type { RegistryState, SubjectVersion } from './registry-state.ts'
import type { StoredSchema } from './schema-record.ts'

/** Runs a job that parses or compares schemas. @throws {RegistryError} `INVALID_SCHEMA`. */
export type RunJob = <Job extends SchemaJob>(job: Job) => Promise<JobResults[Job['kind']]>

export interface SchemaInput {
  readonly subject: string
  readonly type: SchemaType
  /** The schema's text. Null for a request with only metadata or rules, which reuses the latest version's format, text and references. */
  readonly text: string | null
  /** The schemas that this one references. Version -1 means the latest. */
  readonly references: readonly SchemaReference[]
  /** Whether to normalize the schema; undefined uses the subject's config. */
  readonly normalizes: boolean | undefined
  /** The metadata as canonical JSON. Null if it was given as empty. Undefined if it was omitted, which matches any metadata. */
  readonly metadata?: string | null | undefined
  readonly ruleSet?: string | null | undefined
  /** The versions that a dry run of an import treats as already written. */
  readonly assumed?: readonly AssumedVersion[] | undefined
}

export interface Candidate extends Pick<SchemaInput, 'metadata' | 'ruleSet'> {
  readonly parsed: JobResults['parse']
  readonly references: readonly SchemaReference[]
  readonly source: SchemaSource
  readonly normalizes: boolean
  /** Why the schema cannot be parsed, if it cannot. It is then identified by its text. */
  readonly unchecked: string | undefined
}

const INVALID = 'Cannot use the schema: '

/**
 * @param purpose - Selects the checks. A `new` schema gets stricter checks than stored and imported schemas, unless the subject
 * already has it. A schema that cannot be parsed is accepted for an `import`, and otherwise only if the subject already has it.
 */
export async function parseCandidate(
  state: RegistryState,
  input: SchemaInput,
  run: RunJob,
  purpose: 'new' | 'lookup' | 'import',
): Promise<Candidate> {
  const { subject, metadata, ruleSet, assumed } = input
  const {
    type,
    text,
    references: given,
  } = input.text === null ? getLatest(state, subject) : { ...input, text: input.text }
  const isNew = purpose === 'new'
  const normalizes = input.normalizes ?? effectiveConfig(state, subject).normalize === true
  checkSize(text)
  const targets = given.map((reference) => resolveReference(state, { ...input, type }, reference, isNew))
  const sorted = targets.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const references = (normalizes ? sorted : targets).map(({ name, subject, version }) => ({
    name,
    subject,
    version,
  }))
  const source = getSource(state, { type, text, references }, contextOf(subject), assumed)
  // Identify references by schema ID too, because a permanent deletion lets a version number be reused.
  const identity = JSON.stringify(
    sorted.map((one) => [one.name, inContext(one.subject, contextOf(subject)), one.version, one.id]),
  )
  const job: ParseJob = { kind: 'parse', source, references: identity, normalizes, isNew }
  const candidate = { ...(await parseOrDigest(job, run)), references, source, normalizes, metadata, ruleSet }
  checkSize(candidate.parsed.text)
  const { unchecked, parsed } = candidate
  if (purpose === 'import' || (unchecked ?? parsed.objection) === null) return candidate
  const live = liveVersions(state, subject)
  const known = isNew ? live : state.versionsOf(subject)
  if (findSame(state, known, { ...candidate, metadata: undefined, ruleSet: undefined }).length > 0)
    return candidate
  if (unchecked !== undefined) throw invalidSchema(unchecked)
  const latest = live.at(-1)
  const previous = latest && schemaOf(state, latest)
  const { objection } =
    latest !== undefined && previous?.type === type && previous.unchecked === undefined
      ? await run({ ...job, previous: sourceOf(state, latest) })
      : parsed
  if (objection !== null) throw invalidSchema(objection)
  return candidate
}

export function findSame(
  state: RegistryState,
  versions: readonly SubjectVersion[],
  candidate: Candidate,
): SubjectVersion[] {
  const key = candidate.normalizes ? 'normalHash' : 'hash'
  const same = versions.filter((one) => isSame(schemaOf(state, one), candidate, key))
  const exact = same.filter((one) => schemaOf(state, one)[key] === candidate.parsed[key])
  return exact.length > 0 ? exact : same
}

export function isSame(
  stored: StoredSchema,
  candidate: Candidate,
  key: 'hash' | 'normalHash' = 'hash',
): boolean {
  const { parsed } = candidate
  return (
    (stored[key] === parsed[key] || (stored.isExact !== true && stored[key] === parsed.former[key])) &&
    (['metadata', 'ruleSet'] as const).every(
      (field) => candidate[field] === undefined || isSameExtra(candidate[field], stored[field] ?? null),
    )
  )
}

/**
 * Whether two metadata or rule set values are equal, ignoring empty lists and objects. Clients differ in whether they send those,
 * such as `"migrationRules":[]`.
 */
function isSameExtra(a: string | null, b: string | null): boolean {
  const withoutEmpty = (text: string): string =>
    /\{\}|\[\]/.test(text)
      ? JSON.stringify(JSON.parse(text, (_key, item: unknown) => (hasNoMembers(item) ? undefined : item)))
      : text
  return a === b || (a !== null && b !== null && withoutEmpty(a) === withoutEmpty(b))
}

function hasNoMembers(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0
}

export function invalidSchema(cause: string): RegistryError {
  return new RegistryError('INVALID_SCHEMA', INVALID + cause)
}

function getLatest(state: RegistryState, subject: string): StoredSchema {
  const latest = liveVersions(state, subject).at(-1)
  if (latest !== undefined) return schemaOf(state, latest)
  throw invalidSchema(`"schema" is missing, and subject ${quote(subject)} has no version to take it from`)
}

async function parseOrDigest(job: ParseJob, run: RunJob): Promise<Pick<Candidate, 'parsed' | 'unchecked'>> {
  try {
    return { parsed: await run(job), unchecked: undefined }
  } catch (error) {
    if (!(error instanceof RegistryError) || error.errorCode !== REGISTRY_ERRORS.INVALID_SCHEMA) throw error
    const digest = await run({
      kind: 'digest',
      source: { ...job.source, imports: [] },
      references: job.references,
    })
    const parsed = { ...digest, former: digest, objection: null }
    return { parsed, unchecked: error.message.slice(INVALID.length) }
  }
}

function resolveReference(
  state: RegistryState,
  input: SchemaInput,
  { name, subject, version }: SchemaReference,
  mustBeLive: boolean,
): SchemaReference & { readonly id: number } {
  const found = findTarget(state, inContext(subject, contextOf(input.subject)), version, input.assumed)
  const place = `reference ${quote(name)} names version ${version} of subject ${quote(subject)}`
  if (found === undefined || (found.isDeleted && mustBeLive))
    throw invalidSchema(`${place}, which ${found === undefined ? 'does not exist' : 'is deleted'}`)
  if (found.type !== input.type) throw invalidSchema(`${place}, which is ${found.type}, not ${input.type}`)
  return { name, subject, version: found.version, id: found.id }
}

function checkSize(text: string): void {
  const size = utf8Size(text)
  if (size > SCHEMA_BYTES_MAX)
    throw invalidSchema(
      `it has ${size} bytes, and the limit is ${SCHEMA_BYTES_MAX}; split it with references`,
    )
}
