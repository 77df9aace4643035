/** Seeded pairs of schemas. Both are drawn from the same random choices, of which the second changes a few. */

export class Choices {
  #state
  #noise

  constructor(seed, noise = null) {
    this.#state = Math.imul(seed, 0x9e3779b1) | 1
    this.#noise = noise
  }

  below(count) {
    this.#state ^= this.#state << 13
    this.#state ^= this.#state >>> 17
    this.#state ^= this.#state << 5
    return (this.#noise?.below(14) === 0 ? this.#noise.below(1 << 20) : this.#state >>> 8) % count
  }

  pick(items) {
    return items[this.below(items.length)]
  }

  /** Independent choices for a part, so that a change in it leaves its siblings alone. */
  fork() {
    const [noise] = [this.#noise, (this.#noise = null)]
    const child = new Choices(this.below(1 << 24), noise)
    this.#noise = noise
    return child
  }
}

export function pairOf(generate, seed) {
  return [generate(new Choices(seed)), generate(new Choices(seed, new Choices(~seed)))]
}

const AVRO_DEFAULTS = {
  null: null,
  boolean: true,
  int: 1,
  long: 2,
  float: 1.5,
  double: 2.5,
  bytes: 'b',
  string: 's',
}

export function avroSchema(random, path = 'R', depth = 0, kind = 'record') {
  const parts = [random.fork(), random.fork(), random.fork()]
  const named = () => {
    const [name, namespace] = [path + random.pick(['', '', '', '', 'x']), random.pick(['a', 'a', 'b'])]
    return {
      name,
      namespace,
      ...(random.below(3) === 0 && { aliases: [name === path ? `${path}x` : `a.${path}`] }),
    }
  }
  const kinds = [
    ...Object.keys(AVRO_DEFAULTS),
    'enum',
    'fixed',
    ...(depth < 3 ? ['record', 'array', 'map', 'union', 'union'] : []),
  ]
  const inner = (index) => avroSchema(parts[index], path + index, depth + 1, parts[index].pick(kinds))
  if (kind === 'array' || kind === 'map')
    return { type: kind, [kind === 'map' ? 'values' : 'items']: inner(0) }
  if (kind === 'fixed') return { type: kind, ...named(), size: 1 + random.below(2) }
  if (kind === 'enum')
    return {
      type: kind,
      ...named(),
      symbols: ['A', 'B', 'C'].slice(0, 1 + random.below(3)),
      ...(random.below(3) === 0 && { default: 'A' }),
    }
  if (kind === 'union') {
    const branches = [0, 1, 2]
      .slice(random.below(3))
      .map(inner)
      .filter((branch) => !Array.isArray(branch))
    return [
      ...new Map(
        [...branches, 'null'].map((branch) => [branch.name ?? branch.type ?? branch, branch]),
      ).values(),
    ]
  }
  if (kind !== 'record') return kind
  const head = named()
  const fields = [0, 1, 2].flatMap((index) => {
    const [type, isAbsent, hasDefault, isRenamed, hasAlias] = [
      inner(index),
      ...[5, 2, 6, 2].map((count) => random.below(count) === 0),
    ]
    const fallback = Array.isArray(type) ? AVRO_DEFAULTS[type[0]] : AVRO_DEFAULTS[type]
    const [name, alias] = isRenamed ? [`g${index}`, `f${index}`] : [`f${index}`, `g${index}`]
    return isAbsent
      ? []
      : [
          {
            name,
            type,
            ...(hasDefault && fallback !== undefined && { default: fallback }),
            ...(hasAlias && { aliases: [alias] }),
          },
        ]
  })
  if (random.below(4) === 0)
    fields.push({ name: 'next', type: ['null', `${head.namespace}.${head.name}`], default: null })
  return { type: kind, ...head, fields }
}

const PROTO_TYPES =
  'int32 int64 uint32 uint64 bool E sint32 sint64 string bytes fixed32 sfixed32 fixed64 sfixed64 float double N'.split(
    ' ',
  )

export function protoSchema(random) {
  const isOld = random.fork().below(2) === 0
  const message = (name, choices, types) => {
    const fields = [1, 2, 3, 4].map((number) => ({
      text: `${choices.pick(types)} f${number} = ${number};`,
      label: choices.pick([
        isOld ? 'optional' : '',
        'optional',
        'repeated',
        'oneof',
        'oneof',
        'absent',
        isOld ? 'required' : '',
      ]),
    }))
    const members = fields.filter(({ label }) => label === 'oneof').map(({ text }) => text)
    const plain = fields
      .filter(({ label }) => label !== 'oneof' && label !== 'absent')
      .map(({ label, text }) => `${label} ${text}`)
    return `message ${name} { ${plain.join(' ')} ${members.length === 0 ? '' : `oneof o { ${members.join(' ')} }`} }`
  }
  return `syntax = "proto${isOld ? 2 : 3}"; ${message('M', random.fork(), PROTO_TYPES)} ${message('N', random.fork(), PROTO_TYPES.slice(0, -1))} enum E { Z = 0; O = 1; }`
}

export function jsonSchema(random, depth = 0) {
  const parts = Array.from({ length: 4 }, () => random.fork())
  const inner = (index) => jsonSchema(parts[index], depth + 1)
  const maybe = (keyword, values) => {
    const [isSet, value] = [random.below(3) === 0, random.pick(values)]
    return isSet ? { [keyword]: value } : {}
  }
  const leaves = [
    () => ({
      type: random.pick(['integer', 'number', ['number', 'null']]),
      ...maybe('minimum', [0, 1]),
      ...maybe('exclusiveMinimum', [0, 1]),
      ...maybe('maximum', [1, 4]),
      ...maybe('multipleOf', [1, 2, 4]),
    }),
    () => ({
      type: random.pick(['string', ['string', 'boolean']]),
      ...maybe('minLength', [1, 2]),
      ...maybe('maxLength', [1, 2]),
      ...maybe('pattern', ['^a', 'b$']),
    }),
    () => ({ enum: [1, 'a', null, 2].slice(random.below(4)) }),
    () => random.pick([true, {}, { const: 'a' }, { type: 'null' }]),
  ]
  const object = () => ({
    type: 'object',
    properties: Object.fromEntries(
      ['a', 'b'].flatMap((name, index) => (random.below(4) === 0 ? [] : [[name, inner(index)]])),
    ),
    ...maybe('required', [['a'], ['b'], ['a', 'b']]),
    ...maybe('patternProperties', [{ '^[bc]': inner(2) }, { '^c': inner(2) }]),
    ...maybe(random.pick(['additionalProperties', 'additionalProperties', 'unevaluatedProperties']), [
      false,
      false,
      inner(3),
    ]),
    ...maybe('maxProperties', [1, 2]),
  })
  const branches = [
    object,
    object,
    () => ({
      type: 'array',
      ...maybe('items', [inner(0), false]),
      ...maybe('prefixItems', [[inner(1)], [inner(1), inner(2)]]),
      ...maybe('maxItems', [1, 2]),
      ...maybe('uniqueItems', [true, false]),
    }),
    () => ({
      [random.pick(['anyOf', 'oneOf', 'oneOf', 'allOf'])]: [0, 1, 2].slice(random.below(2)).map(inner),
    }),
    () =>
      random.pick([
        { not: inner(0) },
        { if: inner(0), then: inner(1) },
        { type: 'object', properties: { a: { $ref: '#' }, b: inner(0) } },
      ]),
  ]
  return random.pick(depth === 0 ? branches : depth < 2 ? [...leaves, ...leaves, ...branches] : leaves)()
}

export function jsonDocument(random, depth = 0) {
  const kind = random.below(depth < 3 ? (depth === 0 ? 4 : 7) : 1)
  if (kind === 1) return Array.from({ length: random.below(4) }, () => jsonDocument(random, depth + 1))
  if (kind === 2 || kind === 3)
    return Object.fromEntries(
      ['a', 'b', 'c', 'd'].flatMap((name) =>
        random.below(5) < 2 ? [[name, jsonDocument(random, depth + 1)]] : [],
      ),
    )
  return random.pick([null, true, -1, 0, 0.5, 1, 2, 3, 4, 8, '', 'a', 'b', 'ab', 'abc'])
}
