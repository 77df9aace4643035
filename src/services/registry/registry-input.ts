/** Reads the parameters and the body of a request to the registry. Invalid input throws a `RegistryError`. */
import { decodeText, describeTextFault, findTextFault, isDecodable } from '../../base/decode-text.ts'
import type { AssumedVersion, VersionSelector } from './state/registry-queries.ts'
import { invalidSchema, type SchemaInput } from './state/candidate.ts'
import { isList, isObject, parseJson, stringifyJson, type JsonObject } from '../../schemas/core/exact-json.ts'
import {
  EXTRAS_LENGTH_MAX,
  IMPORTS_MAX,
  SCHEMA_DEPTH_MAX,
  SUBJECT_LENGTH_MAX,
} from '../../schemas/core/limits.ts'
import { RegistryError, type REGISTRY_ERRORS } from '../../schemas/core/registry-error.ts'
import { quote, SchemaFault } from '../../schemas/core/schema-fault.ts'
import { cleanText } from '../../schemas/core/schema-text.ts'
import { SCHEMA_ID_MAX, SCHEMA_TYPES, type SchemaReference } from '../../schemas/core/schema-types.ts'
import { contextOf, inContext, withoutContext } from '../../schemas/core/subject-contexts.ts'

type ErrorName = keyof typeof REGISTRY_ERRORS

const REFERENCE_NAME_LENGTH_MAX = 1024
/** The most JSON values in a request body. A valid body has few, and millions of nested arrays would block the event loop. */
const BODY_VALUES_MAX = 10_000

export class RegistryInput {
  /** The schema context, for a path below `/contexts/NAME`; otherwise empty. */
  readonly context: string
  readonly #parameters: ReadonlyMap<string, string>
  readonly #query: URLSearchParams
  readonly #bytes: Uint8Array
  #body: JsonObject | null = null

  constructor(parameters: ReadonlyMap<string, string>, query: string, body: Uint8Array, context = '') {
    const name = decodeSubject(context).replace(/^:(.*):$/, '$1')
    this.context = name === '' ? '' : contextOf(checkSubject(`:${name.startsWith('.') ? '' : '.'}${name}:`))
    this.#parameters = parameters
    this.#query = new URLSearchParams(query)
    this.#bytes = body
  }

  /** The route's subject, or null if the route applies to the whole registry. */
  get scope(): string | null {
    return this.subject === '' ? null : this.subject
  }

  get subject(): string {
    const given = decodeSubject(this.#parameters.get('subject') ?? '')
    return checkSubject(inContext(checkSubject(given), this.context))
  }

  get version(): VersionSelector {
    const text = this.#parameters.get('version') ?? ''
    if (text === 'latest' || text === '-1') return 'latest'
    if (isId(Number(text)) && /^\d+$/.test(text)) return Number(text)
    throw new RegistryError(
      'INVALID_VERSION',
      `Cannot use version ${quote(text)}: expected 1 to ${SCHEMA_ID_MAX}, or "latest"`,
    )
  }

  get hasVersion(): boolean {
    return this.#parameters.has('version')
  }

  get id(): number {
    const text = this.#parameters.get('id') ?? ''
    if (/^\d{1,10}$/.test(text)) return Number(text)
    throw new RegistryError('SCHEMA_NOT_FOUND', `Cannot find schema ${quote(text)}`)
  }

  text(name: string): string {
    return this.#query.get(name) ?? ''
  }

  texts(name: string): string[] {
    return this.#query.getAll(name)
  }

  /** Reads a boolean query parameter. Case is ignored, because Python's client writes `True` and `False`. */
  flag(name: string): boolean {
    const text = this.text(name).toLowerCase()
    if (text === 'true' || text === 'false' || text === '') return text === 'true'
    throw new RegistryError(
      'BAD_REQUEST',
      `Cannot use ${name}=${quote(this.text(name))}: expected true or false`,
    )
  }

  /** Applies `offset` and `limit`, and takes no more items than that needs. */
  page<T>(items: Iterable<T>, defaultLimit = Infinity): T[] {
    const [offset, limit] = [Math.max(0, this.#integer('offset') ?? 0), this.#integer('limit') ?? -1]
    const end = offset + (limit < 0 ? defaultLimit : limit)
    const taken: T[] = []
    let index = 0
    for (const item of items) {
      if (index >= end) break
      if (index++ >= offset) taken.push(item)
    }
    return taken
  }

  get body(): JsonObject {
    return (this.#body ??= parseBody(this.#bytes))
  }

  /** Reads an optional body field that must have one of these values, ignoring case. */
  choice<T extends string>(name: string, choices: readonly T[], error: ErrorName): T | undefined {
    const value = this.body[name] ?? undefined
    const found = choices.find((choice) => typeof value === 'string' && choice === value.toUpperCase())
    if (found !== undefined || value === undefined) return found
    throw new RegistryError(
      error,
      `Cannot use ${quote(value)} as "${name}": expected one of ${choices.join(', ')}`,
    )
  }

  /** An ID or version in the body. Clients send 0 or -1 for none. */
  number(name: string): number | null {
    const value = this.body[name] ?? 0
    if (value === 0 || value === -1) return null
    if (isId(value)) return value
    throw new RegistryError(
      'BAD_REQUEST',
      `Cannot use ${quote(value)} as "${name}": expected 1 to ${SCHEMA_ID_MAX}`,
    )
  }

  /**
   * Rejects a request that sets any of these unsupported fields. Silently dropping a setting, such as a rule that encrypts a
   * field, would be worse.
   */
  refuseFields(names: readonly string[], error: ErrorName): void {
    const name = names.find((one) => isSet(withoutNulls(this.body[one], 0)))
    if (name !== undefined) throw new RegistryError(error, `Cannot use "${name}": it is not supported`)
  }

  get schema(): SchemaInput {
    const { schema = null, references } = this.body
    const [metadata, ruleSet] = [this.#extra('metadata'), this.#extra('ruleSet')]
    const isOmitted = schema === null && (metadata !== undefined || ruleSet !== undefined)
    if (!isOmitted && (typeof schema !== 'string' || schema.trim() === ''))
      throw invalidSchema(`"schema" must be its text as a string, found ${quote(this.body['schema'])}`)
    const { subject } = this
    if (withoutContext(subject) === '')
      throw new RegistryError(
        'INVALID_SUBJECT',
        `Cannot use subject ${quote(subject)}: it names only a context`,
      )
    return {
      subject,
      metadata,
      ruleSet,
      type: this.choice('schemaType', SCHEMA_TYPES, 'INVALID_SCHEMA') ?? 'AVRO',
      text: typeof schema === 'string' ? cleanText(schema) : null,
      references: parseReferences(references ?? []),
      // Treat `normalize=false` as unset. Clients send it by default, and it must not override the subject's config.
      normalizes: this.flag('normalize') || undefined,
    }
  }

  /** The versions that a dry run of an import treats as already written. */
  get assumed(): AssumedVersion[] {
    const { assumed = [] } = this.body
    const invalid = new RegistryError(
      'BAD_REQUEST',
      `Cannot use "assumed": expected up to ${IMPORTS_MAX} versions`,
    )
    if (!isList(assumed) || assumed.length > IMPORTS_MAX) throw invalid
    return assumed.map((item) => {
      const {
        subject,
        version,
        id,
        schema,
        schemaType = 'AVRO',
        references = [],
      } = isObject(item) ? item : {}
      const type = SCHEMA_TYPES.find((one) => one === schemaType)
      if (
        typeof subject !== 'string' ||
        typeof schema !== 'string' ||
        !isId(version) ||
        !isId(id) ||
        type === undefined
      )
        throw invalid
      return {
        subject: inContext(subject, ''),
        version,
        id,
        type,
        text: schema,
        references: parseReferences(references),
        isDeleted: false,
      }
    })
  }

  /** Reads the body's `metadata` or `ruleSet` field as canonical JSON. Null if it is empty, and undefined if it is omitted. */
  #extra(name: string): string | null | undefined {
    const value = withoutNulls(this.body[name], 0)
    if (value === undefined || value === null) return undefined
    if (isObject(value) ? isEmpty(value) : !isSet(value)) return null
    if (!isObject(value)) throw invalidSchema(`"${name}" must be an object, found ${quote(value)}`)
    const text = stringifyJson(value, { sortsKeys: true })
    if (text.length > EXTRAS_LENGTH_MAX)
      throw invalidSchema(`"${name}" has more than ${EXTRAS_LENGTH_MAX} characters`)
    // Reject numbers that a double would change, because responses and clients parse them as doubles.
    if (
      hasNumber(value) &&
      stringifyJson(withoutNulls(this.#exactField(name), 0), { sortsKeys: true }) !== text
    )
      throw invalidSchema(`"${name}" has a number that a double would change; give it as a string`)
    return text
  }

  #exactField(name: string): unknown {
    try {
      return (parseJson(decodeText(this.#bytes), SCHEMA_DEPTH_MAX, { numbers: 'exact' }) as JsonObject)[name]
    } catch (error) {
      if (!(error instanceof SchemaFault)) throw error
      throw new RegistryError('BAD_REQUEST', `Cannot read the request body: ${error.message}`)
    }
  }

  #integer(name: string): number | null {
    const text = this.text(name)
    if (text === '' || /^-?\d{1,10}$/.test(text)) return text === '' ? null : Number(text)
    throw new RegistryError('BAD_REQUEST', `Cannot use ${name}=${quote(text)}: expected an integer`)
  }
}

function decodeSubject(encoded: string): string {
  try {
    return decodeURIComponent(encoded)
  } catch {
    throw new RegistryError(
      'INVALID_SUBJECT',
      `Cannot use subject ${quote(encoded)}: its percent-encoding is invalid`,
    )
  }
}

function checkSubject(subject: string): string {
  const invalid = (cause: string): RegistryError =>
    new RegistryError('INVALID_SUBJECT', `Cannot use subject ${quote(subject)}: ${cause}`)
  if (subject.length > SUBJECT_LENGTH_MAX) throw invalid(`it has more than ${SUBJECT_LENGTH_MAX} characters`)
  if (/\p{Cc}|^\.\.?$/u.test(subject)) throw invalid('it is a dot or two, or has a control character')
  const name = withoutContext(subject)
  if (name.startsWith(':.')) throw invalid('expected one context, as in :.CONTEXT:NAME')
  return subject
}

function isSet(value: unknown): boolean {
  return isObject(value) || isList(value)
    ? Object.values(value).some(isSet)
    : value !== undefined && value !== null && value !== false && value !== ''
}

/** Whether a value holds only empty objects and lists. Clients send `{}` or `{"properties":{}}` to mean "none". */
function isEmpty(value: unknown): boolean {
  return (isObject(value) || isList(value)) && Object.values(value).every(isEmpty)
}

function hasNumber(value: unknown): boolean {
  return isObject(value) || isList(value) ? Object.values(value).some(hasNumber) : typeof value === 'number'
}

/** Removes null fields recursively, because clients differ in whether they send an absent field as null. */
function withoutNulls(value: unknown, depth: number): unknown {
  if (depth > SCHEMA_DEPTH_MAX)
    throw new RegistryError(
      'BAD_REQUEST',
      `Cannot read the request body: it is nested more than ${SCHEMA_DEPTH_MAX} levels deep`,
    )
  if (isList(value)) return value.map((item) => withoutNulls(item, depth + 1))
  if (!isObject(value)) return value
  const entries = Object.entries(value).filter(([, item]) => item !== null)
  return Object.fromEntries(entries.map(([key, item]) => [key, withoutNulls(item, depth + 1)]))
}

function parseBody(bytes: Uint8Array): JsonObject {
  const invalid = (cause: string): RegistryError =>
    new RegistryError('BAD_REQUEST', `Cannot read the request body: ${cause}`)
  const text = decodeText(bytes)
  const fault = findTextFault(text, isDecodable(bytes) ? 'decodedValue' : 'value')
  if (fault !== null) throw new RegistryError('BAD_REQUEST', describeTextFault('the request body', fault))
  if (countValues(text) > BODY_VALUES_MAX)
    throw invalid(`it has more than ${BODY_VALUES_MAX} values; "schema" must be a string`)
  let body: unknown
  try {
    body = JSON.parse(text)
  } catch (error) {
    throw invalid(`it is not JSON (${(error as Error).message})`)
  }
  if (!isObject(body)) throw invalid('expected a JSON object')
  return body
}

function countValues(text: string): number {
  let count = 0
  for (let index = 0, isInString = false; index < text.length; index++) {
    const character = text[index]
    if (character === '"') isInString = !isInString
    else if (isInString && character === '\\') index++
    else if (!isInString && (character === ',' || character === '[' || character === '{')) count++
  }
  return count
}

function parseReferences(value: unknown): SchemaReference[] {
  if (!isList(value) || value.length > IMPORTS_MAX)
    throw invalidSchema(`"references" must be an array of at most ${IMPORTS_MAX} items`)
  const byName = new Map<string, SchemaReference>()
  for (const [index, item] of value.entries()) {
    const { name, subject, version } = isObject(item) ? item : {}
    if (
      typeof name !== 'string' ||
      name === '' ||
      name.length > REFERENCE_NAME_LENGTH_MAX ||
      typeof subject !== 'string' ||
      !(isId(version) || version === -1)
    )
      throw invalidSchema(
        `reference ${index} needs a "name" of at most ${REFERENCE_NAME_LENGTH_MAX} characters, a "subject" and a "version"`,
      )
    const earlier = byName.get(name)
    if (earlier !== undefined && (earlier.subject !== subject || earlier.version !== version))
      throw invalidSchema(`two references have the name ${quote(name)}`)
    byName.set(name, { name, subject, version })
  }
  return [...byName.values()]
}

function isId(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= SCHEMA_ID_MAX
}
