/** Lookups in the registry's state. A `get…` throws the `RegistryError` that the REST API reports. */
import { IMPORT_BYTES_MAX, IMPORTS_MAX } from '../../../schemas/core/limits.ts'
import { RegistryError } from '../../../schemas/core/registry-error.ts'
import { quote } from '../../../schemas/core/schema-fault.ts'
import type {
  CompatibilityLevel,
  RegistryMode,
  SchemaReference,
  SchemaSource,
} from '../../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../../schemas/core/subject-contexts.ts'
import { keyOf, type RegistryState, type SubjectVersion } from './registry-state.ts'
import type { RegistryConfig, SchemaKey, StoredSchema } from './schema-record.ts'

export type VersionSelector = number | 'latest'

type SchemaText = Pick<StoredSchema, 'type' | 'text' | 'references'>

/** A version that a dry run treats as existing, because the real import writes it before the version under test. */
export type AssumedVersion = SchemaText & Pick<SubjectVersion, 'subject' | 'version' | 'id' | 'isDeleted'>

export function liveVersions(state: RegistryState, subject: string): SubjectVersion[] {
  return state.versionsOf(subject).filter(({ isDeleted }) => !isDeleted)
}

export function getVersions(
  state: RegistryState,
  subject: string,
  includesDeleted: boolean,
): readonly SubjectVersion[] {
  const versions = includesDeleted ? state.versionsOf(subject) : liveVersions(state, subject)
  if (versions.length > 0) return versions
  throw new RegistryError('SUBJECT_NOT_FOUND', `Cannot find subject ${quote(subject)}`)
}

export function getVersion(
  state: RegistryState,
  subject: string,
  selector: VersionSelector,
  includesDeleted: boolean,
): SubjectVersion {
  const found = getVersions(state, subject, includesDeleted).findLast(
    ({ version }) => selector === 'latest' || version === selector,
  )
  if (found !== undefined) return found
  throw new RegistryError('VERSION_NOT_FOUND', `Cannot find version ${selector} of subject ${quote(subject)}`)
}

export function getSchema(state: RegistryState, key: SchemaKey): StoredSchema {
  const schema = state.schemas.get(key)
  if (schema !== undefined) return schema
  throw new RegistryError('SCHEMA_NOT_FOUND', `Cannot find schema ${key}`)
}

export function schemaOf(state: RegistryState, version: SubjectVersion): StoredSchema {
  return getSchema(state, keyOf(version))
}

export function sourceOf(state: RegistryState, version: SubjectVersion): SchemaSource {
  return getSource(state, schemaOf(state, version), contextOf(version.subject))
}

/** Finds the version that a reference points to. Version -1 means the latest. */
export function findTarget(
  state: RegistryState,
  subject: string,
  version: number,
  assumed: readonly AssumedVersion[] = [],
): AssumedVersion | undefined {
  const found = version === -1 ? liveVersions(state, subject).at(-1) : state.findVersion(subject, version)
  if (found !== undefined) return { ...schemaOf(state, found), ...found }
  return assumed.find((one) => one.subject === subject && one.version === version)
}

/** Returns a schema's text together with the text of everything that it references, directly or indirectly. */
export function getSource(
  state: RegistryState,
  { type, text, references }: SchemaText,
  context: string,
  assumed: readonly AssumedVersion[] = [],
): SchemaSource {
  const imports = new Map<string, string>()
  const seen = new Set<string>()
  let size = 0
  const visit = ({ name, subject, version }: SchemaReference, outer: string): void => {
    // If one name refers to several versions, the first one found wins.
    if (seen.has(name)) return
    seen.add(name)
    const schema = findTarget(state, inContext(subject, outer), version, assumed)
    if (schema === undefined)
      throw new RegistryError(
        'VERSION_NOT_FOUND',
        `Cannot find version ${version} of subject ${quote(subject)}`,
      )
    size += schema.text.length
    if (seen.size > IMPORTS_MAX || size > IMPORT_BYTES_MAX)
      throw new RegistryError(
        'INVALID_SCHEMA',
        `Cannot use reference ${quote(name)}: a schema may have ${IMPORTS_MAX} direct and indirect references, of ${IMPORT_BYTES_MAX} bytes in all`,
      )
    for (const inner of schema.references) visit(inner, contextOf(schema.subject))
    imports.set(name, schema.text)
  }
  for (const reference of references) visit(reference, context)
  return { type, text, imports: Array.from(imports, ([name, imported]) => ({ name, text: imported })) }
}

/** The config that applies to a subject, including inherited values. @param subject - Null selects the registry's own config. */
export function effectiveConfig(
  state: RegistryState,
  subject: string | null,
): RegistryConfig & { readonly compatibilityLevel: CompatibilityLevel } {
  const configs = scopesOf(subject).map((scope) => state.configs.get(scope))
  const first = <Key extends keyof RegistryConfig>(key: Key): RegistryConfig[Key] =>
    configs.find((config) => config?.[key] !== undefined)?.[key]
  return {
    compatibilityLevel: first('compatibilityLevel') ?? 'BACKWARD',
    compatibilityPolicy: first('compatibilityPolicy'),
    normalize: first('normalize'),
  }
}

export function effectiveMode(state: RegistryState, subject: string | null): RegistryMode {
  const global = state.modes.get(null)?.mode ?? 'READWRITE'
  return global === 'READONLY_OVERRIDE'
    ? global
    : (scopesOf(subject).flatMap((scope) => state.modes.get(scope) ?? [])[0]?.mode ?? global)
}

export function checkWritable(state: RegistryState, subject: string | null): void {
  const mode = effectiveMode(state, subject)
  if (mode === 'READONLY' || mode === 'READONLY_OVERRIDE')
    throw new RegistryError('NOT_PERMITTED', `Cannot change ${describeScope(subject)}: the mode is ${mode}`)
}

/** Where a subject's settings come from: itself, its context, and the registry. */
function scopesOf(subject: string | null): (string | null)[] {
  const context = contextOf(subject ?? '')
  return [subject, ...(context === '' ? [] : [inContext('', context)]), null]
}

export function describeScope(subject: string | null): string {
  return subject === null ? 'the registry' : `subject ${quote(subject)}`
}
