/**
 * Decides registrations, lookups by content and compatibility checks. Parsing and comparing are jobs that run elsewhere, so these
 * functions wait; the shard changes nothing while a registration is being decided.
 *
 * Invariants (docs/development/faults.md SR1, SR2): a new ID is above every ID that was ever stored, and is written in one batch with
 * the new highest ID. A version is compatible with the versions that were live when it was written.
 */
import { SCHEMA_BYTES_MAX } from '../../../schemas/core/limits.ts'
import { RegistryError } from '../../../schemas/core/registry-error.ts'
import { quote } from '../../../schemas/core/schema-fault.ts'
import { SCHEMA_ID_MAX } from '../../../schemas/core/schema-types.ts'
import { contextOf } from '../../../schemas/core/subject-contexts.ts'
import type { CompareJob } from '../../../schemas/schema-job.ts'
import {
  findSame,
  isSame,
  parseCandidate,
  type Candidate,
  type RunJob,
  type SchemaInput,
} from './candidate.ts'
import {
  checkWritable,
  effectiveConfig,
  effectiveMode,
  getSchema,
  liveVersions,
  schemaOf,
  sourceOf,
} from './registry-queries.ts'
import { keyOf, type RegistryState, type SubjectVersion } from './registry-state.ts'
import { schemaKey, type SchemaRecord, type StoredSchema } from './schema-record.ts'
import type { Decision } from './schema-shard.ts'
import { findNumbering, numberingOf, type Numbering } from './subject-numbering.ts'

export interface Registration extends SchemaInput {
  readonly id: number | null
  readonly version: number | null
  /** Treats the subject as if its mode were IMPORT. */
  readonly isImport: boolean
  /** Whether an imported version is soft-deleted. */
  readonly isDeleted: boolean
  readonly messageIndexes: 'text' | undefined
  readonly owner: string | undefined
}

export type Registered = Pick<SubjectVersion, 'id' | 'version'> & Pick<StoredSchema, 'unchecked'>

/** The most versions of one subject, so that its permanent deletion fits in one batch. */
export const VERSIONS_MAX = 5000
/** The most characters of earlier versions in one comparison job. */
const JOB_CHARACTERS = 2 * SCHEMA_BYTES_MAX

export async function register(
  state: RegistryState,
  input: Registration,
  run: RunJob,
): Promise<Decision<Registered>> {
  const { subject, owner } = input
  const context = contextOf(subject)
  const isImport = input.isImport || effectiveMode(state, subject) === 'IMPORT'
  const refuse = (cause: string): RegistryError => refusal(subject, cause)
  const given = await parseCandidate(
    state,
    isImport ? { ...input, normalizes: input.normalizes ?? false } : input,
    run,
    isImport ? 'import' : 'new',
  )
  const known = (isImport ? state.versionsOf(subject) : liveVersions(state, subject)).filter(
    ({ id, version }) => (input.id ?? id) === id && (input.version ?? version) === version,
  )
  const same = findSame(state, known, given).at(-1)
  if (same !== undefined)
    return { records: [], result: { ...same, unchecked: schemaOf(state, same).unchecked } }
  const completion = input.isImport ? complete(state, known, given, input) : null
  if (completion !== null) return completion
  if (!input.isImport) checkWritable(state, subject)
  if (isImport !== (input.id !== null))
    throw refuse(
      isImport ? 'the mode is IMPORT, which requires an ID' : 'an ID can be given only in mode IMPORT',
    )

  const next = (state.versionsOf(subject).at(-1)?.version ?? 0) + 1
  const version = input.version ?? next
  // A new version keeps the rules of the latest one unless it gives its own: dropping one, such as an encryption, must be deliberate.
  const latest = isImport ? undefined : liveVersions(state, subject).at(-1)
  const inherit = (field: 'metadata' | 'ruleSet'): string | null =>
    (given[field] === undefined ? latest && schemaOf(state, latest)[field] : given[field]) ?? null
  const metadata = given.metadata === undefined ? withVersion(inherit('metadata'), version) : given.metadata
  const candidate = { ...given, metadata, ruleSet: inherit('ruleSet') }
  const numbering = isImport ? null : await findNumbering(state, subject, candidate, run)
  const id = input.id ?? findId(state, subject, candidate, numbering) ?? state.highestId + 1
  const stored = state.schemas.get(schemaKey(context, id))
  if (!isImport && version !== next) throw refuse(`the next version is ${next}, not ${version}`)
  if (state.findVersion(subject, version) !== undefined)
    throw refuse(`version ${version} is another schema, or has another ID`)
  // Also compare without metadata and rules. An earlier import may have omitted them, and the import of another version may be
  // about to add them.
  const bare =
    input.isImport && stored?.isExact !== true ? { ...candidate, metadata: null, ruleSet: null } : candidate
  if (stored !== undefined && !isSame(stored, candidate) && !isSame(stored, bare))
    throw refuse(`ID ${id} belongs to another schema`)
  if (id > SCHEMA_ID_MAX || version > SCHEMA_ID_MAX) throw refuse(`IDs and versions end at ${SCHEMA_ID_MAX}`)
  if (state.versionsOf(subject).length >= VERSIONS_MAX)
    throw refuse(`it has ${VERSIONS_MAX} versions; delete some permanently`)

  let schema = stored ?? toStored(candidate, input, isImport)
  if (stored === undefined && numbering === 'descriptor') schema = { ...schema, messageIndexes: undefined }
  // If only metadata or rules changed, keep the previous version's numbering of Protobuf messages, which its producers still use.
  const previous = latest && schemaOf(state, latest)
  if (
    stored === undefined &&
    previous !== undefined &&
    isSame(previous, { ...given, metadata: undefined, ruleSet: undefined })
  )
    schema = { ...schema, messageIndexes: previous.messageIndexes }
  const findings = isImport ? [] : await compare(candidate, planComparison(state, subject, null), run)
  if (findings.length > 0) {
    const level = effectiveConfig(state, subject).compatibilityLevel
    throw new RegistryError(
      'INCOMPATIBLE',
      `Cannot register a schema under subject ${quote(subject)}: it is incompatible at level ${level}. ${findings.join('. ')}`,
    )
  }
  const records = state.reserve(id)
  if (stored === undefined) records.push({ kind: 'schema', id: schemaKey(context, id), value: schema })
  records.push({
    kind: 'version',
    subject,
    version,
    value: { id, isDeleted: isImport && input.isDeleted, owner },
  })
  return { records, result: { id, version, unchecked: schema.unchecked } }
}

export interface ComparisonPlan extends Omit<CompareJob, 'kind' | 'source'> {
  /** The first of the versions to compare with whose schema cannot be parsed. */
  readonly uncheckedVersion: number | undefined
}

/**
 * Selects the stored versions against which a new schema's compatibility is checked.
 * @param only - The single version to compare with; null for the versions that the subject's compatibility level requires.
 */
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
    others: versions.map((one) => ({ version: one.version, source: sourceOf(state, one) })),
    uncheckedVersion: versions.find((one) => schemaOf(state, one).unchecked !== undefined)?.version,
    isBackward: !level.startsWith('FORWARD'),
    isForward: !level.startsWith('BACKWARD'),
    policy,
  }
}

/**
 * Checks the candidate's compatibility with the planned versions.
 * @returns The incompatibilities with the newest version that has any; empty if the candidate is compatible with all.
 */
export async function compare(
  { source, unchecked }: Candidate,
  plan: ComparisonPlan,
  run: RunJob,
): Promise<readonly string[]> {
  if (plan.others.length > 0 && (unchecked ?? plan.uncheckedVersion) !== undefined)
    return [
      `SCHEMA_UNCHECKED: ${unchecked === undefined ? `version ${plan.uncheckedVersion!}` : 'the new schema'} cannot be parsed, so it cannot be compared; use the compatibility level NONE for this version`,
    ]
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

/** Sets Confluent's metadata property `confluent:version`, if present, to the version's own number. */
function withVersion(metadata: string | null, version: number): string | null {
  return metadata?.replace(/([{,]"confluent:version":)"\d+"/, `$1"${version}"`) ?? null
}

/**
 * Finds an existing ID for the same schema. Each ID has a fixed numbering of nested Protobuf messages (subject-numbering.ts), so
 * a subject that uses the other numbering cannot start sharing that ID.
 */
function findId(
  state: RegistryState,
  subject: string,
  candidate: Candidate,
  numbering: Numbering | null,
): number | undefined {
  const context = contextOf(subject)
  const { hash, former } = candidate.parsed
  const stored = (id: number): StoredSchema => getSchema(state, schemaKey(context, id))
  const ids = [hash, former.hash]
    .flatMap((one) => [...state.idsOf(context, one)])
    .filter((id) => isSame(stored(id), candidate))
  return (
    ids.find((id) => state.versionsOf(subject).some((version) => version.id === id)) ??
    ids.find((id) => numbering === null || numberingOf(stored(id)) === numbering)
  )
}

/** Builds the stored form of a schema.  */
function toStored(candidate: Candidate, input: Registration, isImport: boolean): StoredSchema {
  const { parsed, references, unchecked } = candidate
  const { type } = candidate.source
  const { owner } = input
  const { hash, normalHash } = parsed
  // Choose how nested Protobuf messages are numbered (subject-numbering.ts). An imported schema specifies its numbering. Other
  // schemas number them by the schema's text instead of by its descriptor.
  const numbersByText = !input.isImport || input.messageIndexes === 'text'
  const hasChoice = parsed.hasTwoNumberings ?? (unchecked !== undefined && type === 'PROTOBUF')
  return {
    text: parsed.text,
    hash,
    normalHash,
    type,
    references,
    owner,
    // Never mark an imported schema as identified by its exact text. The source registry may have rounded numbers in the text,
    // while clients still send the original text.
    isExact: isImport ? undefined : true,
    unchecked,
    messageIndexes: numbersByText && hasChoice ? 'text' : undefined,
    prefersText: isImport && numbersByText && type === 'PROTOBUF' && !hasChoice ? true : undefined,
    metadata: candidate.metadata ?? undefined,
    ruleSet: candidate.ruleSet ?? undefined,
  }
}

/** Adds the metadata and rules that an earlier import omitted below feature level 4, when that import is repeated. */
function complete(
  state: RegistryState,
  known: readonly SubjectVersion[],
  candidate: Candidate,
  input: Registration,
): Decision<Registered> | null {
  const [bare] = findSame(state, known, { ...candidate, metadata: null, ruleSet: null })
  if (bare === undefined || input.id === null || schemaOf(state, bare).isExact === true) return null
  const { metadata, ruleSet } = toStored(candidate, input, true)
  const value = { ...schemaOf(state, bare), metadata, ruleSet }
  const records: SchemaRecord[] = [{ kind: 'schema', id: keyOf(bare), value }]
  return { records, result: { ...bare, unchecked: value.unchecked } }
}

function refusal(subject: string, cause: string): RegistryError {
  return new RegistryError(
    'NOT_PERMITTED',
    `Cannot register a schema under subject ${quote(subject)}: ${cause}`,
  )
}
