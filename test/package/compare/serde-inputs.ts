/** Schemas with one field `v`, and values for it by kind. Every value goes to every schema. The seed adds values, never kinds. */
import { Choices } from '../../schemas/generators.ts'

const DECIMAL = { type: 'bytes', logicalType: 'decimal', precision: 18, scale: 2 }
const AVRO_NAMED = {
  decimal: DECIMAL,
  timestamp: { type: 'long', logicalType: 'timestamp-millis' },
  fixed: { type: 'fixed', name: 'F', size: 3 },
  enum: { type: 'enum', name: 'E', symbols: ['abcd', 'NaN'] },
  array: { type: 'array', items: 'double' },
  map: { type: 'map', values: ['null', 'int'] },
  record: { type: 'record', name: 'N', fields: [{ name: 'n', type: 'int', default: 0 }] },
}
const AVRO = [
  ...'null boolean int long float double string bytes'.split(' '),
  ...Object.keys(AVRO_NAMED),
  ...'null,int,float int,double long,double float,double float,long double,string bytes,string'.split(' '),
  ...'null,bytes null,decimal double,decimal enum,string null,timestamp null,record map,record'.split(' '),
]
const PROTOBUF = [
  ...'bool int32 uint32 sint32 fixed32 sfixed32 int64 uint64 sint64 fixed64 sfixed64 float double string bytes E N'.split(
    ' ',
  ),
  ...['optional int32', 'repeated double', 'map<string,int32>', 'map<int32,int32>'],
  ...'Timestamp Duration Struct Value Int32Value'.split(' ').map((name) => `google.protobuf.${name}`),
]
const JSON_SCHEMAS = {
  any: {},
  nullable: { type: ['number', 'null'] },
  integer: { type: 'integer' },
  string: { type: 'string', maxLength: 20 },
  cents: { multipleOf: 0.01, items: { multipleOf: 0.01 } },
  bounded: { minimum: 0.1, maximum: 2 ** 53 },
  listed: { enum: [0.1, 19.99, 1, 'abcd'] },
  unique: { type: 'array', uniqueItems: true },
  object: { type: 'object', properties: { n: { type: 'integer' } }, additionalProperties: false },
  dynamic: { $dynamicRef: '#/$defs/text' },
}
const IMPORTS = ['timestamp', 'duration', 'struct', 'wrappers'].map(
  (name) => `import "google/protobuf/${name}.proto";`,
)

export const SCHEMAS = [
  ...AVRO.map((name) => {
    const branches = name.split(',').map((one) => AVRO_NAMED[one] ?? one)
    const fields = [{ name: 'v', type: branches.length === 1 ? branches[0] : branches }]
    return { type: 'AVRO', name, schema: JSON.stringify({ type: 'record', name: 'R', fields }) }
  }),
  { type: 'AVRO', name: 'bare bytes', schema: '"bytes"', isBare: true },
  { type: 'AVRO', name: 'bare decimal', schema: JSON.stringify(DECIMAL), isBare: true },
  ...PROTOBUF.map((name) => ({
    type: 'PROTOBUF',
    name: name.split('.').at(-1),
    schema: `syntax = "proto3"; ${name.includes('.') ? IMPORTS.join(' ') : ''}
      message R { ${name} v = 1; } message N { int32 n = 1; } enum E { NONE = 0; abcd = 1; }`,
  })),
  ...Object.entries(JSON_SCHEMAS).map(([name, v]) => ({
    type: 'JSON',
    name,
    schema: JSON.stringify({ properties: { v }, $defs: { text: { type: 'string' } } }),
  })),
]

class Getters {
  #n = 12
  get n() {
    return this.#n
  }
}

class Fields {
  n = 12
  get twice() {
    return 2 * this.n
  }
}

/** Each has a `value` for `serialize`, or a `json` text for `jsonEncoder`. */
export function inputsOf(seed) {
  const random = new Choices(seed)
  const some = (make) => Array.from({ length: Number(process.env.ROUNDS ?? 3) }, make)
  const digits = (count) => Array.from({ length: count }, () => 1 + random.below(9)).join('')
  const signed = (count) => random.pick(['', '-']) + digits(count)
  const bytes = (length) => Buffer.from(Array.from({ length }, () => random.below(256)))
  const base64 = (length) => bytes(length).toString('base64')
  const prices = [19.99, 0.1, 12.5, ...some(() => Number(`${signed(1 + random.below(4))}.${digits(2)}`))]
  const shared = {
    constant: [null, true, false],
    integer: [0, 1, -1, 2 ** 24, ...some(() => Number(signed(1 + random.below(7))))],
    'large integer': [
      2 ** 24 + 1,
      2 ** 31,
      1700000000123,
      2 ** 53 - 1,
      ...some(() => Number(signed(8 + random.below(8)))),
    ],
    fraction: [1 / 3, 0.1 + 0.2, 1e-7, ...prices, ...some(() => Number(`${signed(3)}.${digits(12)}`))],
    magnitude: [1e30, 1.2345678912e25, 1e-60],
    'beyond float': [1e39, -1e300],
    text: [
      '',
      'abcd',
      'NaN',
      'é👍\0',
      '2026-01-31T12:00:00Z',
      ...some(() => `é${bytes(6).toString('latin1')}`),
    ],
    digits: ['12.50', '1234', '9223372036854775807'],
    words: ['hello world', 'yes no'],
    'cut emoji': ['great 👍'.slice(0, 7), '\udc00'],
    base64: ['YQ==', 'YQ', 'YR==', ...some(() => base64(1 + random.below(40)))],
    'wrapped base64': [
      'YWJj\n',
      ...['\n', '\r\n', '\n  ', ' '].map((gap) =>
        base64(60 + random.below(60)).replace(/.{76}/g, `$&${gap}`),
      ),
    ],
    list: [[], [1, 1], prices],
    object: [
      { n: 1 },
      { N: { n: 1 } },
      { float: 1 / 3 },
      { double: 'NaN' },
      { seconds: 1, nanos: 2 },
      { value: 1 },
      { string_value: 'a' },
    ],
    'empty object': [{}],
    'null member': [{ n: null }],
    'repeated key': [{ '1': 1, '01': 2 }],
  }
  const longs = [
    2n ** 53n + 1n,
    2n ** 63n - 1n,
    2n ** 64n,
    ...some(() => BigInt(signed(17 + random.below(4)))),
  ]
  const values = {
    ...shared,
    '64-bit integer': [1n, ...longs],
    'mixed numbers': [[0.1 + 0.2, 2n ** 60n + 1n]],
    'negative zero': [-0],
    NaN: [NaN, [NaN]],
    infinity: [Infinity, -Infinity],
    absent: [undefined],
    'undefined member': [{ n: undefined }],
    bytes: [new Uint8Array(3), ...some(() => bytes(1 + random.below(20)))],
    date: [new Date(0), ...some(() => new Date(Number(signed(12))))],
    instance: [new Fields(), Object.assign(Object.create(null), { n: 1 })],
    getters: [new Getters(), Object.create({ n: 12 })],
    promise: [Promise.resolve({ n: 12 })],
    collection: [new Map([['n', 1]]), new Set([1])],
    'built-in': [/a/, new ArrayBuffer(1), new Error('a'), [1].values()],
  }
  const texts = {
    ...Object.fromEntries(
      Object.entries(shared).map(([kind, all]) => [kind, all.map((one) => JSON.stringify(one))]),
    ),
    '64-bit integer': longs.map(String),
    'negative zero': ['-0.0'],
    spelling: ['1.0', '12.50', '1e3'],
    '17 digits': prices.map((price) => price.toPrecision(17)),
    'long fraction': [
      '1.00000000000000000001',
      '0.09999999999999999999',
      '99999999999999.99',
      ...some(() => `${signed(3)}.${digits(20)}`),
    ],
  }
  return [
    ...Object.entries(values).flatMap(([kind, all]) => all.map((value) => ({ kind, value }))),
    ...Object.entries(texts).flatMap(([kind, all]) => all.map((json) => ({ kind, json }))),
  ]
}
