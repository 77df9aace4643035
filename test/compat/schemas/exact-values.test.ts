/** Java's Avro and protoc read the values that we were given from the bytes that we write, and protoc's descriptors have our IDs. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import protobuf from 'protobufjs'
import { describe, expect, it } from 'vitest'
import { SchemaFault } from '../../../src/schemas/core/schema-fault.ts'
import { exactCase, isKept } from '../../schemas/exact-values.ts'
import { encodeJson, parse, proto3, record } from '../../schemas/support.ts'
import { seedFromEnv } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const TARGET = process.env.COMPAT_JAVA_TARGET ?? ''
const PROTOC = process.env.COMPAT_PROTOC ?? 'protoc'
const SEED = seedFromEnv('exact values against oracles')

/** The generated values that we accept, with their bytes. */
function accepted(type, count) {
  return Array.from({ length: count }, (_, index) => exactCase(SEED + index, type)).flatMap((one) =>
    one.values.flatMap((value) => {
      try {
        return { ...one, value, bytes: Buffer.from(encodeJson(type, one.schema, `{"v":${value}}`)) }
      } catch (error) {
        if (error instanceof SchemaFault) return []
        throw error
      }
    }),
  )
}

describe.skipIf(!existsSync(`${TARGET}/classes/AvroValues.class`))("Java's Avro", () => {
  const java = (lines) =>
    execFileSync('java', ['-cp', `${TARGET}/classes:${TARGET}/dependency/*`, 'AvroValues'], {
      input: lines.map((parts) => parts.join('\t')).join('\n'),
      encoding: 'utf8',
    })
      .split('\n')
      .slice(0, -1)

  it('reads the values that were encoded', () => {
    const cases = accepted('AVRO', 600)
    const read = java(cases.map(({ schema, bytes }) => [schema, bytes.toString('base64')]))
    const changed = cases.filter((one, index) => {
      const [, kind, text] = /^(\w+) (.*)$/.exec(read[index])
      // Java prints more digits of a float or double than it needs.
      return !isKept({ rounds: kind === 'text' ? null : kind }, one.value, JSON.stringify(text))
    })
    expect([changed.slice(0, 3), cases.length > 1000]).toEqual([[], true])
  }, 120_000)

  it('accepts comments, later declarations and a type that two references declare', async () => {
    const symbols = { type: 'enum', name: 'E', symbols: ['X', 'Y'] }
    const textOf = (name, ...types) =>
      JSON.stringify(record(name, ...types.map((type, index) => ({ name: 'vw'[index], type }))))
    const references = [textOf('A', symbols), textOf('B', symbols)]
    const cases = [
      [`/* a */ ${textOf('R', symbols, 'E')}`],
      [textOf('R', 'E', symbols)],
      [...references, textOf('R', 'E', 'E')],
    ]
    for (const texts of cases) {
      const imports = texts.slice(0, -1).map((text, index) => ({ name: 'AB'[index], text }))
      expect(await parse('AVRO', texts.at(-1), { imports })).toHaveProperty('hash')
    }
    expect(java(cases.map((texts) => [...texts, 'AgA=']))).toEqual(cases.map(() => 'text Y'))
  }, 60_000)
})

describe.skipIf(spawnSync(PROTOC, ['--version']).status !== 0)('protoc', () => {
  const directory = temporaryDirectory('protoc')
  const protoc = (schema, flag, input) => {
    writeFileSync(join(directory, 'a.proto'), schema)
    return execFileSync(PROTOC, [flag, 'a.proto'], { cwd: directory, input })
  }

  it('reads the values that were encoded', () => {
    const cases = accepted('PROTOBUF', 120).filter(({ schema }) => !/string|bytes/.test(schema))
    for (const schema of new Set(cases.map((one) => one.schema))) {
      const some = cases.filter((one) => one.schema === schema)
      const input = Buffer.concat(some.map(({ bytes }) => bytes.subarray(1)))
      const lines = String(protoc(schema.replace('optional', 'repeated'), '--decode=R', input)).split('\n')
      const read = lines.slice(0, -1).map((line) => line.slice('v: '.length).replace('nan', 'NaN'))
      expect(
        some.filter((one, index) => !isKept(one, one.value, read[index])),
        schema,
      ).toEqual([])
    }
    expect(cases.length).toBeGreaterThan(100)
  }, 120_000)

  it('writes the same bytes for the well-known types', () => {
    const imports = ['any', 'duration', 'field_mask', 'struct', 'wrappers'].map(
      (name) => `import "google/protobuf/${name}.proto";`,
    )
    const fields = ['Duration', 'FieldMask', 'UInt64Value', 'Struct', 'Any'].map(
      (name, index) => `google.protobuf.${name} f${index} = ${index + 1};`,
    )
    const schema = proto3(`${imports.join('')} message R { ${fields.join('')} }`)
    const json =
      '{"f0":"-1.5s","f1":"aB,c","f2":"18446744073709551615","f3":{"k":[null,0.5]},"f4":{"@type":"type.googleapis.com/R","f0":"2s"}}'
    const text = `f0 { seconds: -1 nanos: -500000000 } f1 { paths: ["a_b", "c"] } f2 { value: 18446744073709551615 }
      f3 { fields { key: "k" value { list_value { values { null_value: NULL_VALUE } values { number_value: 0.5 } } } } }
      f4 { [type.googleapis.com/R] { f0 { seconds: 2 } } }`
    expect(Buffer.from(encodeJson('PROTOBUF', schema, json)).subarray(1)).toEqual(
      protoc(schema, '--encode=R', text),
    )
  })

  const options = (value) =>
    proto3(`import "google/protobuf/descriptor.proto"; enum L { NONE = 0; HIGH = 1; }
      message P { string s = 1; L level = 2; float f = 3; int64 n = 4; bytes b = 5; double d = 6; repeated L all = 7; }
      extend google.protobuf.MessageOptions { P p = 50001; } message R { option (p) = { ${value} }; }`)
  const features = (language, option) =>
    `edition = "2023"; import "google/protobuf/${language}_features.proto"; option features.(pb.${language}).${option}; message R { string a = 1; }`
  const hasFeatures = spawnSync(PROTOC, ['-o/dev/null', 'google/protobuf/go_features.proto']).status === 0
  it.each([
    ...[
      's: "é"',
      'level: NONE f: 0.1',
      'level: 1 f: 0.123456789 d: 1e-7',
      'n: -9223372036854775807 b: "\\001a"',
      'all: [NONE, HIGH]',
    ].map(options),
    'syntax = "proto2"; message R { optional float a = 1 [default = 0.123456789]; optional int64 b = 2 [default = -9223372036854775807]; }',
    ...(hasFeatures
      ? [
          features('go', 'api_level = API_OPAQUE'),
          features('java', 'utf8_validation = VERIFY'),
          features('cpp', 'string_type = VIEW'),
        ]
      : []),
  ])('has a descriptor with the identity of the text (%#)', async (text) => {
    protoc(text, '-oa.pb')
    const set = protobuf.Reader.create(readFileSync(join(directory, 'a.pb')))
    set.uint32()
    const described = await parse('PROTOBUF', Buffer.from(set.bytes()).toString('base64'), {
      normalizes: true,
    })
    expect(described.text ?? described.fault).toBe((await parse('PROTOBUF', text, { normalizes: true })).text)
  })
})
