/**
 * Writes an export to the cluster's registry. Every version is validated before any is written, and a dry run stops after that
 * validation.
 *
 * Invariants:
 * - The IDs are reserved before a schema is written, so a registration meanwhile cannot take one of them.
 * - A version is written only if the versions that it references are those of the source.
 */
import { isObject } from '../../schemas/core/exact-json.ts'
import { IMPORTS_MAX } from '../../schemas/core/limits.ts'
import { SCHEMA_ID_MAX } from '../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../schemas/core/subject-contexts.ts'
import { ClientError } from '../client-error.ts'
import { clusterTooOld } from '../cluster/cluster-level.ts'
import type { RegistryRequests } from './registry-requests.ts'
import { hasId, HIGHEST_ID, orNull, query, subjectPath, toBody } from './rest-shapes.ts'
import type { SchemaRegistry } from './schema-registry.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'
import type {
  SchemaCallOptions,
  SchemaExport,
  SchemaImportOptions,
  SchemaSettings,
  SubjectImport,
} from './schema-types.ts'

type Version = SchemaExport['versions'][number]

/** The registry's response. */
interface Verdict {
  readonly id: number
  readonly unchecked?: string
  readonly schemaBytes?: number
  readonly versionBytes?: number
}

interface Step {
  readonly version: Version
  /** Whether the registry already has a version with this number. */
  readonly exists: boolean
  verdict?: Verdict
  error?: ClientError
  /** Whether it was sent, or would be in a dry run. `error` is set if that failed. */
  isWritten?: boolean
}

const CONFLICT = /belongs to another schema|is another schema, or has another ID/
const NOT_PERMITTED = 42205

export class SchemaImport {
  readonly #registry: SchemaRegistry
  readonly #requests: RegistryRequests
  readonly #contents: SchemaExport
  readonly #options: SchemaCallOptions
  /** The import step of each version, ordered after the versions that it references. */
  readonly #steps = new Map<string, Step>()
  readonly #settingErrors = new Map<string | null, ClientError>()
  /** The versions that the target registry has and that are not soft-deleted. */
  readonly #live = new Set<string>()
  #highestId = 0

  constructor(
    registry: SchemaRegistry,
    requests: RegistryRequests,
    contents: SchemaExport,
    { signal, timeoutMs }: SchemaCallOptions,
  ) {
    this.#registry = registry
    this.#requests = requests
    this.#contents = contents
    this.#options = { signal, timeoutMs }
  }

  /** Imports all versions, and writes nothing unless all pass validation. @returns The number of versions that the registry lacked. */
  async all(validateOnly: boolean): Promise<number> {
    await this.#try()
    this.#throwFirstError()
    if (!validateOnly) await this.#write()
    this.#throwFirstError()
    return [...this.#steps.values()].filter(({ exists }) => !exists).length
  }

  async bySubject({
    validateOnly = false,
    skipConflicts = false,
  }: SchemaImportOptions): Promise<SubjectImport[]> {
    await this.#try()
    const steps = [...this.#steps.values()]
    const conflicting = this.#findConflicting()
    if (conflicting.size > 0 && !skipConflicts) return this.#report()
    for (const step of steps) {
      if (conflicting.has(step.version.subject) && !step.exists)
        step.error ??= failure(step.version, 'another version of the subject has a conflict')
      this.#blockIfOrphaned(step)
    }
    if (!validateOnly) await this.#write()
    else for (const step of steps) step.isWritten = step.error === undefined
    return this.#report()
  }

  async #try(): Promise<void> {
    const [registry, options] = [this.#registry, this.#options]
    const highest = await this.#requests.send('GET', `${HIGHEST_ID}?import=true`, null, options, hasId)
    this.#highestId = highest.id
    // The registry may be reached over HTTP, where no handshake has shown its level.
    if (!('hasExtensions' in highest)) throw clusterTooOld('Cannot import schemas')
    const existing = new Set<string>()
    const subjects = new Set(await registry.listSubjects({ ...options, deleted: true }))
    for (const subject of new Set(this.#contents.versions.map((one) => one.subject))) {
      if (!subjects.has(subject)) continue
      for (const version of await registry.listVersions(subject, { ...options, deleted: true }))
        existing.add(keyOf({ subject, version }))
      for (const version of (await orNull(registry.listVersions(subject, options))) ?? [])
        this.#live.add(keyOf({ subject, version }))
    }
    const texts = new Map<string, string>()
    let assumedBytes = 0
    for (const version of inReferenceOrder(this.#contents.versions)) {
      const step: Step = { version, exists: existing.has(keyOf(version)) }
      const id = `${contextOf(version.subject)}:${version.id}`
      this.#steps.set(keyOf(version), step)
      if ((texts.get(id) ?? version.schema) !== version.schema)
        step.error = failure(version, 'the ID stands for two schemas in the source')
      this.#blockIfOrphaned(step)
      if (step.error !== undefined) continue
      const assumed = this.#unwrittenReferences(version)
      await this.#put(step, { assumed, assumedBytes: Math.min(assumedBytes, SCHEMA_ID_MAX) })
      const { schemaBytes = 0, versionBytes = 0 } = step.verdict ?? {}
      assumedBytes += versionBytes + (texts.has(id) ? 0 : schemaBytes)
      texts.set(id, version.schema)
    }
  }

  async #write(): Promise<void> {
    const { versions, highestId, subjects, settings: global } = this.#contents
    const reserved = versions.reduce((max, { id }) => Math.max(max, id), highestId)
    if (reserved > this.#highestId)
      await this.#requests.send('PUT', HIGHEST_ID, { id: reserved }, this.#options, hasId)
    for (const step of this.#steps.values()) {
      this.#blockIfOrphaned(step)
      if (step.error !== undefined || (step.exists && (step.verdict?.schemaBytes ?? 0) === 0)) continue
      await this.#put(step, null)
      step.isWritten = true
    }
    const conflicting = this.#findConflicting()
    for (const { subject, settings } of [...subjects, { subject: null, settings: global }]) {
      if (subject !== null && conflicting.has(subject)) continue
      await this.#configure(subject, settings).catch((error: unknown) => {
        if (!isRefusal(error)) throw error
        this.#settingErrors.set(subject, error)
      })
    }
  }

  async #put(
    step: Step,
    trial: { readonly assumed: readonly Version[]; readonly assumedBytes: number } | null,
  ): Promise<void> {
    const { subject, version, id, isDeleted, messageIndexes } = step.version
    const assumed = trial?.assumed.map((one) => ({
      ...toBody({ type: one.type, schema: one.schema, references: one.references }),
      subject: one.subject,
      version: one.version,
      id: one.id,
    }))
    try {
      const target = `/subjects/${subjectPath(subject)}/versions${query({ import: true, validateOnly: trial !== null })}`
      const body = {
        ...toBody(step.version),
        id,
        version,
        deleted: isDeleted,
        messageIndexes,
        ...trial,
        assumed,
      }
      step.verdict = await this.#requests.send('POST', target, body, this.#options, hasId)
    } catch (error) {
      if (!isRefusal(error)) throw error
      // Together with its references, the schema does not fit into one request, so only the real import can validate
      // it.
      if (
        error instanceof SchemaRegistryError &&
        [400, 413].includes(error.status) &&
        (assumed ?? []).length > 0
      )
        return
      const cause = error.message.replace(
        /^Cannot (register a schema under subject ".*?"|use the schema): /,
        '',
      )
      step.error = failure(step.version, cause, error instanceof SchemaRegistryError ? error : undefined)
    }
  }

  async #configure(subject: string | null, settings: SchemaSettings): Promise<void> {
    if (Object.keys(settings).length === 0) return
    const current = await this.#registry.getSettings(subject, this.#options)
    // Skip unchanged settings and the mode IMPORT, which is a temporary state during a migration.
    const { mode, ...config }: SchemaSettings = Object.fromEntries(
      Object.entries(settings).filter(
        ([key, value]) => value !== current[key as keyof SchemaSettings] && value !== 'IMPORT',
      ),
    )
    const target = `/config${subject === null ? '' : `/${subjectPath(subject)}`}?import=true`
    if (Object.keys(config).length > 0)
      await this.#requests.send('PUT', target, config, this.#options, isObject)
    return this.#registry.setSettings(subject, { mode }, this.#options)
  }

  #blockIfOrphaned(step: Step): void {
    const failed = referencesOf(step.version).find((key) => this.#steps.get(key)?.error !== undefined)
    if (failed === undefined) return
    const { subject, version } = this.#steps.get(failed)!.version
    step.error ??= failure(
      step.version,
      `it references version ${version} of subject ${JSON.stringify(subject)}, which cannot be imported`,
    )
  }

  /** Returns the versions that `version` references directly or indirectly and that the registry does not have yet. */
  #unwrittenReferences(version: Version): Version[] {
    const keys = new Set(referencesOf(version))
    const found: Version[] = []
    for (const key of keys) {
      const step = this.#steps.get(key)
      if (step === undefined || step.exists || found.length === IMPORTS_MAX) continue
      found.push(step.version)
      for (const inner of referencesOf(step.version)) keys.add(inner)
    }
    return found
  }

  #findConflicting(): Set<string> {
    return new Set([...this.#steps.values()].filter(isConflict).map(({ version }) => version.subject))
  }

  #throwFirstError(): void {
    const [error] = [
      ...[...this.#steps.values()].flatMap((step) => step.error ?? []),
      ...this.#settingErrors.values(),
    ]
    if (error !== undefined) throw error
  }

  #report(): SubjectImport[] {
    const { subjects, omittedSettings: omittedGlobally } = this.#contents
    const bySubject = new Map<string | null, Step[]>(subjects.map(({ subject }) => [subject, []]))
    for (const step of this.#steps.values())
      if (bySubject.get(step.version.subject)?.push(step) === undefined)
        bySubject.set(step.version.subject, [step])
    if (omittedGlobally !== undefined || this.#settingErrors.has(null)) bySubject.set(null, [])
    const omitted = new Map<string | null, readonly string[] | undefined>(
      subjects.map((one) => [one.subject, one.omittedSettings]),
    )
    omitted.set(null, omittedGlobally)
    return Array.from(bySubject, ([subject, unsorted]): SubjectImport => {
      const steps = unsorted.toSorted((a, b) => a.version.version - b.version.version)
      const sound = steps.filter(({ error }) => error === undefined)
      const numbers = (some: readonly Step[]): number[] => some.map(({ version }) => version.version)
      const settingError = this.#settingErrors.get(subject)
      return {
        subject,
        imported: numbers(sound.filter(({ exists, isWritten }) => !exists && isWritten === true)),
        existing: numbers(sound.filter(({ exists }) => exists)),
        hasConflict: steps.some(isConflict),
        errors: [
          ...steps.flatMap(({ error }) => error ?? []),
          ...(settingError === undefined ? [] : [settingError]),
        ],
        notes: [
          ...sound.flatMap((step) => this.#notesOn(step)),
          ...(omitted.get(subject) ?? []).map(
            (name) => `The setting ${name} is not supported, and is left out`,
          ),
        ],
      }
    })
  }

  #notesOn({ version, exists, verdict }: Step): string[] {
    const notes = [
      verdict?.unchecked !== undefined && `is unchecked: ${verdict.unchecked}`,
      version.ruleSet !== undefined && 'has rules, which are stored but not run',
      exists && (verdict?.schemaBytes ?? 0) > 0 && 'gets the metadata that an earlier import left out',
      version.isDeleted && this.#live.has(keyOf(version)) && 'is deleted in the source, and not here',
    ]
    return notes.flatMap((note) => (note === false ? [] : `Version ${version.version} ${note}`))
  }
}

function failure(
  { subject, version, id }: Version,
  cause: string,
  { status, errorCode }: Pick<SchemaRegistryError, 'status' | 'errorCode'> = {
    status: 422,
    errorCode: NOT_PERMITTED,
  },
): ClientError {
  const message = `Cannot import version ${version} of subject ${JSON.stringify(subject)} with ID ${id}: ${cause}`
  return cause.includes('stands for two')
    ? new ClientError('CLIENT_BAD_FORMAT', message)
    : new SchemaRegistryError(message, status, errorCode)
}

function isRefusal(error: unknown): error is ClientError {
  return error instanceof SchemaRegistryError
    ? !error.retriable && error.status !== 401
    : error instanceof ClientError && error.code === 'CLIENT_BAD_ARGUMENT'
}

function isConflict({ error }: Step): boolean {
  return (
    error instanceof SchemaRegistryError && error.errorCode === NOT_PERMITTED && CONFLICT.test(error.message)
  )
}

/** Sorts versions so that each comes after the versions that it references. */
function inReferenceOrder(versions: readonly Version[]): Version[] {
  const unvisited = new Map(versions.map((one) => [keyOf(one), one]))
  const ordered: Version[] = []
  const visit = (key: string): void => {
    const one = unvisited.get(key)
    if (one === undefined) return
    unvisited.delete(key)
    referencesOf(one).forEach(visit)
    ordered.push(one)
  }
  for (const one of versions.toSorted((a, b) => a.id - b.id)) visit(keyOf(one))
  return ordered
}

function referencesOf({ subject: own, references }: Version): string[] {
  return references.map(({ subject, version }) =>
    keyOf({ subject: inContext(subject, contextOf(own)), version }),
  )
}

function keyOf({ subject, version }: { readonly subject: string; readonly version: number }): string {
  return `${version} ${subject}`
}
