/** Builds serializers and deserializers from a registry's schemas and their references. */
import { loadModule } from '../../base/module-loads.ts'
import { canCompile } from '../../protocol/schema/engine.ts'
import { schemaIdAt } from '../../records/schema-id.ts'
import { parseJson, stringifyJson } from '../../schemas/core/exact-json.ts'
import type { FormatCodecs } from '../../schemas/core/format.ts'
import { IMPORTS_MAX, VALUE_DEPTH_MAX } from '../../schemas/core/limits.ts'
import { SchemaFault } from '../../schemas/core/schema-fault.ts'
import type { SchemaReference, SchemaSource, SchemaType } from '../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../schemas/core/subject-contexts.ts'
import { ValueWriter } from '../../schemas/core/value-writer.ts'
import type { ValueStyle } from '../../schemas/core/values.ts'
import { abortable } from '../abortable-waits.ts'
import { checkOptions, oneOf } from '../check-options.ts'
import { ClientError, codecError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { SCHEMA_ID_HOLDER, SchemaIdGuard } from '../producer/schema-id-guard.ts'
import { orNull, toBody, toSchema } from './rest-shapes.ts'
import { SchemaDecoders } from './schema-decoders.ts'
import type { SchemaRegistry } from './schema-registry.ts'
import type {
  DecodedJson,
  RegisteredSchema,
  SchemaCallOptions,
  SchemaDeserializer,
  SchemaDeserializerOptions,
  SchemaSerde,
  SchemaSerdeOptions,
} from './schema-types.ts'
import { DESERIALIZER_OPTIONS, SERDE_OPTIONS } from './serde-options.ts'
import { SerializerId, type FindId } from './serializer-id.ts'
import { findRuleRefusal } from './write-rules.ts'

const CODECS: Readonly<Record<SchemaType, () => Promise<FormatCodecs>>> = {
  AVRO: async () => (await import('../../schemas/avro/avro-codecs.ts')).avroCodecs,
  PROTOBUF: async () => (await import('../../schemas/protobuf/proto-codecs.ts')).protoCodecs,
  JSON: async () => (await import('../../schemas/json/json-codecs.ts')).jsonCodecs,
}

const JSON_STYLE: ValueStyle = { isJson: true, usesBigInt: false }

/**
 * The shared `SerializerId`s, by client and then by registry, subject and schema. Serializers that an application creates for
 * each request thus share one.
 */
const serializerIds = new WeakMap<Cluster, Map<string, SerializerId>>()

export class SchemaSerdes {
  readonly #registry: SchemaRegistry
  readonly #cluster: Cluster
  /** Null for the cluster's own registry. */
  readonly #url: string | null
  /** Returns the registry of another client's cluster. */
  readonly #registryOf: (cluster: Cluster) => SchemaRegistry
  readonly #jsonDecoders: SchemaDecoders

  constructor(
    registry: SchemaRegistry,
    cluster: Cluster,
    url: string | null,
    registryOf: (cluster: Cluster) => SchemaRegistry,
  ) {
    this.#registryOf = registryOf
    this.#url = url
    this.#registry = registry
    this.#cluster = cluster
    this.#jsonDecoders = this.#decoders(null, JSON_STYLE, undefined)
  }

  async serde<T>(options: SchemaSerdeOptions): Promise<SchemaSerde<T>> {
    checkOptions('the options of a serde', options, SERDE_OPTIONS)
    const style = styleOf(options)
    const { holder, source, encode } = await this.#encoder(await this.#resolve(options), options, style)
    const serialize = (value: T | null): Uint8Array | null => (value === null ? null : encode(value))
    return {
      get id() {
        return holder.id
      },
      serialize: Object.assign(serialize as SchemaSerde<T>['serialize'], { [SCHEMA_ID_HOLDER]: holder }),
      ...this.#deserializer<T>(source, style, options),
    }
  }

  async deserializer<T>(options: SchemaDeserializerOptions): Promise<SchemaDeserializer<T>> {
    checkOptions('the options of a deserializer', options, DESERIALIZER_OPTIONS)
    const style = styleOf(options)
    if (options.reader === undefined) return this.#deserializer<T>(null, style, options)
    const reader = await this.#sourceOf(toSchema(0, toBody(options.reader)), options)
    const codecs = await loadCodecs(reader.type, true)
    // Validate the reader schema now. Otherwise an invalid one would make every record fail to decode.
    checked('use the reader schema', () => codecs.decoder(reader, reader, style), 'CLIENT_BAD_ARGUMENT')
    return this.#deserializer<T>(reader, style, options)
  }

  async toJson(bytes: Uint8Array, options: SchemaCallOptions): Promise<DecodedJson | null> {
    const id = schemaIdAt(bytes, 0, bytes.length)
    return orNull(
      this.#jsonDecoders.fetchAndDecode(bytes, options).then((value) => ({ id, json: stringifyJson(value) })),
    )
  }

  async jsonEncoder(options: SchemaSerdeOptions): Promise<(json: string) => Uint8Array> {
    checkOptions('the options of a JSON encoder', options, SERDE_OPTIONS)
    const schema = await this.#resolve(options)
    const refusal = findRuleRefusal(schema)
    if (refusal !== null) throw refusal
    const { source, encode } = await this.#encoder(schema, options, JSON_STYLE)
    const numbers = source.type === 'JSON' ? 'written' : 'exact'
    return (json) => encode(checked('parse the value', () => parseJson(json, VALUE_DEPTH_MAX, { numbers })))
  }

  async #encoder(
    { id, ...schema }: RegisteredSchema,
    options: SchemaSerdeOptions,
    style: ValueStyle,
  ): Promise<{ holder: SerializerId; source: SchemaSource; encode: (value: unknown) => Uint8Array }> {
    const { generation } = this.#cluster
    const source = await this.#sourceOf(schema, options)
    const codecs = await loadCodecs(source.type, !style.isJson)
    const write = checked(
      `use schema ${id}`,
      () => codecs.encoder(source, { ...style, message: options.message }),
      'CLIENT_BAD_ARGUMENT',
    )
    const guard = SchemaIdGuard.of(this.#cluster)
    // If the client has moved to another cluster, first let the existing serializers look up their schema IDs again. Otherwise a
    // record of this new serializer could be mistaken for one with an outdated ID.
    const checking = guard.check()
    if (checking !== null) await abortable(checking, `Cannot use schema ${id}`, options.signal)
    const holder = this.#holderOf(options, schema, source)
    holder.set(id)
    guard.add(holder, generation)
    const writer = new ValueWriter()
    // Refuse each value, and not the serde, because that also decodes.
    const refusal = findRuleRefusal({ id, ...schema })
    const encode = (value: unknown): Uint8Array => {
      if (refusal !== null) throw refusal
      writer.position = 0
      writer.raw(holder.prefix)
      try {
        write(writer, value)
      } catch (error) {
        throw toClientError(`encode the value with schema ${holder.id}`, error, 'CLIENT_BAD_FORMAT')
      }
      return writer.toBytes()
    }
    return { holder, source, encode }
  }

  #holderOf(
    options: SchemaSerdeOptions,
    schema: Omit<RegisteredSchema, 'id'>,
    source: SchemaSource,
  ): SerializerId {
    const { subject, timeoutMs, normalize } = options
    const registers = options.schema !== undefined && options.register !== false
    const holders = serializerIds.get(this.#cluster) ?? new Map<string, SerializerId>()
    const key = JSON.stringify([this.#url, subject, registers, source, schema.metadata, schema.ruleSet])
    const find: FindId = async (cluster, lastId, mayBeCentral, signal) => {
      const callOptions = { subject, timeoutMs, signal }
      const serdes =
        cluster === this.#cluster
          ? this
          : new SchemaSerdes(this.#registryOf(cluster), cluster, null, this.#registryOf)
      // Compare the references' contents too, because equal text may refer to versions that differ between the registries.
      const isSame = async (found: RegisteredSchema, text = found.schema): Promise<boolean> =>
        JSON.stringify({ ...(await serdes.#sourceOf(found, callOptions)), text }) === JSON.stringify(source)
      // The other registry may have a write rule for the same text. A schema that had one before has encoded nothing.
      const idOf = (found: RegisteredSchema): number => {
        const refusal = findRuleRefusal(found)
        if (refusal !== null && findRuleRefusal({ ...schema, id: lastId }) === null) throw refusal
        return found.id
      }
      const last = await orNull(serdes.#registry.getSchema(lastId, callOptions))
      if (last !== null && (await isSame(last))) return idOf(last)
      const wanted = { ...schema, ...callOptions, normalize, version: undefined }
      const found = await (mayBeCentral && last === null
        ? orNull(serdes.#resolve({ ...wanted, register: false }))
        : serdes.#resolve({ ...wanted, register: registers }))
      if (found === null) return null
      if (await isSame(found, source.text)) return idOf(found)
      const message = `Cannot use schema ${found.id} of '${subject}': it refers to other schemas than before`
      throw new ClientError('CLIENT_BAD_FORMAT', message)
    }
    const holder = holders.get(key) ?? new SerializerId(this.#cluster, this.#url !== null, find)
    serializerIds.set(this.#cluster, holders.set(key, holder))
    return holder
  }

  async #resolve(options: SchemaSerdeOptions): Promise<RegisteredSchema> {
    const { subject, schema, version, register = true, timeoutMs, signal } = options
    const call = { timeoutMs, signal }
    if (schema === undefined) return this.#registry.getVersion(subject, version, call)
    if (version !== undefined)
      throw new ClientError('CLIENT_BAD_ARGUMENT', 'Cannot use both schema and version: give one of them')
    const { type, references, normalize, metadata, ruleSet } = options
    const definition = { type, schema, references, normalize, metadata, ruleSet }
    if (!register) return this.#registry.lookUp(subject, definition, call)
    return this.#registry.getSchema(await this.#registry.register(subject, definition, call), {
      ...call,
      subject,
    })
  }

  #deserializer<T>(
    reader: SchemaSource | null,
    style: ValueStyle,
    { timeoutMs, subject }: SchemaDeserializerOptions,
  ): SchemaDeserializer<T> {
    const decoders = this.#decoders(reader, style, subject)
    return {
      deserialize: (bytes) => (bytes === null ? null : (decoders.decode(bytes) as T)),
      decode: (bytes) => decoders.fetchAndDecode(bytes, { timeoutMs }) as Promise<T>,
    }
  }

  #decoders(reader: SchemaSource | null, style: ValueStyle, subject: string | undefined): SchemaDecoders {
    return new SchemaDecoders(this.#cluster, async (id, callOptions) => {
      const options = { ...callOptions, subject }
      const writer = await this.#sourceOf(await this.#registry.getSchema(id, options), options)
      const attempt = `decode the value with schema ${id}`
      if (reader !== null && reader.type !== writer.type)
        throw new ClientError(
          'CLIENT_BAD_FORMAT',
          `Cannot ${attempt}: it is ${writer.type}, and the reader's schema is ${reader.type}`,
        )
      const codecs = await loadCodecs(writer.type, reader !== null)
      const decode = checked(attempt, () => codecs.decoder(writer, reader, style))
      return (bytes, start) => {
        try {
          return decode(bytes, start)
        } catch (error) {
          throw toClientError(attempt, error, 'CLIENT_BAD_FORMAT')
        }
      }
    })
  }

  /** Fetches what the schema references, directly or not. */
  async #sourceOf(
    { type, schema, references, messageIndexes }: Omit<RegisteredSchema, 'id'>,
    { timeoutMs, signal, subject: own = '' }: SchemaDeserializerOptions,
  ): Promise<SchemaSource> {
    const imports: { name: string; text: string }[] = []
    const seen = new Set<string>()
    const visit = async (all: readonly SchemaReference[], context: string): Promise<void> => {
      for (const { name, subject, version } of all) {
        if (seen.has(name)) continue
        if (seen.add(name).size > IMPORTS_MAX)
          throw new ClientError(
            'CLIENT_BAD_FORMAT',
            `Cannot use a schema with more than ${IMPORTS_MAX} references`,
          )
        const qualified = context === '' ? subject : inContext(subject, context)
        const imported = await this.#registry.getVersion(qualified, version, {
          timeoutMs,
          signal,
          deleted: version !== -1,
        })
        await visit(imported.references, contextOf(qualified))
        imports.push({ name, text: imported.schema })
      }
    }
    await visit(references, contextOf(own))
    return { type, text: schema, imports, messageIndexes }
  }
}

/** @param validates - Whether the codecs will validate a program's values. Only then does the compiler of JSON Schema repay its loading. */
function loadCodecs(type: SchemaType, validates: boolean): Promise<FormatCodecs> {
  // `canCompile` is a constant in the bundles for browsers, which therefore have no compiler.
  const load = canCompile && validates && type === 'JSON' ? loadCompilingCodecs : CODECS[type]
  return loadModule(load).catch((error: unknown) => {
    throw codecError(`Cannot load the codec for ${type}`, toError(error))
  })
}

async function loadCompilingCodecs(): Promise<FormatCodecs> {
  const { jsonCodecsWith } = await import('../../schemas/json/json-codecs.ts')
  return jsonCodecsWith((await import('../../schemas/json/compile-check.ts')).compileCheck)
}

function styleOf({ int64 = 'auto' }: Pick<SchemaDeserializerOptions, 'int64'>): ValueStyle {
  return { isJson: false, usesBigInt: oneOf('int64', int64, ['auto', 'bigint']) === 'bigint' }
}

type FaultCode = 'CLIENT_BAD_FORMAT' | 'CLIENT_BAD_ARGUMENT'

function checked<T>(attempt: string, run: () => T, code: FaultCode = 'CLIENT_BAD_FORMAT'): T {
  try {
    return run()
  } catch (error) {
    throw toClientError(attempt, error, code)
  }
}

function toClientError(attempt: string, error: unknown, code: FaultCode): ClientError {
  return new ClientError(
    code,
    `Cannot ${attempt}: ${toError(error).message}`,
    error instanceof SchemaFault ? {} : { cause: error },
  )
}
