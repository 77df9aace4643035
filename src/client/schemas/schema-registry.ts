/** The public interface to a schema registry. Codecs, comparisons and their libraries are loaded by the calls that need them. */
import { checkItems } from '../misplaced-fields.ts'
import { WAIT_OPTIONS } from '../check-options.ts'
import { loadModule } from '../../base/module-loads.ts'
import { schemaIdAt } from '../../records/schema-id.ts'
import { isObject } from '../../schemas/core/exact-json.ts'
import { contextOf } from '../../schemas/core/subject-contexts.ts'
import { copyOptions } from '../copy-argument.ts'
import { checkCall, isRequested } from '../validate-only.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { RegistryRequests } from './registry-requests.ts'
import { DESERIALIZER_OPTIONS, SERDE_OPTIONS } from './serde-options.ts'
import {
  hasId,
  isInteger,
  isSchemaBody,
  isString,
  isVersionBody,
  listOf,
  orNull,
  query,
  subjectPath,
  toBody,
  toSchema,
  toSettings,
  toVersion,
  versionPath,
} from './rest-shapes.ts'
import type { SchemaImport } from './schema-import.ts'
import type { SchemaSerdes } from './schema-serdes.ts'
import type {
  DecodedJson,
  RegisteredSchema,
  SchemaCallOptions,
  SchemaDefinition,
  SchemaDeserializer,
  SchemaDeserializerOptions,
  SchemaDiffLine,
  SchemaExport,
  SchemaExportOptions,
  SchemaImportOptions,
  SchemaReadOptions,
  SchemaRegistryOptions,
  SchemaSerde,
  SchemaSerdeOptions,
  SchemaSettings,
  SchemaVersion,
  SubjectImport,
} from './schema-types.ts'

const READ_OPTIONS = { ...WAIT_OPTIONS, deleted: true } as const
const IMPORT_OPTIONS = { ...WAIT_OPTIONS, validateOnly: true } as const

/**
 * A schema registry, and serializers for its schemas. Get one from `client.schemas()`.
 *
 * Every method may throw a `SchemaRegistryError`, or a `ClientError` if the registry cannot be reached.
 */
export class SchemaRegistry {
  readonly #requests: RegistryRequests
  #serdes: Promise<SchemaSerdes> | null = null

  /** @hidden */
  constructor(cluster: Cluster, options: SchemaRegistryOptions | undefined) {
    this.#requests = new RegistryRequests(cluster, options)
  }

  /** Registers or finds a schema, and returns a serializer and deserializer for it. `T` is not checked against the schema. */
  async serde<T = unknown>(options: SchemaSerdeOptions): Promise<SchemaSerde<T>> {
    const copy = copyOptions(options, SERDE_OPTIONS)
    return (await this.#loadSerdes()).serde<T>(copy)
  }

  /** Returns a deserializer for values of any schema and format. */
  async deserializer<T = unknown>(options: SchemaDeserializerOptions = {}): Promise<SchemaDeserializer<T>> {
    const copy = copyOptions(options, DESERIALIZER_OPTIONS)
    return (await this.#loadSerdes()).deserializer<T>(copy)
  }

  /**
   * Decodes a key or value to JSON text. Returns null if it does not start with a schema ID that the registry knows.
   *
   * @throws {ClientError} `CLIENT_BAD_FORMAT` if it does not match that schema.
   */
  async toJson(bytes: Uint8Array, options: SchemaCallOptions = {}): Promise<DecodedJson | null> {
    checkCall('toJson', options, WAIT_OPTIONS)
    return schemaIdAt(bytes, 0, bytes.length) === 0 ? null : (await this.#loadSerdes()).toJson(bytes, options)
  }

  /** Returns a function that encodes JSON text as `toJson` prints it, and throws `CLIENT_BAD_FORMAT` for text that does not fit. */
  async jsonEncoder(options: SchemaSerdeOptions): Promise<(json: string) => Uint8Array> {
    const copy = copyOptions(options, SERDE_OPTIONS)
    return (await this.#loadSerdes()).jsonEncoder(copy)
  }

  /** Adds a version to a subject, unless the subject has the schema already. Returns the schema's ID. */
  async register(
    subject: string,
    definition: SchemaDefinition,
    options: SchemaCallOptions = {},
  ): Promise<number> {
    checkCall('register', options, WAIT_OPTIONS)
    checkItems('register', definition, WAIT_OPTIONS)
    const body = toBody(definition)
    const target = `/subjects/${subjectPath(subject)}/versions${query({ normalize: definition.normalize })}`
    return (await this.#requests.send('POST', target, body, options, hasId)).id
  }

  /** Finds the version of a subject that has this schema. */
  async lookUp(
    subject: string,
    definition: SchemaDefinition,
    options: SchemaReadOptions = {},
  ): Promise<SchemaVersion> {
    checkCall('lookUp', options, READ_OPTIONS)
    checkItems('lookUp', definition, READ_OPTIONS)
    const body = toBody(definition)
    const target = `/subjects/${subjectPath(subject)}${query({ normalize: definition.normalize, deleted: options.deleted })}`
    return toVersion(await this.#requests.send('POST', target, body, options, isVersionBody))
  }

  /**
   * Returns why a schema is incompatible with the versions that the subject's compatibility level covers, or with `version`.
   * Empty if it is compatible.
   */
  async check(
    subject: string,
    definition: SchemaDefinition,
    options: SchemaCallOptions & { readonly version?: number | 'latest' | undefined } = {},
  ): Promise<string[]> {
    checkCall('check', options, { ...WAIT_OPTIONS, version: true })
    // A version that the registry has returned has a `version` of its own.
    const isStored = Object.hasOwn(Object(definition) as object, 'subject')
    checkItems('check', definition, isStored ? WAIT_OPTIONS : { ...WAIT_OPTIONS, version: true })
    const body = toBody(definition)
    const path =
      options.version === undefined
        ? `/subjects/${subjectPath(subject)}/versions`
        : versionPath(subject, options.version)
    const target = `/compatibility${path}${query({ verbose: true, normalize: definition.normalize })}`
    const { is_compatible: isCompatible, messages } = await this.#requests.send(
      'POST',
      target,
      body,
      options,
      isObject,
    )
    if (isCompatible === true) return []
    return listOf(isString)(messages) && messages.length > 0 ? messages : ['The registry gives no reason']
  }

  /** Lists the subjects that the client may read. */
  async listSubjects(options: SchemaReadOptions = {}): Promise<string[]> {
    checkCall('listSubjects', options, READ_OPTIONS)
    return this.#requests.send(
      'GET',
      `/subjects${query({ deleted: options.deleted })}`,
      null,
      options,
      listOf(isString),
    )
  }

  /** Lists the version numbers of a subject. */
  async listVersions(subject: string, options: SchemaReadOptions = {}): Promise<number[]> {
    checkCall('listVersions', options, READ_OPTIONS)
    return this.#requests.send(
      'GET',
      `/subjects/${subjectPath(subject)}/versions${query({ deleted: options.deleted })}`,
      null,
      options,
      listOf(isInteger),
    )
  }

  /** Returns one version of a subject. */
  async getVersion(
    subject: string,
    version: number | 'latest' = 'latest',
    options: SchemaReadOptions = {},
  ): Promise<SchemaVersion> {
    checkCall('getVersion', options, READ_OPTIONS)
    return toVersion(
      await this.#requests.send(
        'GET',
        versionPath(subject, version) + query({ deleted: options.deleted }),
        null,
        options,
        isVersionBody,
      ),
    )
  }

  /** Returns the schema with an ID, in the context of `subject` if that names one. */
  async getSchema(
    id: number,
    options: SchemaCallOptions & { readonly subject?: string | undefined } = {},
  ): Promise<RegisteredSchema> {
    checkCall('getSchema', options, { ...WAIT_OPTIONS, subject: true })
    const { subject = '' } = options
    const scope = contextOf(subject) === '' ? '' : `?subject=${subjectPath(subject)}`
    return toSchema(
      id,
      await this.#requests.send(
        'GET',
        `/schemas/ids/${encodeURIComponent(id)}${scope}`,
        null,
        options,
        isSchemaBody,
      ),
    )
  }

  /** Returns the lines of `to`, laid out for reading, with their differences from `from`. Sends no request. */
  async diff(from: RegisteredSchema, to: RegisteredSchema): Promise<SchemaDiffLine[]> {
    return (await loadModule(() => import('./schema-diff.ts'))).diffSchemas(from, to)
  }

  /** Soft-deletes a subject or one `version`; with `permanent`, removes what is soft-deleted already. Returns the version numbers. */
  async delete(
    subject: string,
    options: SchemaCallOptions & {
      readonly version?: number | 'latest' | undefined
      readonly permanent?: boolean | undefined
    } = {},
  ): Promise<number[]> {
    checkCall('delete', options, { ...WAIT_OPTIONS, version: true, permanent: true })
    const { version, permanent } = options
    if (version === undefined)
      return this.#requests.send(
        'DELETE',
        `/subjects/${subjectPath(subject)}${query({ permanent })}`,
        null,
        options,
        listOf(isInteger),
      )
    return [
      await this.#requests.send(
        'DELETE',
        versionPath(subject, version) + query({ permanent }),
        null,
        options,
        isInteger,
      ),
    ]
  }

  /** Returns the settings that a subject has itself or, for null, those of the registry. */
  async getSettings(subject: string | null, options: SchemaCallOptions = {}): Promise<SchemaSettings> {
    checkCall('getSettings', options, WAIT_OPTIONS)
    const scope = subject === null ? '' : `/${subjectPath(subject)}`
    const config = await orNull(this.#requests.send('GET', `/config${scope}`, null, options, isObject))
    const mode = await orNull(this.#requests.send('GET', `/mode${scope}`, null, options, isObject))
    return toSettings(config, mode)
  }

  /** Changes the given settings of a subject or, for null, of the registry. */
  async setSettings(
    subject: string | null,
    settings: SchemaSettings,
    options: SchemaCallOptions = {},
  ): Promise<void> {
    checkCall('setSettings', options, WAIT_OPTIONS)
    checkItems('setSettings', settings, WAIT_OPTIONS)
    const { mode, ...config } = settings
    const scope = subject === null ? '' : `/${subjectPath(subject)}`
    const setMode = (): Promise<unknown> =>
      this.#requests.send('PUT', `/mode${scope}`, { mode }, options, isObject)
    // A registry in a read-only mode rejects changes to the config.
    const isReadOnly = mode?.startsWith('READONLY')
    if (isReadOnly === false) await setMode()
    if (Object.values<unknown>(config).some((value) => value !== undefined))
      await this.#requests.send('PUT', `/config${scope}`, config, options, isObject)
    if (isReadOnly === true) await setMode()
  }

  /** @internal Removes the own config or mode of a subject or, for null, of the registry. */
  async removeSettings(
    subject: string | null,
    part: 'config' | 'mode',
    options: SchemaCallOptions,
  ): Promise<void> {
    checkCall('removeSettings', options, WAIT_OPTIONS)
    const scope = subject === null ? '' : `/${subjectPath(subject)}`
    await orNull(this.#requests.send('DELETE', `/${part}${scope}`, null, options, isObject))
  }

  /** Reads the subjects that start with `prefix`, with soft-deleted versions, settings and the subjects that they reference. */
  async export(options: SchemaExportOptions = {}): Promise<SchemaExport> {
    checkCall('export', options, { ...WAIT_OPTIONS, prefix: true, onError: true })
    return (await loadModule(() => import('./schema-export.ts'))).exportSchemas(this.#requests, options)
  }

  /**
   * Writes an export to the cluster's own registry, with its IDs and version numbers. It writes nothing unless every version
   * can be imported, and can be repeated. It needs ALTER on the cluster.
   *
   * @param options - With `validateOnly`, it only checks that every version can be imported.
   * @returns The number of versions that the registry lacked.
   */
  async import(
    contents: SchemaExport,
    options: SchemaCallOptions & { readonly validateOnly?: boolean | undefined } = {},
  ): Promise<number> {
    checkCall('import', options, IMPORT_OPTIONS)
    return (await this.#loadImport(contents, options)).all(isRequested(options))
  }

  /** As `import`, but a version that cannot be imported blocks only the versions that reference it. Returns a report on each subject. */
  async importSubjects(contents: SchemaExport, options: SchemaImportOptions = {}): Promise<SubjectImport[]> {
    checkCall('importSubjects', options, { ...IMPORT_OPTIONS, skipConflicts: true })
    return (await this.#loadImport(contents, options)).bySubject({
      ...options,
      validateOnly: isRequested(options),
    })
  }

  async #loadImport(contents: SchemaExport, options: SchemaCallOptions): Promise<SchemaImport> {
    const { SchemaImport } = await loadModule(() => import('./schema-import.ts'))
    return new SchemaImport(this, this.#requests, contents, options)
  }

  #loadSerdes(): Promise<SchemaSerdes> {
    return (this.#serdes ??= loadModule(() => import('./schema-serdes.ts')).then(
      ({ SchemaSerdes }) =>
        new SchemaSerdes(
          this,
          this.#requests.cluster,
          this.#requests.url,
          (cluster) => new SchemaRegistry(cluster, undefined),
        ),
      (error: unknown) => {
        this.#serdes = null // In a browser, the download may succeed the next time.
        throw error
      },
    ))
  }
}
