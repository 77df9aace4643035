/** A new version keeps the numbering of its subject's nested Protobuf messages. test/package/compare/ has the subjects of real releases. */
import { expect, it } from 'vitest'
import { silentLogger } from '../../src/index.ts'
import { runSchemaJob } from '../../src/schemas/run-schema-job.ts'
import { startBroker } from '../../src/testing.ts'
import { proto3, sourceOf } from '../schemas/support.ts'

const PLAIN = proto3('message A { message B {} }')
const nested = (number) =>
  proto3(`message A { map<string, string> m = 1; int32 n${number} = ${number}; message B {} }`)
const fromPython = async (text) =>
  (await runSchemaJob({ kind: 'serialize', source: sourceOf('PROTOBUF', text) })).result

it('numbers a version as its subject, and leaves stored IDs as they are', async () => {
  await using broker = await startBroker()
  await using client = broker.client({ logger: silentLogger })
  const schemas = client.schemas()
  const register = (subject, schema) => schemas.register(subject, { type: 'PROTOBUF', schema })
  const numbering = async (...args) =>
    (await schemas.getSchema(await register(...args))).messageIndexes ?? 'descriptor'
  const imported = { type: 'PROTOBUF', schema: PLAIN, version: 1, references: [], isDeleted: false }
  const versions = [
    { ...imported, subject: 'confluent', id: 1, messageIndexes: 'text' },
    { ...imported, subject: 'restored', id: 2 },
  ]
  await schemas.import({ highestId: 2, settings: {}, subjects: [], versions })
  expect([await numbering('confluent', nested(2)), await numbering('restored', nested(2))]).toEqual([
    'text',
    'descriptor',
  ])
  expect([await numbering('restored', nested(3)), await numbering('confluent', nested(3))]).toEqual([
    'descriptor',
    'text',
  ])

  await register('python', await fromPython(nested(4)))
  await register('python', proto3('message A { int32 other = 99; message B {} }'))
  expect(await numbering('python', nested(5))).toBe('descriptor')
  expect(await register('python', nested(2))).toBe(await register('restored', nested(2)))
  expect(await numbering('confluent', await fromPython(nested(6)))).toBe('descriptor')

  const id = await register('confluent', nested(2))
  await schemas.delete('confluent')
  expect(await register('confluent', nested(2))).toBe(id)
})
