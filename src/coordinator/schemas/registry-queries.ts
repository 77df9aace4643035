/** Lookups in the registry's state. A `get…` throws the `RegistryError` that the REST API reports. */
import { IMPORT_BYTES_MAX, IMPORTS_MAX } from '../../schemas/core/limits.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import { quote } from '../../schemas/core/schema-fault.ts'
import type {
  CompatibilityLevel,
  RegistryMode,
  SchemaReference,
  SchemaSource,
} from '../../schemas/core/schema-types.ts'
import type { RegistryState, SubjectVersion } from './registry-state.ts'
import type { RegistryConfig, StoredSchema } from './schema-record.ts'

export type VersionSelector = number | 'latest'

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

export function getSchema(state: RegistryState, id: number): StoredSchema {
  const schema = state.schemas.get(id)
  if (schema !== undefined) return schema
  throw new RegistryError('SCHEMA_NOT_FOUND', `Cannot find schema ${id}`)
}

/** With the text of everything that the schema references. */
export function getSource(
  state: RegistryState,
  { type, text, references }: Pick<StoredSchema, 'type' | 'text' | 'references'>,
): SchemaSource {
  const imports = new Map<string, string>()
  const seen = new Set<string>()
  let size = 0
  const visit = ({ name, subject, version }: SchemaReference): void => {
    // A name that is used for several versions means the first one found.
    if (seen.has(name)) return
    seen.add(name)
    const schema = getSchema(state, getVersion(state, subject, version, true).id)
    size += schema.text.length
    if (seen.size > IMPORTS_MAX || size > IMPORT_BYTES_MAX)
      throw new RegistryError(
        'INVALID_SCHEMA',
        `Cannot use reference ${quote(name)}: a schema may have ${IMPORTS_MAX} direct and indirect references, of ${IMPORT_BYTES_MAX} bytes in all`,
      )
    schema.references.forEach(visit)
    imports.set(name, schema.text)
  }
  references.forEach(visit)
  return { type, text, imports: Array.from(imports, ([name, imported]) => ({ name, text: imported })) }
}

/** @param subject - Null: the registry's own config. */
export function effectiveConfig(
  state: RegistryState,
  subject: string | null,
): RegistryConfig & { readonly compatibilityLevel: CompatibilityLevel } {
  const [own, global] = [state.configs.get(subject), state.configs.get(null)]
  return {
    compatibilityLevel: own?.compatibilityLevel ?? global?.compatibilityLevel ?? 'BACKWARD',
    compatibilityPolicy: own?.compatibilityPolicy ?? global?.compatibilityPolicy,
    normalize: own?.normalize ?? global?.normalize,
  }
}

export function effectiveMode(state: RegistryState, subject: string | null): RegistryMode {
  const global = state.modes.get(null)?.mode ?? 'READWRITE'
  return global === 'READONLY_OVERRIDE' ? global : (state.modes.get(subject)?.mode ?? global)
}

export function checkWritable(state: RegistryState, subject: string | null): void {
  const mode = effectiveMode(state, subject)
  if (mode === 'READONLY' || mode === 'READONLY_OVERRIDE')
    throw new RegistryError('NOT_PERMITTED', `Cannot change ${describeScope(subject)}: the mode is ${mode}`)
}

export function describeScope(subject: string | null): string {
  return subject === null ? 'the registry' : `subject ${quote(subject)}`
}
