/** What the registry calls compatible must read the other version's data. The libraries write and judge that data. */
import { Validator } from '@cfworker/json-schema'
import avsc from 'avsc'
import protobuf from 'protobufjs'
import { expect, it } from 'vitest'
import { SchemaFault } from '../../src/schemas/core/schema-fault.ts'
import { seedFromEnv } from '../support/seed.ts'
import { avroSchema, Choices, jsonDocument, jsonSchema, pairOf, protoSchema } from './generators.ts'
import { decode, encode, findings, parse, sourceOf } from './support.ts'
import { runSchemaJob } from '../../src/schemas/run-schema-job.ts'

const SEED = seedFromEnv('schema properties')
const ROUNDS = Number(process.env.ROUNDS ?? 300)

/** Calls `check` for the changed pairs that are compatible, and requires both verdicts to be common. */
async function forCompatiblePairs(type, generate, check) {
  const counts = { compatible: 0, incompatible: 0 }
  for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
    const [writer, reader] = pairOf(generate, seed)
    expect(await findings(type, writer, writer), JSON.stringify(writer)).toEqual([])
    if (JSON.stringify(writer) === JSON.stringify(reader)) continue
    const isCompatible = (await findings(type, reader, writer)).length === 0
    counts[isCompatible ? 'compatible' : 'incompatible']++
    if (isCompatible) check(reader, writer, new Choices(seed), JSON.stringify({ reader, writer }))
  }
  expect(Math.min(counts.compatible, counts.incompatible)).toBeGreaterThan(ROUNDS / 20)
}

it('a compatible JSON Schema accepts every document of the other', async () => {
  let validCount = 0
  await forCompatiblePairs('JSON', jsonSchema, (reader, writer, random, label) => {
    const [reads, writes] = [reader, writer].map(
      (schema) => new Validator(JSON.parse(JSON.stringify(schema)), '2020-12'),
    )
    const documents = Array.from({ length: 80 }, () => jsonDocument(random)).filter(
      (document) => writes.validate(document).valid,
    )
    validCount += documents.length
    expect(
      documents.filter((document) => !reads.validate(document).valid),
      label,
    ).toEqual([])
  })
  expect(validCount).toBeGreaterThan(ROUNDS)
})

function protoValue(type, random) {
  const value = {}
  const oneof = random.pick([...(type.oneofs?.o?.oneof ?? [null])])
  for (const field of type.fieldsArray) {
    field.resolve()
    if (field.partOf?.name === 'o' && field.name !== oneof) continue
    const one = () =>
      field.resolvedType instanceof protobuf.Type
        ? protoValue(field.resolvedType, random)
        : ({ string: 'abcd', bytes: Buffer.from('abcd'), bool: true }[field.type] ?? 1)
    value[field.name] = field.repeated ? [one(), one()] : one()
  }
  return value
}

/** Every value that `protoValue` writes reads as 1 or as "abcd" in a compatible type. */
function expectKept(reader, writer, read, written, label) {
  for (const [name, value] of Object.entries(written)) {
    const field = reader.fields[name]
    if (field === undefined) continue
    const [kept, given] = [[read[name]].flat().at(-1), [value].flat().at(-1)]
    if (field.type === 'N')
      expectKept(field.resolvedType, writer.fields[name].resolvedType, kept, given, label)
    else expect(String(kept).replace('true', '1'), label).toBe(String(given).replace('true', '1'))
  }
}

it('a compatible Protobuf schema keeps every field that both have', async () => {
  await forCompatiblePairs('PROTOBUF', protoSchema, (readerText, writerText, random, label) => {
    const [reader, writer] = [readerText, writerText].map((text) =>
      protobuf.parse(text).root.resolveAll().lookupType('M'),
    )
    const value = protoValue(writer, random)
    const bytes = Buffer.from(writer.encode(value).finish())
    expect(Buffer.from(encode('PROTOBUF', writerText, value)).subarray(1), label).toEqual(bytes)
    expectKept(reader, writer, reader.toObject(reader.decode(bytes), { longs: Number }), value, label)
    expect(
      () => decode('PROTOBUF', writerText, Buffer.concat([Buffer.of(0), bytes]), { reader: readerText }),
      label,
    ).not.toThrow()
  })
})

it('a Protobuf schema has one ID as text and as a descriptor', async () => {
  for (let seed = SEED; seed < SEED + 40; seed++) {
    const text = protoSchema(new Choices(seed))
    const { result: descriptor } = await runSchemaJob({
      kind: 'serialize',
      source: sourceOf('PROTOBUF', text),
    })
    expect((await parse('PROTOBUF', descriptor)).hash, text).toBe(
      (await parse('PROTOBUF', text)).hash ?? 'invalid',
    )
  }
})

function avroValue(type, random, depth = 0) {
  const inner = (child) => avroValue(child, random, depth + 1)
  if (type.types !== undefined) {
    const branch =
      depth > 5 ? type.types.find(({ typeName }) => typeName === 'null') : random.pick(type.types)
    return branch.typeName === 'null' ? null : { [branch.branchName]: inner(branch) }
  }
  if (type.fields !== undefined)
    return Object.fromEntries(type.fields.map((field) => [field.name, inner(field.type)]))
  if (type.itemsType !== undefined) return [inner(type.itemsType)]
  if (type.valuesType !== undefined) return { k: inner(type.valuesType) }
  if (type.symbols !== undefined) return random.pick(type.symbols)
  const scalars = {
    null: null,
    boolean: true,
    string: 'é',
    bytes: Buffer.of(97),
    fixed: Buffer.alloc(type.size ?? 0, 98),
  }
  return type.typeName in scalars ? scalars[type.typeName] : random.below(2000) - 1000
}

it('a compatible Avro schema reads what avsc writes, and our encoder writes the same bytes', async () => {
  await forCompatiblePairs('AVRO', avroSchema, (reader, writer, random, label) => {
    const type = avsc.Type.forSchema(writer, { wrapUnions: true })
    const bytes = type.toBuffer(avroValue(type, random))
    expect(() => decode('AVRO', writer, bytes, { reader }), label).not.toThrow()
    expect(Buffer.from(encode('AVRO', writer, decode('AVRO', writer, bytes))), label).toEqual(bytes)
  })
})

it.each([
  ['AVRO', avroSchema],
  ['PROTOBUF', protoSchema],
])('the %s decoder returns or throws its own error for any bytes', (type, generate) => {
  let faultCount = 0
  for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
    const random = new Choices(seed)
    const schema = generate(random)
    try {
      decode(
        type,
        schema,
        Uint8Array.from({ length: random.below(24) }, () =>
          random.pick([0, 0, 2, 8, 10, 255, random.below(256)]),
        ),
      )
    } catch (error) {
      expect(error).toBeInstanceOf(SchemaFault)
      faultCount++
    }
  }
  expect(faultCount).toBeGreaterThan(0)
})
