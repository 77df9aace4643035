/**
 * The contents of the registry, with an index for each lookup, so that none depends on the number of schemas.
 *
 * Invariant: only `replay` changes it, and no record depends on another one being there, since compaction removes any prefix of
 * a key's history.
 */
import { assertNever } from '../../../base/assert.ts'
import { SCHEMA_ID_MAX } from '../../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../../schemas/core/subject-contexts.ts'
import {
  schemaKey,
  splitKey,
  type Owned,
  type SchemaKey,
  type SchemaRecord,
  type StoredConfig,
  type StoredMode,
  type StoredSchema,
  type StoredVersion,
} from './schema-record.ts'

export interface SubjectVersion extends StoredVersion {
  readonly subject: string
  readonly version: number
}

/** The estimated heap size of an entry and its index slots, excluding its text. */
const ENTRY_BYTES = 400
/** How many IDs to skip after a recovery. The lost cluster may have issued IDs beyond the recovered state, and producers still use them. */
const RECOVERY_ID_STEP = 100_000
const NONE: readonly never[] = []

export function keyOf({ subject, id }: Pick<SubjectVersion, 'subject' | 'id'>): SchemaKey {
  return schemaKey(contextOf(subject), id)
}

export class RegistryState {
  readonly schemas = new Map<SchemaKey, StoredSchema>()
  readonly configs = new Map<string | null, StoredConfig>()
  readonly modes = new Map<string | null, StoredMode>()
  /** Estimated heap size. */
  sizeBytes = 0
  /** `sizeBytes` by owning user. The empty name stands for clients without per-user limits. */
  readonly bytesByOwner = new Map<string, number>()
  /** The versions of each subject, ascending. No list is empty. */
  readonly #subjects = new Map<string, readonly SubjectVersion[]>()
  #sortedSubjects: readonly string[] | null = null
  #contexts: readonly string[] | null = null
  /** The schema IDs, by context and schema hash. */
  readonly #idsByHash = new MultiMap<string, number>()
  readonly #usesById = new MultiMap<SchemaKey, SubjectVersion>()
  /** The IDs of the schemas that reference a version, by `version subject`. */
  readonly #referrers = new MultiMap<string, SchemaKey>()
  readonly #countRecoveries: () => number
  #highest = { id: 0, recoveryCount: 0 }

  /**
   * @param countRecoveries - Returns the number of cluster recoveries, in which the cluster continued from a state that may lack
   * acknowledged writes.
   */
  constructor(countRecoveries: () => number) {
    this.#countRecoveries = countRecoveries
  }

  /** An upper bound on every schema ID ever issued, including IDs that a cluster recovery has lost. */
  get highestId(): number {
    const { id, recoveryCount } = this.#highest
    const skipped = RECOVERY_ID_STEP * Math.max(0, this.#countRecoveries() - recoveryCount)
    return Math.min(id + skipped, SCHEMA_ID_MAX)
  }

  /** The records that make `highestId` at least `id`. */
  reserve(id: number): SchemaRecord[] {
    if (id <= this.highestId) return []
    return [{ kind: 'highest-id', value: { id, recoveryCount: this.#countRecoveries() } }]
  }

  /** All subjects, sorted, including those that have only soft-deleted versions. */
  subjects(): readonly string[] {
    return (this.#sortedSubjects ??= [...this.#subjects.keys()].sort())
  }

  /** All contexts except the default one. */
  contexts(): readonly string[] {
    return (this.#contexts ??= [...new Set(this.subjects().map(contextOf))].filter((one) => one !== ''))
  }

  /** A subject's versions in ascending order, including soft-deleted ones. */
  versionsOf(subject: string): readonly SubjectVersion[] {
    return this.#subjects.get(subject) ?? NONE
  }

  findVersion(subject: string, version: number): SubjectVersion | undefined {
    return this.versionsOf(subject).findLast((one) => one.version === version)
  }

  /** The IDs of the schemas with this hash. There can be several, because of imports or different metadata and rules. */
  idsOf(context: string, hash: string): Iterable<number> {
    return this.#idsByHash.get(context + hash)
  }

  usesOf(key: SchemaKey): Iterable<SubjectVersion> {
    return this.#usesById.get(key)
  }

  referrersOf({ subject, version }: SubjectVersion): Iterable<SchemaKey> {
    return this.#referrers.get(`${version} ${subject}`)
  }

  bytesOf(owner: string): number {
    return this.bytesByOwner.get(owner) ?? 0
  }

  /** By how much the record would change `sizeBytes`. */
  growthBy(record: SchemaRecord): number {
    return sizeOf(record, record.value) - sizeOf(record, this.#entryOf(record))
  }

  replay(record: SchemaRecord): void {
    if (record.kind === 'highest-id') {
      const { id, recoveryCount = 0 } = record.value
      if (id > this.#highest.id) this.#highest = { id, recoveryCount }
      return
    }
    this.#charge(record, this.#entryOf(record), -1)
    this.#charge(record, record.value, 1)
    switch (record.kind) {
      case 'schema':
        this.#indexSchema(record.id, 'remove')
        store(this.schemas, record.id, record.value)
        this.#indexSchema(record.id, 'add')
        break
      case 'version':
        this.#replayVersion(record.subject, record.version, record.value)
        break
      case 'config':
        store(this.configs, record.subject, record.value)
        break
      case 'mode':
        store(this.modes, record.subject, record.value)
        break
      default:
        assertNever(record)
    }
  }

  #indexSchema(key: SchemaKey, change: 'add' | 'remove'): void {
    const schema = this.schemas.get(key)
    if (schema === undefined) return
    const { context, id } = splitKey(key)
    this.#idsByHash[change](context + schema.hash, id)
    for (const { subject, version } of schema.references)
      this.#referrers[change](`${version} ${inContext(subject, context)}`, key)
  }

  #replayVersion(subject: string, version: number, value: StoredVersion | null): void {
    const before = this.findVersion(subject, version)
    if (before !== undefined) this.#usesById.remove(keyOf(before), before)
    const others = this.versionsOf(subject).filter((one) => one !== before)
    const entry = value && { subject, version, id: value.id, isDeleted: value.isDeleted, owner: value.owner }
    if (entry !== null) this.#usesById.add(keyOf(entry), entry)
    const versions =
      entry === null
        ? others
        : others.toSpliced(others.findLastIndex((one) => one.version < version) + 1, 0, entry)
    if (this.#subjects.has(subject) !== versions.length > 0) this.#sortedSubjects = this.#contexts = null
    store(this.#subjects, subject, versions.length > 0 ? versions : null)
  }

  #entryOf(record: SchemaRecord): SchemaRecord['value'] | undefined {
    if (record.kind === 'highest-id') return record.value
    if (record.kind === 'schema') return this.schemas.get(record.id)
    if (record.kind === 'version') return this.findVersion(record.subject, record.version)
    return (record.kind === 'config' ? this.configs : this.modes).get(record.subject)
  }

  #charge(record: SchemaRecord, entry: SchemaRecord['value'] | undefined, sign: 1 | -1): void {
    const bytes = sign * sizeOf(record, entry)
    const owner = (entry as Owned | null | undefined)?.owner ?? ''
    this.sizeBytes += bytes
    store(this.bytesByOwner, owner, this.bytesOf(owner) + bytes || null)
  }
}

/** Estimates the heap size of an entry, at up to two bytes per character. */
function sizeOf(record: SchemaRecord, entry: SchemaRecord['value'] | undefined): number {
  if (entry === null || entry === undefined) return 0
  const texts = [
    'subject' in record
      ? (record.subject ?? '')
      : 'id' in record && typeof record.id === 'string'
        ? record.id.repeat(3)
        : '',
    ...('text' in entry
      ? [
          entry.text,
          entry.unchecked ?? '',
          entry.metadata ?? '',
          entry.ruleSet ?? '',
          ...entry.references.flatMap(({ name, subject }) => [name, subject, subject]),
        ]
      : []),
  ]
  const entryCount = 1 + ('text' in entry ? entry.references.length : 0)
  return texts.reduce((bytes, text) => bytes + 2 * text.length, entryCount * ENTRY_BYTES)
}

function store<K, V>(map: Map<K, V>, key: K, value: V | null): void {
  if (value === null) map.delete(key)
  else map.set(key, value)
}

/** A map from a key to a set of values. Nearly every key has one value, which is stored without a set to save memory. */
class MultiMap<K, V> {
  readonly #values = new Map<K, V | Set<V>>()

  get(key: K): Iterable<V> {
    const found = this.#values.get(key)
    return found instanceof Set ? found : found === undefined ? NONE : [found]
  }

  add(key: K, value: V): void {
    const found = this.#values.get(key)
    if (found instanceof Set) found.add(value)
    else this.#values.set(key, found === undefined ? value : new Set([found, value]))
  }

  remove(key: K, value: V): void {
    const found = this.#values.get(key)
    if (found instanceof Set) found.delete(value)
    if (found instanceof Set ? found.size === 0 : found === value) this.#values.delete(key)
  }
}
