/** Converts between the client's types and the JSON of the REST API. Another registry's responses are untrusted. */
import { decodeText, describeTextFault, findCodeFault } from '../../base/decode-text.ts'
import { isBytes } from '../../bytes/is-bytes.ts'
import { isList, isObject, stringifyJson, type JsonObject } from '../../schemas/core/exact-json.ts'
import { cleanText } from '../../schemas/core/schema-text.ts'
import { SCHEMA_TYPES, type SchemaReference, type SchemaType } from '../../schemas/core/schema-types.ts'
import { checkObject, oneOf, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'
import type { RegisteredSchema, SchemaDefinition, SchemaSettings, SchemaVersion } from './schema-types.ts'

export const HIGHEST_ID = '/millrace/highest-id'

export interface SchemaBody {
  readonly schema: string
  readonly schemaType?: SchemaType
  readonly references?: readonly SchemaReference[] | null
  readonly metadata?: unknown
  readonly ruleSet?: unknown
  readonly unchecked?: unknown
  readonly messageIndexes?: unknown
}

export interface VersionBody extends SchemaBody {
  readonly subject: string
  readonly version: number
  readonly id: number
}

export function subjectPath(subject: string): string {
  if (typeof subject === 'string' && !/^\.{0,2}$|\p{Cs}/u.test(subject)) return encodeURIComponent(subject)
  throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use subject ${show(subject)}: expected a name`)
}

export function versionPath(subject: string, version: number | 'latest'): string {
  return `/subjects/${subjectPath(subject)}/versions/${encodeURIComponent(version)}`
}

/** The flags that are set, as a query. */
export function query(flags: Readonly<Record<string, boolean | undefined>>): string {
  const names = Object.keys(flags).filter((name) => flags[name] === true)
  return names.length === 0 ? '' : `?${names.map((name) => `${name}=true`).join('&')}`
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function toBody(definition: SchemaDefinition): SchemaBody {
  checkObject('a schema definition', definition)
  const { type = 'AVRO', schema, references = [], metadata, ruleSet } = definition
  const fault = isBytes(schema) ? findCodeFault(schema) : null
  if (fault !== null) throw new ClientError('CLIENT_BAD_ARGUMENT', describeTextFault('the schema', fault))
  const isDocument = type !== 'PROTOBUF' && (isObject(schema) || isList(schema))
  const text = isBytes(schema) ? decodeText(schema) : isDocument ? stringifyJson(schema) : schema
  if (typeof text !== 'string')
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      'Cannot use the schema: expected text, bytes in UTF-8 or UTF-16, or for Avro and JSON Schema an object',
    )
  // Send optional fields only when needed, because old registries know only `schema`.
  return {
    schema: cleanText(text),
    ...(oneOf('type', type, SCHEMA_TYPES) !== 'AVRO' && { schemaType: type }),
    ...(references.length > 0 && { references }),
    ...(metadata !== undefined && { metadata }),
    ...(ruleSet !== undefined && { ruleSet }),
  }
}

export function toSchema(id: number, body: SchemaBody): RegisteredSchema {
  const { schema, schemaType, references, metadata, ruleSet, unchecked, messageIndexes } = body
  return {
    id,
    type: schemaType ?? 'AVRO',
    schema,
    references: (references ?? []).map(({ name, subject, version }) => ({ name, subject, version })),
    ...(hasContent(metadata) && { metadata }),
    ...(hasContent(ruleSet) && { ruleSet }),
    ...(isString(unchecked) && { unchecked }),
    ...(messageIndexes === 'text' && { messageIndexes }),
  }
}

function hasContent(value: unknown): value is JsonObject {
  const isEmpty = (item: unknown): boolean =>
    item === null || (typeof item === 'object' && Object.keys(item).length === 0)
  return isObject(value) && !Object.values(value).every(isEmpty)
}

export function toSettings(config: JsonObject | null, mode: JsonObject | null): SchemaSettings {
  const found = {
    compatibility: config?.['compatibilityLevel'],
    compatibilityPolicy: config?.['compatibilityPolicy'],
    normalize: config?.['normalize'],
    mode: mode?.['mode'],
  }
  return Object.fromEntries(
    Object.entries(found).filter(([, value]) => value !== undefined && value !== null),
  )
}

export function toVersion(body: VersionBody): SchemaVersion {
  return { subject: body.subject, version: body.version, ...toSchema(body.id, body) }
}

export function isSchemaBody(value: unknown): value is SchemaBody & JsonObject {
  if (!isObject(value) || typeof value['schema'] !== 'string') return false
  const references = value['references'] ?? []
  const isReference = (one: unknown): boolean =>
    isObject(one) && isString(one['name']) && isString(one['subject']) && isInteger(one['version'])
  return (
    SCHEMA_TYPES.some((type) => type === (value['schemaType'] ?? 'AVRO')) &&
    isList(references) &&
    references.every(isReference)
  )
}

export function isVersionBody(value: unknown): value is VersionBody {
  return isSchemaBody(value) && isString(value['subject']) && isInteger(value['version']) && hasId(value)
}

export function hasId(value: unknown): value is { readonly id: number } {
  return isObject(value) && isInteger(value['id'])
}

export function isString(value: unknown): value is string {
  return typeof value === 'string'
}

export function isInteger(value: unknown): value is number {
  return Number.isInteger(value)
}

export function listOf<T>(isItem: (value: unknown) => value is T): (value: unknown) => value is T[] {
  return (value): value is T[] => isList(value) && value.every(isItem)
}

/** Turns a 404 into null. */
export function orNull<T>(call: Promise<T>): Promise<T | null> {
  return call.catch((error: unknown) => {
    if (error instanceof SchemaRegistryError && error.status === 404) return null
    throw error
  })
}
