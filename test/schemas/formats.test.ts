/** Identity, bad input, findings and values of the three formats. */
import { afterEach, expect, it, vi } from 'vitest'
import { findSlowness } from '../../src/schemas/json/slow-pattern.ts'
import { findBuiltInFile } from '../../src/schemas/protobuf/built-in-files.ts'
import { runSchemaJob } from '../../src/schemas/run-schema-job.ts'
import { decode, encode, findings, parse, proto3, record, sourceOf } from './support.ts'

afterEach(() => vi.unstubAllGlobals())

const field = (name, type, rest = {}) => ({ name, type, ...rest })

it.each([
  ['AVRO', '{"type":"record",\n"name":}', 'line 2, column 8'],
  ['AVRO', '['.repeat(5000), 'more than 128 levels'],
  ['AVRO', record('A', field('b', 'B')), 'at A.b: the type "B" is not defined'],
  ['AVRO', record('A', field('a', 'A')), 'at A.a: A contains itself'],
  ['AVRO', record('A', field('a', ['int', 'int'])), 'at A.a: duplicate union branch name: "int"'],
  ['AVRO', record('A', field('a', ['int', ['long']])), 'at A.a: unions cannot be directly nested'],
  ['AVRO', record('A', field('a', 'int', { default: 'x' })), 'at A.a.default: expected an int'],
  ['AVRO', record('A', field('a);x(', 'int')), 'must consist of letters'],
  ['AVRO', { type: 'enum', name: 'E', symbols: ['X', 'X'] }, 'symbol: "X"'],
  ['AVRO', { type: 'fixed', name: 'F', size: -1 }, 'at F: invalid F size'],
  ['PROTOBUF', proto3('message A {\n int32 a = ; }'), 'at line 2: illegal id'],
  ['PROTOBUF', proto3('message A { int32 a = 0; }'), 'at A.a: the field number must be'],
  ['PROTOBUF', proto3('message A { B b = 1; }'), 'at A.b: the type "B" is not defined'],
  ['PROTOBUF', proto3('import "b.proto"; message A {}'), 'at import "b.proto": no reference'],
  ['PROTOBUF', proto3('message A {'.repeat(99) + '}'.repeat(99)), 'more than 32 levels'],
  ['PROTOBUF', proto3('message A { int32 __proto__ = 1; }'), '__proto__ is not supported'],
  ['PROTOBUF', 'garbage0', 'neither .proto text nor'],
  ['JSON', { properties: { a: { type: 'text' } } }, 'at #/properties/a/type:'],
  ['JSON', { properties: { a: { $ref: 'http://127.0.0.1/a.json' } } }, 'at #/properties/a/$ref:'],
  ['JSON', { allOf: [{ $ref: '#' }] }, 'refers to itself'],
  [
    'JSON',
    { properties: { a: { pattern: '^(a+)+$' } } },
    'at #/properties/a/pattern: the pattern "^(a+)+$" can take exponential time',
  ],
  ['JSON', { pattern: '(' }, 'at #/pattern:'],
  ['JSON', '"string"', 'at #:'],
])('refuses bad %s and names the place (%#)', async (type, schema, message) => {
  expect((await parse(type, schema)).fault).toContain(message)
})

it.each([
  [{ pattern: 'a*a*a*a*b' }, { enum: ['a'.repeat(300)] }, '#/pattern'],
  [{ items: { pattern: 'a*a*a*a*b' } }, { const: ['a'.repeat(300)] }, '#/items/pattern'],
  [{ pattern: `^${'a?'.repeat(30)}${'a'.repeat(30)}` }, { const: 'a'.repeat(30) }, '#/pattern'],
  [
    { patternProperties: { 'a*a*a*a*b': {} } },
    { properties: { ['a'.repeat(300)]: {} } },
    '#/patternProperties',
  ],
])('names a pattern that would be slow in a comparison (%#)', async (reader, writer, place) => {
  await expect(findings('JSON', reader, writer)).rejects.toThrow(`at ${place}: the pattern`)
})

it('tells exponential patterns from nested ones that are safe', () => {
  const slow = [
    '(a*)*b',
    '^(a|aa)+$',
    '^(\\w+\\s?)*$',
    '(a|a)*b',
    '^(.*a){2,}$',
    '^(?=(a+)+$)',
    '(a{1,3})+b',
    '^(\\d+)*x',
  ]
  const safe = [
    '^([a-z]+\\.)*[a-z]+$',
    '^([0-9a-f]{2})+$',
    '^[a-z0-9]+(-[a-z0-9]+)*$',
    '^(\\d{1,3}\\.){3}\\d{1,3}$',
    '^(?:[A-Za-z0-9+/]{4})*={0,2}$',
    '^(a|b)*$',
    '^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\\.)+[a-z]{2,}$',
  ]
  expect(slow.filter((pattern) => findSlowness(pattern) === null)).toEqual([])
  expect(safe.filter((pattern) => findSlowness(pattern) !== null)).toEqual([])
})

it("compiles none of a schema's text", async () => {
  await Promise.all([parse('AVRO', '"int"'), parse('PROTOBUF', proto3('message A {}')), parse('JSON', {})])
  const sources = []
  vi.stubGlobal(
    'Function',
    new Proxy(Function, {
      construct: (real, args) => (sources.push(args.join()), new real(...args)),
      apply: (real, _, args) => (sources.push(args.join()), real(...args)),
    }),
  )
  const schemas = {
    AVRO: record('Marker', field('marker', ['null', { type: 'enum', name: 'marker2', symbols: ['marker'] }])),
    PROTOBUF: proto3('message Marker { int32 marker = 1; }'),
    JSON: { properties: { marker: { const: 'marker' } } },
  }
  for (const [type, schema] of Object.entries(schemas)) {
    expect(await parse(type, schema)).toHaveProperty('hash')
    expect(await findings(type, schema, schema)).toEqual([])
  }
  expect(sources.length).toBeGreaterThan(0)
  expect(sources.join()).not.toMatch(/marker/i)
})

it.each([
  ['AVRO', '"string"', { type: 'string' }, false],
  [
    'AVRO',
    record('n.A', field('b', record('n.B'))),
    { fields: [{ type: record('B'), name: 'b' }], namespace: 'n', name: 'A', type: 'record' },
    false,
  ],
  ['AVRO', { ...record('A'), x: 1, y: 2 }, { ...record('A'), y: 2, x: 1 }, true],
  [
    'PROTOBUF',
    proto3('package p; message A { A a = 1; }'),
    proto3('package p; // c\nmessage A {.p.A a=1;}'),
    false,
  ],
  [
    'PROTOBUF',
    proto3('message A { int32 a = 1; int32 b = 2; }'),
    proto3('message A { int32 b = 2; int32 a = 1; }'),
    true,
  ],
  ['JSON', { type: 'string', title: 't' }, { title: 't', type: 'string' }, true],
])('gives equal %s schemas one identity (%#)', async (type, a, b, needsNormalizing) => {
  const [left, right] = [await parse(type, a), await parse(type, b)]
  expect([left.hash === right.hash, left.normalHash]).toEqual([
    !needsNormalizing,
    right.normalHash ?? 'invalid',
  ])
})

it.each([
  proto3(`package p; import "confluent/meta.proto"; import public "google/type/money.proto"; option java_package = "j"; option optimize_for = SPEED;
    message A { message First {} map<string, B> m = 1; message B { optional string s = 1 [(confluent.field_meta) = { tags: ["PII", "x"] doc: "d" }]; }
    oneof o { google.type.Money money = 2; int32 n = 3 [deprecated = true, json_name = "N"]; } reserved 7 to 9, 100 to max; reserved "old"; }
    enum E { option allow_alias = true; Z = 0; Y = 0 [deprecated = true]; } service S { rpc Get(A) returns (stream A); }`),
  'message A { optional int64 big = 1 [default = 9223372036854775807]; optional string s = 2 [default = "a\\"b"]; repeated group G = 3 { required int32 x = 1; } extensions 10 to 20; } extend A { optional bool e = 10; }',
  'edition = "2023"; option features.field_presence = IMPLICIT; message A { int32 a = 1; repeated int32 b = 2 [features.repeated_field_encoding = EXPANDED]; }',
])('converts Protobuf text to a descriptor and back (%#)', async (text) => {
  const descriptor = await runSchemaJob({ kind: 'serialize', source: sourceOf('PROTOBUF', text) })
  expect(descriptor).toHaveProperty('result')
  expect((await parse('PROTOBUF', descriptor.result, { normalizes: true })).text).toBe(
    (await parse('PROTOBUF', text, { normalizes: true })).text ?? 'invalid',
  )
})

it.each([
  'api',
  'struct',
  'wrappers',
  'field_mask',
  'empty',
  '../type/color',
  '../type/datetime',
  '../type/phone_number',
  '../type/postal_address',
  '../type/interval',
])('has the built-in file %s', async (name) => {
  expect(
    await parse('PROTOBUF', findBuiltInFile(`google/protobuf/${name}.proto`.replace('protobuf/../', ''))),
  ).toHaveProperty('hash')
})

it.each([
  ['AVRO', record('A', field('b', 'int')), record('A'), 'READER_FIELD_MISSING_DEFAULT_VALUE at A.b'],
  ['AVRO', record('A', field('b', 'int')), record('A', field('b', 'long')), 'TYPE_MISMATCH at A.b'],
  [
    'PROTOBUF',
    proto3('message A { string b = 1; }'),
    proto3('message A { int32 b = 1; }'),
    'FIELD_TYPE_CHANGED at A.b',
  ],
  ['PROTOBUF', proto3('message A {}'), proto3('message A {} message B {}'), 'MESSAGE_REMOVED at B'],
  ['PROTOBUF', proto3('package a; message A {}'), proto3('message A {}'), 'PACKAGE_CHANGED'],
  ['JSON', { properties: { b: { type: 'string' } } }, {}, 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL at #/b'],
  [
    'JSON',
    { properties: { b: { maxLength: 1 } } },
    { properties: { b: { maxLength: 2 } } },
    'MAX_LENGTH_NARROWED at #/b',
  ],
])('names the field and the rule of a %s incompatibility (%#)', async (type, reader, writer, start) => {
  expect(await findings(type, reader, writer)).toEqual([expect.stringContaining(start)])
})

it('allows a new property in an open JSON object only with the lenient policy', async () => {
  expect(
    await findings(
      'JSON',
      { type: 'object', properties: { b: { type: 'string' } } },
      { type: 'object' },
      'LENIENT',
    ),
  ).toEqual([])
})

it('keeps 64-bit integers, decimals and timestamps exact', () => {
  const avro = record(
    'A',
    field('min', 'long'),
    field('max', 'long'),
    field('price', { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }),
    field('__proto__', 'float'),
  )
  const value = { min: -(2n ** 63n), max: 2n ** 63n - 1n, price: '-0.05', ['__proto__']: 0.1 }
  expect(
    Object.entries(decode('AVRO', avro, encode('AVRO', avro, value, { isJson: true }), { isJson: true })),
  ).toEqual(Object.entries(value))
  expect(() => encode('AVRO', '"long"', 2 ** 60)).toThrow('as a bigint')
  const proto = proto3(
    'import "google/protobuf/timestamp.proto"; message A { uint64 a = 1; sint64 b = 2; int64 c = 3; sfixed64 d = 4; map<int64, bool> e = 5; google.protobuf.Timestamp t = 6; }',
  )
  const message = {
    a: 2n ** 64n - 1n,
    b: -(2n ** 63n),
    c: -1,
    d: -(2n ** 62n) - 1n,
    e: { '9007199254740993': false },
    t: '2026-01-31T12:00:00.123Z',
  }
  expect(decode('PROTOBUF', proto, encode('PROTOBUF', proto, message), { isJson: true })).toEqual(message)
})

it('names the place of a value that does not fit, and bounds a value without bytes', () => {
  expect(() =>
    encode('AVRO', record('A', field('b', { type: 'array', items: record('B', field('c', 'int')) })), {
      b: [{ c: 1 }, { c: 'x' }],
    }),
  ).toThrow('at b[1].c: expected an int, found "x"')
  expect(() => encode('JSON', { required: ['constructor'] }, {})).toThrow('constructor')
  expect(() =>
    decode('AVRO', { type: 'array', items: 'null' }, Uint8Array.of(254, 255, 255, 255, 15, 0)),
  ).toThrow('more items than bytes')
})
