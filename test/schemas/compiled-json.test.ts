/** The fast paths of JSON Schema give the results of the exact parser and the interpreting validator. */
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { expect, it } from 'vitest'
import { parseJson, stringifyJson } from '../../src/schemas/core/exact-json.ts'
import { ExactNumber } from '../../src/schemas/core/exact-number.ts'
import { VALUE_DEPTH_MAX } from '../../src/schemas/core/limits.ts'
import { ValueWriter } from '../../src/schemas/core/value-writer.ts'
import { compileCheck } from '../../src/schemas/json/compile-check.ts'
import { jsonCodecs, jsonCodecsWith } from '../../src/schemas/json/json-codecs.ts'
import { findViolation, parseJsonSchema, toDoubles } from '../../src/schemas/json/json-schema.ts'
import { parsePlainJson } from '../../src/schemas/json/plain-json.ts'
import { startBroker } from '../../src/testing.ts'
import { REPOSITORY } from '../support/repository.ts'
import { seedFromEnv } from '../support/seed.ts'
import { Choices } from './generators.ts'
import { sourceOf } from './support.ts'

const SEED = seedFromEnv('compiled JSON Schema')
const ROUNDS = Number(process.env.ROUNDS ?? 300)
/** The folder `validation/tests` of a checkout of json-schema-org/JSON-Schema-Test-Suite. */
const SUITE = process.env.JSON_SCHEMA_SUITE
const PLAIN = { isJson: false, usesBigInt: false }

function outcomeOf(run) {
  try {
    return { result: run() }
  } catch (error) {
    return { error: error.message }
  }
}

/** Returns a function that writes a value and reads its text, and returns both outcomes. */
function serdeOf(codecs, source) {
  const [encode, decode] = [codecs.encoder(source, PLAIN), codecs.decoder(source, source, PLAIN)]
  const writer = new ValueWriter()
  return (value) => [
    outcomeOf(() => {
      writer.position = 0
      encode(writer, value)
      return Buffer.from(writer.toBytes()).toString()
    }),
    outcomeOf(() => decode(Buffer.from(stringifyJson(value)), 0)),
  ]
}

/** Compares the outcomes of both codecs, and each verdict of the compiled check, since the codecs hide a wrong rejection. */
function compare(source, values, counts = { accepted: 0, rejected: 0 }) {
  const differences = []
  const watched = (schema) => {
    const check = compileCheck(schema)
    if (check === null) return null
    return (value) => {
      const isValid = check(value)
      counts[isValid ? 'accepted' : 'rejected']++
      if (isValid !== (findViolation(schema, schema.root, toDoubles(value)) === null))
        differences.push({ value, isValid })
      return isValid
    }
  }
  const [compiled, interpreted] = [jsonCodecsWith(watched, 0), jsonCodecs].map((one) => serdeOf(one, source))
  for (const value of values) {
    const [actual, expected] = [compiled(value), interpreted(value)]
    if (!isDeepStrictEqual(actual, expected)) differences.push({ value, actual, expected })
  }
  expect(differences, source.text).toEqual([])
  return counts
}

const exact = (text) => new ExactNumber(text)
const NAMES = ['a', 'a', 'a', 'b', 'b', 'b', 'c', 'constructor', 'toString', 'type', 'a/"b']
const NUMBERS = [0, -0, 1, 2, -1, 0.1, 0.3, 1.5, 19.99, 1e21, 2 ** 53]
const LONG_NUMBERS = [2n ** 53n + 1n, exact('0.10000000000000000001'), exact('1.0')]
const SCALARS = [null, true, false, '', 'a', 'ab', '😀', '\ud800', '2027-01-08', '__proto__', ...NUMBERS]
const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object']

const some = (random, countMax, make) => Array.from({ length: random.below(countMax + 1) }, make)
const nameOf = (random) => random.pick(random.below(30) === 0 ? ['', '__proto__'] : NAMES)

function valueOf(random, depth, odd = []) {
  const inner = () => valueOf(random, depth - 1, odd)
  const kind = depth === 0 ? 0 : random.below(3)
  if (kind === 1) return some(random, 3, inner)
  if (kind === 2) return Object.fromEntries(some(random, 3, () => [nameOf(random), inner()]))
  return random.pick(odd.length > 0 && random.below(12) === 0 ? odd : SCALARS)
}

/** @param mayRefer - False until a property or item lies between the root and the subschema. */
function schemaOf(random, depth, mayRefer = false) {
  if (random.below(8) === 0) return random.below(3) > 0
  const same = () => schemaOf(random, depth - 1, mayRefer)
  const part = () => schemaOf(random, depth - 1, true)
  const names = () => some(random, 2, () => nameOf(random))
  const map = (make) => Object.fromEntries(names().map((name) => [name, make()]))
  const each = (keywords, make) => keywords.split(' ').map((keyword) => [keyword, make])
  const leaves = [
    ...each('type type type', () => random.pick(TYPES)),
    ['type', () => some(random, 3, () => random.pick(TYPES))],
    ...each('minimum maximum exclusiveMinimum exclusiveMaximum', () =>
      random.pick([...NUMBERS, ...LONG_NUMBERS]),
    ),
    ...each('minLength maxLength minItems maxItems minProperties maxProperties minContains maxContains', () =>
      random.below(3),
    ),
    ...each('uniqueItems nullable $async', () => true),
    ['multipleOf', () => random.pick([0.01, 0.1, 2, LONG_NUMBERS[1]])],
    ['pattern', () => random.pick(['^a', '^.$', '\\-'])],
    ['format', () => random.pick(['date', 'email', 'unknown'])],
    ['const', () => valueOf(random, 1, LONG_NUMBERS)],
    ['enum', () => some(random, 4, () => valueOf(random, random.below(2), LONG_NUMBERS))],
    ['required', names],
    ['dependentRequired', () => map(names)],
    ...(mayRefer ? each('$ref $ref', () => '#') : []),
  ]
  const branches = [
    ...each('not if if then else', same),
    ...each('allOf anyOf oneOf', () => [same(), ...some(random, 2, same)]),
    ...each('items items additionalItems contains additionalProperties propertyNames', part),
    ...each('items prefixItems', () => [part(), ...some(random, 2, part)]),
    ...each('properties properties', () => map(part)),
    ['patternProperties', () => ({ [random.pick(['^a', 'b|c'])]: part() })],
    ['dependentSchemas', () => map(same)],
    ['dependencies', () => map(random.pick([same, names]))],
    [random.pick(['unevaluatedItems', 'unevaluatedProperties', 'items', 'contains']), part],
  ]
  const keyword = () => random.pick(depth > 0 && random.below(3) > 0 ? branches : leaves)
  return Object.fromEntries([keyword(), ...some(random, 2, keyword)].map(([name, make]) => [name, make()]))
}

it('compiled and interpreted codecs agree on generated schemas and values', () => {
  const odd = [
    ...LONG_NUMBERS,
    undefined,
    NaN,
    () => 1,
    new Date(0),
    Object(1),
    new Map([[1, 2]]),
    { '\ud800': 1 },
  ]
  const counts = { accepted: 0, rejected: 0 }
  for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
    const random = new Choices(seed)
    const source = sourceOf('JSON', stringifyJson(schemaOf(random, 1 + random.below(3))))
    // The parser misses a reference under a dependency that has the name of a keyword.
    if ('error' in outcomeOf(() => parseJsonSchema(source))) continue
    compare(
      source,
      Array.from({ length: 30 }, () => valueOf(random, 1 + random.below(3), odd)),
      counts,
    )
  }
  expect(Math.min(counts.accepted, counts.rejected)).toBeGreaterThan(3 * ROUNDS)
})

it.each([
  ['a required empty name', { required: [''] }, {}],
  ['a dependent empty name', { dependentRequired: { a: [''] } }, { a: 1 }],
  ['a property __proto__', '{"properties":{"__proto__":false}}', JSON.parse('{"__proto__":1}')],
  ['an inherited property', { required: ['toString'] }, {}],
  ['an undefined property', { minProperties: 1 }, { a: undefined }],
  ['an empty array after one that contains', { items: { contains: { const: 1 } } }, [[1], []]],
  ['duplicates in a short tuple', { prefixItems: [true, true, false], uniqueItems: true }, [1, 1]],
  ['duplicates with a constructor', { uniqueItems: true }, [{ constructor: {} }, { constructor: {} }]],
  ['null for a nullable string', { type: 'string', nullable: true }, null],
  ['a number for an asynchronous string', { type: 'string', $async: true }, 1],
  ['any value for no type', { type: [] }, 1],
  ['a wrong date', { format: 'date' }, '2027-02-30'],
  ['a number just below a long minimum', '{"minimum":0.10000000000000000001}', 0.1],
  ['a bigint just above the maximum', { maximum: 2 ** 53 }, 2n ** 53n + 1n],
  ['an unevaluated property', { unevaluatedProperties: false }, { a: 1 }],
])('the compiled codecs refuse to write %s', (_case, schema, value) => {
  const [written] = serdeOf(jsonCodecsWith(compileCheck, 0), sourceOf('JSON', schema))(value)
  expect(written).toHaveProperty('error')
  compare(sourceOf('JSON', schema), [value])
})

it('the compiled codecs write what they have checked, although a getter changes its result', () => {
  const serde = serdeOf(
    jsonCodecsWith(compileCheck, 0),
    sourceOf('JSON', { properties: { a: { const: 0 } } }),
  )
  let reads = 0
  const value = Object.defineProperty({}, 'a', { enumerable: true, get: () => reads++ })
  expect(serde(value)[0]).toEqual({ result: '{"a":0}' })
})

it('a text that outgrows the buffer only as UTF-8 is written whole', () => {
  for (const text of ['é'.repeat(1000), '😀'.repeat(500), `a${'😀'.repeat(500)}`])
    expect(serdeOf(jsonCodecs, sourceOf('JSON', true))(text)[0]).toEqual({ result: `"${text}"` })
})

it('a codec compiles its schema once, and not for its first values', () => {
  let count = 0
  const serde = serdeOf(
    jsonCodecsWith(() => (count++, null)),
    sourceOf('JSON', true),
  )
  serde(1)
  expect(count).toBe(0)
  for (let value = 0; value < 1000; value++) serde(value)
  expect(count).toBe(2)
})

it('parsePlainJson() returns what parseJson() does, or nothing', () => {
  const nested = (depth) => '['.repeat(depth) + ']'.repeat(depth)
  const parts = [
    ...['1', '-0', '1.50', '0.30000000000000004', '1e99', '1E+400', '-1e400', '1e-400', '999999999999999'],
    ...['9007199254740993', '-9007199254740993', '1'.repeat(400) + '.5', 'true', 'false', 'null', '01', ''],
    ...['"a"', '"\\""', '"\\\\"', '"]]"', '"\\ud83d\\ude00"', '"\n"', ' 2 ', '\ufeff1'],
    ...[0, 1, 2].map((less) => nested(VALUE_DEPTH_MAX - less)),
  ]
  const random = new Choices(SEED)
  const textOf = (depth) => {
    const kind = depth === 0 ? 0 : random.below(3)
    if (kind === 0) return random.pick(parts)
    const key = () => (kind === 1 ? '' : random.pick(['"a":', '"a" : ', '"__proto__":', '"\\"":']))
    const items = some(random, 3, () => key() + textOf(depth - 1)).join()
    return kind === 1 ? `[${items}]` : `{${items}}`
  }
  let parsedCount = 0
  for (let round = 0; round < 10 * ROUNDS; round++) {
    const text = textOf(2)
    const result = parsePlainJson(text)
    if (result === undefined) continue
    parsedCount++
    expect(
      isDeepStrictEqual(
        { result },
        outcomeOf(() => parseJson(text, VALUE_DEPTH_MAX)),
      ),
      text,
    ).toBe(true)
  }
  expect(parsedCount).toBeGreaterThan(2 * ROUNDS)
})

it.each([
  ['loads ajv for its first serde', [], true],
  ['interprets where strings cannot be compiled', ['--disallow-code-generation-from-strings'], false],
])('a client %s', async (_case, flags, loadsAjv) => {
  await using broker = await startBroker()
  const program = `
    const { Client } = await import('${pathToFileURL(join(REPOSITORY, 'dist/lib/node.js'))}')
    const { cache } = (await import('node:module')).createRequire(process.execPath)
    const hasAjv = () => Object.keys(cache).some((path) => /node_modules.ajv/.test(path))
    await using client = new Client({ bootstrap: '${broker.bootstrap}' })
    const seen = [hasAjv()]
    const serde = await client.schemas().serde({ subject: 'n', type: 'JSON', schema: '{"maximum":999}' })
    let last
    try {
      for (let n = 0; n < 2000; n++) last = await serde.decode(serde.serialize(n))
    } catch (error) {
      seen.push(error.code)
    }
    console.log(JSON.stringify([...seen, last, hasAjv()]))`
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...flags,
    '--input-type=module',
    '-e',
    program,
  ])
  expect(JSON.parse(stdout)).toEqual([false, 'CLIENT_BAD_FORMAT', 999, loadsAjv])
})

// Skipped without a checkout of the suite, which is not part of this repository (docs/development/test-suites.md).
it.skipIf(SUITE === undefined)('compiled and interpreted codecs agree on the official test suite', () => {
  const drafts = ['04', '06', '07'].map((draft) => `http://json-schema.org/draft-${draft}/schema#`)
  const counts = { accepted: 0, rejected: 0, schemas: 0, compiled: 0, refused: 0, values: 0 }
  for (const file of readdirSync(SUITE, { recursive: true }).filter((name) => name.endsWith('.json'))) {
    const { tests: cases } = parseJson(readFileSync(join(SUITE, file), 'utf8'), 100, { numbers: 'exact' })
    for (const { schema, externalSchemas = {}, tests } of cases)
      for (const $schema of [undefined, ...drafts]) {
        const imports = Object.entries(externalSchemas).map(([name, one]) => ({
          name,
          text: stringifyJson(one),
        }))
        const text = stringifyJson(typeof schema === 'object' ? { $schema, ...schema } : schema)
        const source = sourceOf('JSON', text, imports)
        const { result: parsed } = outcomeOf(() => parseJsonSchema(source))
        counts[parsed === undefined ? 'refused' : 'schemas']++
        if (parsed === undefined) continue
        if (compileCheck(parsed) !== null) counts.compiled++
        counts.values += tests.length
        compare(
          source,
          tests.map(({ data }) => data),
          counts,
        )
      }
  }
  console.log(counts)
  expect(counts.compiled).toBeGreaterThan(counts.schemas / 2)
})
