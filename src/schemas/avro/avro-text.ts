/** Prints an Avro schema in compact form: without white space or repeated namespaces, and with `"int"` for `{"type":"int"}`. */
import { stringifyJson, type JsonObject } from '../core/exact-json.ts'
import { splitName, type AvroField, type AvroNamed, type AvroSchema, type AvroType } from './avro-schema.ts'

/**
 * @param normalizes - Also sorts aliases and custom attributes.
 * @param roundsNumbers - Rounds numbers to doubles.
 */
export function printAvro(
  { root, imported }: AvroSchema,
  normalizes: boolean,
  roundsNumbers = false,
): string {
  const printed = new Set<AvroNamed>(imported)

  /** Prints an object with the specification's attributes in a fixed order, followed by custom attributes. */
  function object(known: JsonObject, json: JsonObject): string {
    const others = Object.entries(json).filter(([key]) => !Object.hasOwn(known, key))
    if (normalizes) others.sort(([a], [b]) => (a < b ? -1 : 1))
    const members = [
      ...Object.entries(known).flatMap(([key, text]) => (typeof text === 'string' ? `"${key}":${text}` : [])),
      ...others.map(([key, item]) => `${JSON.stringify(key)}:${value(item)!}`),
    ]
    return `{${members.join(',')}}`
  }
  function value(item: unknown): string | undefined {
    return item === undefined ? undefined : stringifyJson(item, { sortsKeys: normalizes, roundsNumbers })
  }
  function aliases(names: readonly string[]): string | undefined {
    return names.length === 0 ? undefined : value(normalizes ? names.toSorted() : names)
  }
  function field({ name, type, aliases: names, json }: AvroField, namespace: string): string {
    const known = {
      name: value(name),
      type: print(type, namespace),
      doc: value(json['doc']),
      default: value(json['default']),
      order: json['order'] === 'ascending' ? undefined : value(json['order']),
      aliases: aliases(names),
    }
    return object(known, json)
  }
  function named(type: AvroNamed, outer: string): string {
    const { namespace, name } = splitName(type.name)
    if (printed.has(type)) return JSON.stringify(relative(type.name, outer))
    printed.add(type)
    const known = {
      type: value(type.json['type']),
      name: value(name),
      namespace: namespace === outer ? undefined : value(namespace),
      doc: value(type.json['doc']),
      ...(type.kind === 'record' && {
        fields: `[${type.fields.map((one) => field(one, namespace)).join(',')}]`,
      }),
      ...(type.kind === 'enum' && { symbols: value(type.symbols), default: value(type.json['default']) }),
      ...(type.kind === 'fixed' && { size: value(type.size) }),
      aliases: aliases(
        type.aliases.map((alias) =>
          namespace !== '' && !alias.includes('.') ? `.${alias}` : relative(alias, namespace),
        ),
      ),
    }
    return object(known, type.json)
  }
  function print(type: AvroType, namespace: string): string {
    if ('name' in type) return named(type, namespace)
    if (type.kind === 'union') return `[${type.branches.map((branch) => print(branch, namespace)).join(',')}]`
    const kind = `"${type.kind}"`
    if ('items' in type)
      return object(
        { type: kind, [type.kind === 'map' ? 'values' : 'items']: print(type.items, namespace) },
        type.json,
      )
    return Object.keys(type.json).length <= 1 ? kind : object({ type: kind }, type.json)
  }

  return print(root, '')
}

/** Drops the namespace if it equals `outer`. A name such as `a.string` stays qualified, because `string` would mean the primitive type. */
function relative(fullName: string, outer: string): string {
  const { namespace, name } = splitName(fullName)
  return namespace === outer && !/^(null|boolean|int|long|float|double|bytes|string)$/.test(name)
    ? name
    : fullName
}
