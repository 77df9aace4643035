/** Four foreign registry clients and ours write to one validated topic in each format, and each reads what all have written. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client } from '../../../src/index.ts'
import { proto3, record } from '../../schemas/support.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { findProgram } from '../support/programs.ts'

const require = createRequire(import.meta.url)
const python = findProgram('COMPAT_PYTHON', ['-c', 'import confluent_kafka.schema_registry.protobuf'])
const GO = join(process.env.COMPAT_GO ?? '', 'registry')
const isInstalled =
  python.missing === null &&
  existsSync(GO) &&
  existsSync(join(import.meta.dirname, '../node_modules/@confluentinc'))

const SCHEMAS = {
  AVRO: JSON.stringify({
    ...record('Order', { name: 'id', type: 'int' }, { name: 'writer', type: 'string' }),
    namespace: 'shop',
  }),
  PROTOBUF: proto3('package shop; message Order { int32 id = 1; string writer = 2; }'),
  JSON: JSON.stringify({
    title: 'Order',
    type: 'object',
    properties: { id: { type: 'integer' }, writer: { type: 'string' } },
    additionalProperties: false,
  }),
}

const run = async (program, args) =>
  JSON.parse((await promisify(execFile)(program, args, { timeout: 90_000 })).stdout || 'null')

describe.skipIf(!isInstalled)('registry clients', () => {
  let cluster
  let client
  beforeAll(async () => {
    cluster = await ClusterProcesses.start({
      directory: temporaryDirectory('registry-clients'),
      settings: { 'broker.session.timeout.ms': '9000', 'replica.lag.time.max.ms': '30000' },
    })
    client = new Client({ bootstrap: cluster.bootstrap })
  })
  afterAll(async () => {
    await client.close()
    await cluster.kill()
  })

  const runPython = (...args) =>
    run(python.path, [join(import.meta.dirname, 'python_client.py'), cluster.bootstrap[0], ...args])

  /** Only the serializers are loaded; the package's rule executors would talk to key services. */
  function confluent(type, topic) {
    const library = require('@confluentinc/schemaregistry')
    const registry = new library.SchemaRegistryClient({ baseURLs: [`http://${cluster.bootstrap[1]}`] })
    const [Serializer, Deserializer] = {
      AVRO: ['AvroSerializer', 'AvroDeserializer'],
      PROTOBUF: ['ProtobufSerializer', 'ProtobufDeserializer'],
      JSON: ['JsonSerializer', 'JsonDeserializer'],
    }[type].map((name) => library[name])
    const deserializer = new Deserializer(registry, library.SerdeType.VALUE, {})
    return {
      async write(value) {
        const serializer = new Serializer(
          registry,
          library.SerdeType.VALUE,
          type === 'PROTOBUF' ? { autoRegisterSchemas: true } : { useLatestVersion: true },
        )
        if (type !== 'PROTOBUF') {
          await registry.register(`${topic}-value`, { schemaType: type, schema: SCHEMAS[type] })
          return serializer.serialize(topic, value)
        }
        const { create, createFileRegistry } = require('@bufbuild/protobuf')
        const field = [
          { name: 'id', jsonName: 'id', number: 1, type: 5, label: 1 },
          { name: 'writer', jsonName: 'writer', number: 2, type: 9, label: 1 },
        ]
        const file = create(require('@bufbuild/protobuf/wkt').FileDescriptorProtoSchema, {
          name: 'order.proto',
          package: 'shop',
          syntax: 'proto3',
          messageType: [{ name: 'Order', field }],
        })
        const order = createFileRegistry(file, () => undefined).getMessage('shop.Order')
        serializer.registry.add(order)
        return serializer.serialize(topic, create(order, value))
      },
      read: (bytes) => deserializer.deserialize(topic, bytes),
    }
  }

  it.each(Object.keys(SCHEMAS))('write and read %s', async (type) => {
    const [topic, schema] = [type.toLowerCase(), SCHEMAS[type]]
    const subject = `${topic}-value`
    await client
      .admin()
      .createTopics([
        { name: topic, partitions: 1, configs: { 'confluent.value.schema.validation': 'true' } },
      ])
    const kafkajs = new (require('@kafkajs/confluent-schema-registry').SchemaRegistry)({
      host: `http://${cluster.bootstrap[2]}`,
    })
    const { id } = await kafkajs.register({ type, schema }, { subject })
    const ours = await client.schemas().serde({ subject, type, schema })
    const js = confluent(type, topic)
    await runPython('write', type, topic, schema)
    const written = [
      await js.write({ id: 7, writer: 'confluent' }),
      Buffer.from(await run(GO, [cluster.bootstrap[1], 'write', type, subject, schema]), 'base64'),
      ours.serialize({ id: 7, writer: 'millrace' }),
    ]
    const fromKafkajs = await kafkajs.encode(id, { id: 7, writer: 'kafkajs' })
    // Its Protobuf lacks the message indexes, so that only itself and Millrace can read it, with any registry.
    if (type !== 'PROTOBUF') written.push(fromKafkajs)
    await client.producer().sendAll(written.map((value) => ({ topic, value })))
    const values = []
    for await (const { value } of client.consumer({ topics: [topic], from: 'beginning', untilEnd: true }))
      values.push(Buffer.from(value))

    const expected = ['python', 'confluent', 'franz-go', 'millrace', 'kafkajs']
      .slice(0, 1 + written.length)
      .map((writer) => ({ id: 7, writer }))
    const readWith = async (read) =>
      (await Promise.all(values.map(read))).map((value) => ({ id: value.id, writer: value.writer }))
    expect(await readWith((bytes) => ours.decode(bytes))).toEqual(expected)
    expect(await readWith(js.read)).toEqual(expected)
    expect(await readWith((bytes) => kafkajs.decode(bytes))).toEqual(expected)
    expect(await runPython('read', type, topic, schema)).toEqual(expected)
    expect(
      await run(GO, [cluster.bootstrap[2], 'read', ...values.map((bytes) => bytes.toString('base64'))]),
    ).toEqual(expected)
    expect(await ours.decode(fromKafkajs)).toEqual({ id: 7, writer: 'kafkajs' })
    expect(await client.schemas().listVersions(subject)).toEqual([1])
  })

  it('exchange Protobuf with imports, maps, oneofs and options between text and descriptors', async () => {
    await client.admin().createTopics([{ name: 'rich', partitions: 1 }])
    await runPython('write', 'PROTOBUF', 'rich', 'with-import')
    await client
      .schemas()
      .register('tag', { type: 'PROTOBUF', schema: proto3('package shop; message Tag { string name = 1; }') })
    const schema =
      proto3(`package shop; import "google/protobuf/timestamp.proto"; import "tag.proto"; option java_package = "shop";
      message First {} message Order { int32 id = 1; optional string writer = 2; google.protobuf.Timestamp at = 3; map<string, Tag> tags = 4; oneof o { bool a = 5; } }`)
    const serde = await client.schemas().serde({
      subject: 'rich-value',
      type: 'PROTOBUF',
      schema,
      message: 'Order',
      references: [{ name: 'tag.proto', subject: 'tag', version: 1 }],
    })
    const value = serde.serialize({
      id: 7,
      writer: 'millrace',
      at: { seconds: 5 },
      tags: { k: { name: 'n' } },
      a: true,
    })
    await client.producer().send({ topic: 'rich', value })
    expect((await runPython('read', 'PROTOBUF', 'rich', 'with-import')).map(({ writer }) => writer)).toEqual([
      'python',
      'millrace',
    ])
    expect(await confluent('PROTOBUF', 'rich').read(Buffer.from(value))).toMatchObject({
      tags: { k: { name: 'n' } },
      at: { seconds: 5n },
      o: { case: 'a' },
    })
    expect((await client.schemas().getVersion('rich-value', 1)).schema).toContain(
      '.google.protobuf.Timestamp at = 3;',
    )
  })
})
