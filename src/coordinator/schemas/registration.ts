/**
 * Decides registrations, lookups by content and compatibility checks. Parsing and comparing are jobs that run elsewhere, so these
 * functions wait; the shard changes nothing while a registration is being decided.
 *
 * Invariants (docs/development/faults.md SR1, SR2): a new ID is above every ID that was ever stored, and is written in one batch with
 * the new highest ID. A version is compatible with the versions that were live when it was written.
 */
import { utf8Size } from '../../bytes/utf8.ts'
import { SCHEMA_BYTES_MAX } from '../../schemas/core/limits.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import { quote } from '../../schemas/core/schema-fault.ts'
import { SCHEMA_ID_MAX } from '../../schemas/core/schema-types.ts'
import type { SchemaReference, SchemaSource, SchemaType } from '../../schemas/core/schema-types.ts'
import type { CompareJob, JobResults, SchemaJob } from '../../schemas/schema-job.ts'
import {
  checkWritable,
  effectiveConfig,
  effectiveMode,
  getSchema,
  getSource,
  liveVersions,
} from './registry-queries.ts'
import type { RegistryState, SubjectVersion } from './registry-state.ts'
import type { StoredSchema } from './schema-record.ts'
import type { Decision } from './schema-shard.ts'

/** @throws {RegistryError} `INVALID_SCHEMA`. */
export type RunJob = <Job extends SchemaJob>(job: Job) => Promise<JobResults[Job['kind']]>

export interface SchemaInput {
  readonly subject: string
  readonly type: SchemaType
  readonly text: string
  /** Version -1 is the latest. */
  readonly references: readonly SchemaReference[]
  /** Undefined: as the subject is configured. */
  readonly normalizes: boolean | undefined
}

export interface Registration extends SchemaInput {
  readonly id: number | null
  readonly version: number | null
  /** Treats the subject as if its mode were IMPORT. */
  readonly isImport: boolean
  /** For an import. */
  readonly isDeleted: boolean
  readonly owner: string | undefined
}

export interface Candidate {
  readonly schema: StoredSchema
  readonly source: SchemaSource
  readonly normalizes: boolean
}

/** The permanent deletion of a subject must fit one batch. */
export const VERSIONS_MAX = 5000
/** Characters of earlier versions in one comparison job. */
const JOB_CHARACTERS = 2 * SCHEMA_BYTES_MAX

export async function register(
  state: RegistryState,
  input: Registration,
  run: RunJob,
): Promise<Decision<Pick<SubjectVersion, 'id' | 'version'>>> {
  const { subject, owner } = input
  const isImport = input.isImport || effectiveMode(state, subject) === 'IMPORT'
  const refuse = (cause: string): RegistryError =>
    new RegistryError('NOT_PERMITTED', `Cannot register a schema under subject ${quote(subject)}: ${cause}`)
  const candidate = await parseCandidate(
    state,
    isImport ? { ...input, normalizes: input.normalizes ?? false } : input,
    run,
    !isImport,
  )
  const { schema } = candidate
  const same = findSame(
    state,
    isImport ? state.versionsOf(subject) : liveVersions(state, subject),
    candidate,
  ).findLast(({ id, version }) => (input.id ?? id) === id && (input.version ?? version) === version)
  if (same !== undefined) return { records: [], result: same }
  if (!input.isImport) checkWritable(state, subject)
  if (isImport !== (input.id !== null))
    throw refuse(
      isImport ? 'the mode is IMPORT, which requires an ID' : 'an ID can be given only in mode IMPORT',
    )

  const next = (state.versionsOf(subject).at(-1)?.version ?? 0) + 1
  const version = input.version ?? next
  const id = input.id ?? state.findId(schema.hash) ?? state.highestId + 1
  if (!isImport && version !== next) throw refuse(`the next version is ${next}, not ${version}`)
  if (state.findVersion(subject, version) !== undefined)
    throw refuse(`version ${version} is another schema, or has another ID`)
  if ((state.schemas.get(id)?.hash ?? schema.hash) !== schema.hash)
    throw refuse(`ID ${id} belongs to another schema`)
  if (id > SCHEMA_ID_MAX || version > SCHEMA_ID_MAX) throw refuse(`IDs and versions end at ${SCHEMA_ID_MAX}`)
  if (state.versionsOf(subject).length >= VERSIONS_MAX)
    throw refuse(`it has ${VERSIONS_MAX} versions; delete some permanently`)

  const findings = isImport ? [] : await compare(candidate, planComparison(state, subject, null), run)
  if (findings.length > 0) {
    const level = effectiveConfig(state, subject).compatibilityLevel
    throw new RegistryError(
      'INCOMPATIBLE',
      `Cannot register a schema under subject ${quote(subject)}: it is incompatible at level ${level}. ${findings.join('. ')}`,
    )
  }
  const records = state.reserve(id)
  if (!state.schemas.has(id)) records.push({ kind: 'schema', id, value: { ...schema, owner } })
  records.push({
    kind: 'version',
    subject,
    version,
    value: { id, isDeleted: isImport && input.isDeleted, owner },
  })
  return { records, result: { id, version } }
}

/** @param isNew - Also applies the checks that stored and imported schemas are exempt from, unless the subject has the schema already. */
export async function parseCandidate(
  state: RegistryState,
  input: SchemaInput,
  run: RunJob,
  isNew: boolean,
): Promise<Candidate> {
  const { type, subject } = input
  const normalizes = input.normalizes ?? effectiveConfig(state, subject).normalize === true
  checkSize(input.text)
  const given = input.references.map((reference) => resolveReference(state, type, reference, isNew))
  const references = normalizes ? given.toSorted(byName) : given
  const source = getSource(state, { type, text: input.text, references })
  // By ID, because a permanent deletion frees a version number.
  const identity = JSON.stringify(
    given
      .toSorted(byName)
      .map((one) => [one.name, one.subject, one.version, state.findVersion(one.subject, one.version)?.id]),
  )
  const { objection, ...parsed } = await run({
    kind: 'parse',
    source,
    references: identity,
    normalizes,
    isNew,
  })
  checkSize(parsed.text)
  const candidate = { schema: { ...parsed, type, references }, source, normalizes }
  if (objection !== null && findSame(state, liveVersions(state, subject), candidate).length === 0)
    throw invalidSchema(objection)
  return candidate
}

export function findSame(
  state: RegistryState,
  versions: readonly SubjectVersion[],
  { schema, normalizes }: Candidate,
): SubjectVersion[] {
  const key = normalizes ? 'normalHash' : 'hash'
  return versions.filter(({ id }) => getSchema(state, id)[key] === schema[key])
}

export type ComparisonPlan = Omit<CompareJob, 'kind' | 'source'>

/** @param only - Null: the versions that the subject's level names. */
export function planComparison(
  state: RegistryState,
  subject: string,
  only: SubjectVersion | null,
): ComparisonPlan {
  const { compatibilityLevel: level, compatibilityPolicy: policy = 'STRICT' } = effectiveConfig(
    state,
    subject,
  )
  const live = liveVersions(state, subject)
  const versions =
    level === 'NONE'
      ? []
      : only !== null
        ? [only]
        : level.endsWith('_TRANSITIVE')
          ? live.reverse()
          : live.slice(-1)
  return {
    others: versions.map(({ id, version }) => ({ version, source: getSource(state, getSchema(state, id)) })),
    isBackward: !level.startsWith('FORWARD'),
    isForward: !level.startsWith('BACKWARD'),
    policy,
  }
}

/** @returns The findings for the newest version that has any. */
export async function compare(
  { source }: Candidate,
  plan: ComparisonPlan,
  run: RunJob,
): Promise<readonly string[]> {
  for (let start = 0, end = 0; start < plan.others.length; start = end) {
    for (let size = 0; end < plan.others.length && size < JOB_CHARACTERS; end++) {
      const other = plan.others[end]!.source
      size += other.imports.reduce((sum, { text }) => sum + text.length, other.text.length)
    }
    const findings = await run({ ...plan, kind: 'compare', source, others: plan.others.slice(start, end) })
    if (findings.length > 0) return findings
  }
  return []
}

export function invalidSchema(cause: string): RegistryError {
  return new RegistryError('INVALID_SCHEMA', `Cannot use the schema: ${cause}`)
}

function resolveReference(
  state: RegistryState,
  type: SchemaType,
  { name, subject, version }: SchemaReference,
  mustBeLive: boolean,
): SchemaReference {
  const found = version === -1 ? liveVersions(state, subject).at(-1) : state.findVersion(subject, version)
  const place = `reference ${quote(name)} names version ${version} of subject ${quote(subject)}`
  if (found === undefined || (found.isDeleted && mustBeLive))
    throw invalidSchema(`${place}, which ${found === undefined ? 'does not exist' : 'is deleted'}`)
  const actual = getSchema(state, found.id).type
  if (actual !== type) throw invalidSchema(`${place}, which is ${actual}, not ${type}`)
  return { name, subject, version: found.version }
}

function checkSize(text: string): void {
  const size = utf8Size(text)
  if (size > SCHEMA_BYTES_MAX)
    throw invalidSchema(
      `it has ${size} bytes, and the limit is ${SCHEMA_BYTES_MAX}; split it with references`,
    )
}

function byName(a: SchemaReference, b: SchemaReference): number {
  return a.name < b.name ? -1 : 1
}
