/** A value is stored exactly or refused, and a schema's own numbers keep their digits. */
import { describe, expect, it } from 'vitest'
import { parseJson, stringifyJson } from '../../src/schemas/core/exact-json.ts'
import { SchemaFault } from '../../src/schemas/core/schema-fault.ts'
import { ValueWriter } from '../../src/schemas/core/value-writer.ts'
import { protoCodecs } from '../../src/schemas/protobuf/proto-codecs.ts'
import { runSchemaJob } from '../../src/schemas/run-schema-job.ts'
import { seedFromEnv } from '../support/seed.ts'
import { exactCase, isKept, scalarOf } from './exact-values.ts'
import { decode, encode, encodeJson, findings, parse, proto3, record, sourceOf } from './support.ts'

const SEED = seedFromEnv('exact values')
const ROUNDS = Number(process.env.ROUNDS ?? 400)

/** What protoc's `--descriptor_set_out` holds for `message A { map<string, string> m = 1; message B {} }`. */
const WITH_JSON_NAMES =
  'CgdhLnByb3RvIlcKAUESFwoBbRgBIAMoCzIJLkEuTUVudHJ5UgFtGjQKBk1FbnRyeRIQCgNrZXkYASABKAlSA2tleRIUCgV2YWx1ZRgCIAEoCVIFdmFsdWU6AjgBGgMKAUJiBnByb3RvMw=='

const toJson = (type, schema, bytes) => stringifyJson(decode(type, schema, bytes, { isJson: true }))
const roundTrip = (type, schema, json) => toJson(type, schema, encodeJson(type, schema, json))
function unlessRefused(run) {
  try {
    return run()
  } catch (error) {
    if (error instanceof SchemaFault) return null
    throw error
  }
}

it('decodes what was encoded from JSON, or refuses to encode it', () => {
  const counts = { kept: 0, refused: 0 }
  for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
    const one = exactCase(seed)
    for (const value of one.values) {
      const bytes = unlessRefused(() => encodeJson(one.type, one.schema, `{"v":${value}}`))
      counts[bytes === null ? 'refused' : 'kept']++
      if (bytes === null) continue
      const json = toJson(one.type, one.schema, bytes)
      expect(isKept(one, value, scalarOf(json)), `${value} became ${json} in ${one.schema}`).toBe(true)
      // What a union has rounded may then fit its decimal branch.
      if (one.schema.includes('decimal') && !isKept({ rounds: one.rounds }, value, scalarOf(json))) continue
      expect(encodeJson(one.type, one.schema, json), `${json} in ${one.schema}`).toEqual(bytes)
    }
  }
  expect(Math.min(counts.kept, counts.refused)).toBeGreaterThan(2 * ROUNDS)
})

it('decodes what was encoded from JavaScript values, or refuses to encode it', () => {
  let count = 0
  for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
    const one = exactCase(seed)
    for (const v of one.values.map((text) => parseJson(text, 1))) {
      const bytes = unlessRefused(() => encode(one.type, one.schema, { v }))
      if (bytes === null) continue
      count++
      const json = stringifyJson(decode(one.type, one.schema, bytes))
      // JavaScript has no type for a float, so 0.1 reads as the double that is closest to that float.
      const isFloat = typeof v === 'number' && !Number.isSafeInteger(v) && json.includes('"float"')
      const rounds = isFloat ? 'float' : (one.roundsInJavaScript ?? one.rounds)
      expect(
        isKept({ ...one, rounds }, stringifyJson(v), scalarOf(json)),
        `${v} became ${json} in ${one.schema}`,
      ).toBe(true)
    }
  }
  expect(count).toBeGreaterThan(2 * ROUNDS)
})

it.each([new Map([['n', 1]]), new Set([1]), new Date(1)])(
  'refuses to write %o as an empty object',
  (value) => {
    const message = proto3('message A { A a = 1; map<string, int32> m = 2; int32 n = 3; }')
    const cases = [
      ['AVRO', record('R', { name: 'n', type: 'int', default: 0 }), value],
      ['AVRO', { type: 'map', values: 'int' }, value],
      ['PROTOBUF', message, { a: value }],
      ['PROTOBUF', message, { m: value }],
      ...(value instanceof Date ? [] : [['JSON', {}, { a: value }]]),
    ]
    for (const one of cases) expect(() => encode(...one), one[0]).toThrow(SchemaFault)
  },
)

it('refuses two spellings of one key of a Protobuf map', () => {
  const message = proto3('message A { map<int32, string> m = 1; }')
  expect(() => encodeJson('PROTOBUF', message, '{"m":{"1":"a","01":"b"}}')).toThrow('twice')
})

it('writes functions and toJSON into JSON as JSON.stringify does, but no infinity', () => {
  const value = { f: () => 1, list: [() => 1, 2], o: { toJSON: () => 2n ** 64n } }
  expect(decode('JSON', {}, encode('JSON', {}, value))).toEqual({ list: [null, 2], o: 2n ** 64n })
  expect(() => encode('JSON', {}, { toJSON: () => Infinity })).toThrow('Infinity')
})

describe('Avro', () => {
  const money = { type: 'bytes', logicalType: 'decimal', precision: 18, scale: 2 }
  it.each([
    [money, '99999999999999.99', '"99999999999999.99"'],
    [['null', money], '12.5', '"12.50"'],
    [['double', money], '99999999999999.99', '"99999999999999.99"'],
    [['null', 'bytes', 'string'], '"hello world"', '{"string":"hello world"}'],
    [['null', 'bytes', 'string'], '"abcd"', '{"string":"abcd"}'],
    [['int', 'float', 'long'], '1700000000123', '{"long":1700000000123}'],
    [['float', 'double'], '0.1', '{"double":0.1}'],
    [['int', 'float'], '{"float":0.123456789012}', '{"float":0.12345679}'],
    [['double', 'string'], '{"double":"NaN"}', '{"double":"NaN"}'],
    ['"double"', '-0.0', '-0.0'],
  ])('finds the branch that holds a value (%#)', (schema, json, read) => {
    expect(roundTrip('AVRO', schema, json)).toBe(read)
  })

  it.each([
    [['int', 'float'], '1700000000123', 'no branch holds'],
    [['null', 'bytes'], '"hello world"', 'base64'],
    ['"float"', '1e39', 'range of a float'],
    [money, '0.001', 'a decimal of at most'],
  ])('refuses a value that would change (%#)', (schema, json, message) => {
    expect(() => encodeJson('AVRO', schema, json)).toThrow(message)
  })

  const enumOf = (...symbols) => ({ type: 'enum', name: 'E', symbols })
  const user = (name, type) => ({ name, text: JSON.stringify(record(name, { name: 'e', type })) })

  it('accepts comments and later declarations, and stores neither', async () => {
    const plain = record('A', { name: 'a', type: enumOf('X') }, { name: 'b', type: 'E' })
    const later = record('A', { name: 'a', type: 'E' }, { name: 'b', type: enumOf('X') })
    expect(await parse('AVRO', `/* a */ ${JSON.stringify(later)} // b`)).toMatchObject({
      text: JSON.stringify(plain),
    })
  })

  it('accepts a type that two references declare, unless they differ', async () => {
    const withB = (type) => parse('AVRO', ['A', 'B'], { imports: [user('A', enumOf('X')), user('B', type)] })
    expect(await withB({ ...enumOf('X'), doc: 'd' })).toMatchObject({ text: '["A","B"]' })
    expect((await withB(enumOf('X', 'Y'))).fault).toContain('defined twice')
  })
})

it.each([
  [
    'AVRO',
    (number) => `{"type":"record","name":"A","fields":[{"name":"a","type":"double","default":${number}}]}`,
  ],
  ['JSON', (number) => `{"maximum":${number}}`],
])('keeps a long decimal in the text of a %s schema', async (type, textOf) => {
  const [a, b] = [
    await parse(type, textOf('0.1234567890123456789')),
    await parse(type, textOf('0.1234567890123456788')),
  ]
  expect([a.text, a.hash === b.hash, a.former]).toEqual([textOf('0.1234567890123456789'), false, b.former])
})

describe('JSON Schema', () => {
  const accepts = (schema, json) => unlessRefused(() => encodeJson('JSON', schema, json)) !== null
  const tree = { $dynamicAnchor: 'node', type: 'object', properties: { next: { $dynamicRef: '#node' } } }
  const meta = (draft, fragment = '') => ({
    $ref: `http://json-schema.org/draft-0${draft}/schema#${fragment}`,
  })

  it.each([
    ['{"maximum":9223372036854775807}', '9223372036854775807', '9223372036854775808'],
    ['{"exclusiveMinimum":0.1}', '0.10000000000000000001', '0.1'],
    ['{"minimum":0.1,"exclusiveMinimum":true}', '0.10000000000000000001', '0.09999999999999999999'],
    ['{"type":"integer"}', '1.0', '1.00000000000000000001'],
    ['{"multipleOf":0.01}', '1234567890123456789.01', '1234567890123456789.001'],
    ['{"enum":[[9007199254740993]]}', '[9007199254740993]', '[9007199254740992]'],
    ['{"uniqueItems":true}', '[9007199254740993,9007199254740992]', '[9007199254740993,9007199254740993]'],
    [tree, '{"next":{"next":{}}}', '{"next":{"next":1}}'],
    [{ items: { $dynamicRef: '#/$defs/a' }, $defs: { a: { type: 'null' } } }, '[null]', '[1]'],
    [
      {
        $id: 'https://a.test/strict',
        $dynamicAnchor: 'node',
        $ref: 'tree',
        required: ['id'],
        $defs: { tree: { ...tree, $id: 'tree' } },
      },
      '{"id":1,"next":{"id":2}}',
      '{"id":1,"next":{}}',
    ],
    [meta(7), '{"properties":{"a":{"minLength":1}}}', '{"properties":{"a":{"minLength":-1}}}'],
    [meta(4), '{"minimum":1,"exclusiveMinimum":true}', '{"exclusiveMinimum":1}'],
    [meta(7, '/definitions/stringArray'), '["a"]', '["a","a"]'],
    [
      { $ref: 'https://json-schema.org/draft/2020-12/schema' },
      '{"$defs":{"a":true}}',
      '{"$defs":{"a":{"type":1}}}',
    ],
  ])('applies all digits, dynamic references and meta-schemas (%#)', async (schema, valid, invalid) => {
    expect([accepts(schema, valid), accepts(schema, invalid)]).toEqual([true, false])
    expect(await findings('JSON', schema, schema)).toEqual([])
  })

  it.each([
    ['{"type":"integer","maximum":9223372036854775806}', '{"type":"integer","maximum":9223372036854775807}'],
    [
      '{"type":"integer","minimum":-9007199254740992}',
      '{"type":"integer","exclusiveMinimum":-9007199254740994}',
    ],
    ['{"minimum":0.10000000000000000001}', '{"minimum":0.1}'],
    ['{"minimum":0.10000000000000000001,"exclusiveMinimum":true}', '{"exclusiveMinimum":0.1}'],
    ['{"enum":[9007199254740992]}', '{"enum":[9007199254740992,9007199254740993]}'],
    ['{"const":[9007199254740992]}', '{"maxItems":1,"enum":[[9007199254740992],[9007199254740993]]}'],
    ['{"enum":[1,1.00000000000000000001],"type":"integer"}', '{"enum":[1,1.00000000000000000001]}'],
    ['{"multipleOf":18014398509481986}', '{"multipleOf":9007199254740993}'],
    [
      '{"multipleOf":0.1,"maximum":1}',
      '{"anyOf":[{"multipleOf":0.1,"maximum":1},{"const":0.10000000000000000001}]}',
    ],
  ])('compares by all digits: %s is narrower than %s', async (narrow, wide) => {
    expect(await findings('JSON', narrow, wide)).not.toEqual([])
    expect(await findings('JSON', wide, narrow)).toEqual([])
  })

  it('compares long lists of large integers', async () => {
    const list = (length) =>
      `{"type":"integer","enum":[${Array.from({ length }, (_, index) => 2n ** 62n + BigInt(index))}]}`
    expect(await findings('JSON', list(10_001), list(10_000))).toEqual([])
    expect(await findings('JSON', list(10_000), list(10_001))).toEqual([
      expect.stringContaining(String(2n ** 62n + 10_000n)),
    ])
  })

  it('compares the targets of dynamic references', async () => {
    const listOf = (type) => ({ items: { $dynamicRef: '#a' }, $defs: { a: { $dynamicAnchor: 'a', type } } })
    expect(await findings('JSON', listOf('integer'), listOf('number'))).toEqual([
      expect.stringContaining('TYPE_NARROWED'),
    ])
  })

  it('refuses a $dynamicRef that it cannot apply', async () => {
    const twice = {
      $id: 'https://a.test/',
      $ref: 'a',
      $defs: { a: { ...tree, $id: 'a' }, b: { ...tree, $id: 'b' } },
    }
    expect((await parse('JSON', twice)).fault).toContain('several possible targets')
    expect((await parse('JSON', { $dynamicRef: '#none' })).fault).toContain('#/$dynamicRef')
    expect([accepts(twice, '{}'), accepts(twice, '1')], 'once it is stored').toEqual([true, false])
  })

  it('refuses NaN even where the schema allows null, and decodes to doubles for the client', () => {
    expect(() => encode('JSON', {}, [NaN])).toThrow('NaN')
    expect(() => encode('JSON', { type: 'number' }, NaN)).toThrow(SchemaFault)
    expect(decode('JSON', {}, encodeJson('JSON', {}, '[0.10000000000000000001,1.0]'))).toEqual([0.1, 1])
  })
})

describe('Protobuf', () => {
  const imports = ['any', 'duration', 'field_mask', 'struct', 'wrappers'].map(
    (name) => `import "google/protobuf/${name}.proto";`,
  )
  it.each([
    ['Duration', '"-1.5s"', '{"seconds":-1,"nanos":-500000000}'],
    ['FieldMask', '"userId,a.bC"', '{"paths":["user_id","a.b_c"]}'],
    ['Int64Value', '"9223372036854775807"', '{"value":9223372036854775807}'],
    ['Value', 'null', '{"null_value":"NULL_VALUE"}'],
    [
      'Struct',
      '{"a":[1,{}]}',
      '{"fields":{"a":{"list_value":{"values":[{"number_value":1},{"struct_value":{"fields":{}}}]}}}}',
    ],
    ['Any', '{"@type":"x/B","n":1}', '{"type_url":"x/B","value":"CAE="}'],
    [
      'Any',
      '{"@type":"x/google.protobuf.Duration","value":"1s"}',
      '{"type_url":"x/google.protobuf.Duration","value":"CAE="}',
    ],
  ])('reads the standard JSON of %s, and what it prints for it', (name, json, printed) => {
    const schema = proto3(
      `${imports.join('')} message A { google.protobuf.${name} v = 1; } message B { int32 n = 1; }`,
    )
    for (const value of [json, printed])
      expect(roundTrip('PROTOBUF', schema, `{"v":${value}}`)).toBe(`{"v":${printed}}`)
  })

  it('numbers nested messages by the text for new schemas, and with map entries for stored ones', () => {
    const text = proto3(
      'message A { map<string, string> m = 1; message B { string b = 1; } message C { string c = 1; int32 n = 2; } message D { int32 d = 1; } }',
    )
    const style = { isJson: false, usesBigInt: false }
    const source = (messageIndexes) => ({ ...sourceOf('PROTOBUF', text), messageIndexes })
    const read = (numbering, index, ...payload) =>
      Object.keys(
        protoCodecs.decoder(source(numbering), null, style)(Uint8Array.of(4, 0, 2 * index, ...payload), 0),
      )[0]
    const write = (numbering) => {
      const writer = new ValueWriter()
      protoCodecs.encoder(source(numbering), { ...style, message: 'C' })(writer, {})
      return writer.toBytes()[2] / 2
    }
    expect([write('text'), read('text', 1, 10, 0), write(undefined), read(undefined, 1, 10, 0)]).toEqual([
      1,
      'c',
      2,
      'b',
    ])
    // A serializer that counts map entries is understood if the text's message does not fit, or does not exist.
    expect([read('text', 2, 10, 0), read('text', 3, 8, 1)]).toEqual(['c', 'd'])
  })

  it("keeps counting map entries in a descriptor without JSON names, as Python's serializer does", async () => {
    const hasTwoNumberings = async (option) => {
      const text = proto3(`message A { map<string, string> m = 1 ${option}; message B {} }`)
      const { result } = await runSchemaJob({ kind: 'serialize', source: sourceOf('PROTOBUF', text) })
      return [
        (await parse('PROTOBUF', text)).hasTwoNumberings,
        (await parse('PROTOBUF', result)).hasTwoNumberings,
      ]
    }
    expect(await hasTwoNumberings('')).toEqual([true, false])
    expect(await hasTwoNumberings('[json_name = "custom"]')).toEqual([true, false])
    expect((await parse('PROTOBUF', WITH_JSON_NAMES)).hasTwoNumberings).toBe(true)
  })

  it.each([
    'option (p) = { s: "a" };',
    'option (p) = { level: NONE f: 0.1 };',
    'option (p) = { level: 1 f: 0.123456789 n: 9223372036854775807 b: "\\001" };',
  ])('gives text and descriptor one identity with %s', async (option) => {
    const text = proto3(`import "google/protobuf/descriptor.proto"; enum L { NONE = 0; HIGH = 1; }
      message P { string s = 1; L level = 2; float f = 3; int64 n = 4; bytes b = 5; }
      extend google.protobuf.MessageOptions { P p = 50001; } message A { ${option} }`)
    const { result } = await runSchemaJob({ kind: 'serialize', source: sourceOf('PROTOBUF', text) })
    const described = await parse('PROTOBUF', result)
    expect(described.hash).toBe((await parse('PROTOBUF', text)).hash ?? 'invalid')
    expect(described.text.includes('9223372036854775807')).toBe(option.includes('n:'))
  })
})
