/** The schema registry on real brokers: REST, security, validation, the client, the command, and failovers. */
import { writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Client, createToken, silentLogger, startBroker as start } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { proto3, record } from '../schemas/support.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const V1 = record('Order', { name: 'id', type: 'long' })
const V2 = record('Order', { name: 'id', type: 'long' }, { name: 'note', type: 'string', default: '' })
const body = (schema, rest = {}) => ({
  schema: typeof schema === 'string' ? schema : JSON.stringify(schema),
  ...rest,
})

/** Resolves to the JSON of a success, or to the error code. */
const restOf =
  (address, headers = {}) =>
  async (method, path, json) => {
    const response = await fetch(`http://${address}${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      body: json && JSON.stringify(json),
    })
    const value = await response.json()
    if (!response.ok) expect(String(value.error_code).slice(0, 3)).toBe(String(response.status))
    return response.ok ? value : value.error_code
  }

async function open(settings = {}) {
  const broker = await startBroker({ settings })
  const client = broker.client({ logger: silentLogger })
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  return {
    broker,
    client,
    rest: restOf(broker.bootstrap),
    run: (line, ...others) => runCommand([...line.split(' '), '-b', broker.bootstrap], ...others),
  }
}

describe('the REST API', () => {
  it('registers, looks up and deletes, and never reuses an ID', async () => {
    const { rest, client } = await open()
    expect([
      await rest('GET', '/subjects'),
      await rest('GET', '/schemas/ids/1'),
      await rest('GET', '/config'),
    ]).toEqual([[], 40403, { compatibilityLevel: 'BACKWARD' }])
    expect(JSON.stringify(await client.admin().listTopics({ includeInternal: true }))).not.toContain(
      'schemas',
    )
    for (const [subject, schema, id] of [
      ['a', V1, 1],
      ['b%2Fc', V1, 1],
      ['a', V2, 2],
      ['a', V1, 1],
    ])
      expect((await rest('POST', `/subjects/${subject}/versions?normalize=False`, body(schema))).id).toBe(id)
    expect(await rest('POST', '/subjects/a', body(V2))).toMatchObject({ subject: 'a', version: 2, id: 2 })
    const steps = [
      ['GET', '/schemas/ids/1/subjects', ['a', 'b/c']],
      ['GET', '/subjects?offset=1&limit=1', ['b/c']],
      ['GET', '/subjects/a/versions/-1/schema', V2],
      ['GET', '/subjects/a/versions/3', 40402],
      ['GET', '/subjects/a/versions/0', 42202],
      ['GET', '/config/a', 40408],
      ['GET', '/mode/a', 40409],
      ['GET', '/associations/resources/-/a', 404],
      ['PUT', '/subjects', 405],
      ['DELETE', '/subjects/a/versions/2?permanent=true', 40407],
      ['DELETE', '/subjects/a/versions/latest', 2],
      ['DELETE', '/subjects/a/versions/2', 40406],
      ['GET', '/schemas/ids/2/schema', V2],
      ['DELETE', '/subjects/a?permanent=true', 40405],
      ['DELETE', '/subjects/a', [1]],
      ['DELETE', '/subjects/a', 40404],
      ['GET', '/subjects/a/versions', 40401],
      ['GET', '/subjects?deleted=true', ['a', 'b/c']],
      ['DELETE', '/subjects/a?permanent=true', [1, 2]],
      ['GET', '/schemas/ids/2', 40403],
      ['GET', '/schemas/ids/1/versions', [{ subject: 'b/c', version: 1 }]],
    ]
    for (const [method, path, expected] of steps)
      expect(await rest(method, path), `${method} ${path}`).toEqual(expected)
    expect(await rest('POST', '/subjects/a/versions', body(V2))).toEqual({ id: 3, version: 1 })
    await client.admin().createTopics([{ name: '_schemas' }])
    await client.producer().send({ topic: '_schemas', value: 'ordinary' })
  })

  it('applies all seven levels', async () => {
    const { rest } = await open()
    const symbols = (text) => body({ type: 'enum', name: 'E', symbols: [...text] })
    // After the versions AB and BC: a superset of the latest, of both; a subset of the latest, of both; and the latest in another order.
    const accepted = {
      BACKWARD: 'BCD ABC CB',
      BACKWARD_TRANSITIVE: 'ABC',
      FORWARD: 'C B CB',
      FORWARD_TRANSITIVE: 'B',
      FULL: 'CB',
      FULL_TRANSITIVE: '',
      NONE: 'BCD ABC C B CB',
    }
    for (const [level, expected] of Object.entries(accepted)) {
      const ids = []
      for (const text of ['BCD', 'ABC', 'C', 'B', 'CB']) {
        const subject = `${level}-${text}`
        await rest('PUT', `/config/${subject}`, { compatibility: 'NONE' })
        for (const earlier of ['AB', 'BC'])
          await rest('POST', `/subjects/${subject}/versions`, symbols(earlier))
        await rest('PUT', `/config/${subject}`, { compatibility: level })
        const { is_compatible: isCompatible } = await rest(
          'POST',
          `/compatibility/subjects/${subject}/versions`,
          symbols(text),
        )
        expect((await rest('POST', `/subjects/${subject}/versions`, symbols(text))) !== 40901).toBe(
          isCompatible,
        )
        if (isCompatible) ids.push(text)
      }
      expect(ids.join(' '), level).toBe(expected)
    }
    expect(await rest('PUT', '/config', { compatibility: 'SIDEWAYS' })).toBe(42203)
  })

  it('protects references, and follows the modes and the memory limit', async () => {
    const { rest } = await open({ 'schema.registry.max.bytes': '100000' })
    const user = body(record('U', { name: 'o', type: 'Order' }), {
      references: [{ name: 'Order', subject: 'o', version: 1 }],
    })
    expect(await rest('POST', '/subjects/u/versions', user)).toBe(42201)
    await rest('POST', '/subjects/o/versions', body(V1))
    await rest('POST', '/subjects/u/versions', user)
    expect([
      await rest('GET', '/subjects/o/versions/1/referencedby'),
      await rest('DELETE', '/subjects/o'),
    ]).toEqual([[2], 42206])
    expect([
      await rest('DELETE', '/subjects/u'),
      await rest('DELETE', '/subjects/o'),
      await rest('DELETE', '/subjects/o?permanent=true'),
    ]).toEqual([[1], [1], 42206])
    expect(await rest('POST', '/subjects/i/versions', body(V2, { id: 70 }))).toBe(42205)
    await rest('PUT', '/mode/i', { mode: 'IMPORT' })
    expect([
      await rest('POST', '/subjects/i/versions', body(V2, { id: 1 })),
      await rest('POST', '/subjects/i/versions', body(V2, { id: 70, version: 5 })),
    ]).toEqual([42205, { id: 70, version: 5 }])
    expect((await rest('POST', '/subjects/n/versions', body('"int"'))).id).toBe(71)
    expect(await rest('POST', '/subjects/big/versions', body({ ...V1, doc: 'x'.repeat(60_000) }))).toBe(42205)
    await rest('PUT', '/mode', { mode: 'READONLY' })
    expect([
      await rest('POST', '/subjects/r/versions', body(V1)),
      await rest('PUT', '/mode', { mode: 'X' }),
    ]).toEqual([42205, 42204])
  })

  it('bounds bodies and jobs, keeps connections, and takes no write from a page', async () => {
    const { rest, broker } = await open()
    const sized = (size) => body({ ...V1, doc: 'x'.repeat(size) })
    expect([
      (await rest('POST', '/subjects/a/versions', sized(1e6))).id,
      await rest('POST', '/subjects/a/versions', sized(2e6)),
      await rest('POST', '/subjects/a/versions', sized(5e6)),
    ]).toEqual([1, 42201, 413])
    expect(await restOf(broker.bootstrap, { origin: 'http://localhost:3000' })('DELETE', '/subjects/a')).toBe(
      40301,
    )
    expect(
      await restOf(broker.bootstrap, { 'content-type': 'text/plain' })(
        'POST',
        '/subjects/b/versions',
        body(V1),
      ),
    ).toBe(415)

    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    onTestFinished(() => agent.destroy())
    const isReused = (path) =>
      new Promise((resolve) => {
        const sent = request(`http://${broker.bootstrap}${path}`, { agent }, (response) =>
          response.resume().on('end', () => resolve(sent.reusedSocket)),
        ).end()
      })
    expect([
      await isReused('/subjects'),
      await isReused('/subjects'),
      await isReused('/healthz'),
      await isReused('/subjects'),
    ]).toEqual([false, true, true, false])

    const socket = connect(Number(broker.bootstrap.split(':')[1]), '127.0.0.1')
    socket.write(
      'GET /subjects HTTP/1.1\r\nHost: localhost\r\n\r\nDELETE /subjects/a HTTP/1.1\r\nHost: localhost\r\n\r\n',
    )
    expect((await socket.toArray()).join('').match(/HTTP\/1.1/g)).toHaveLength(1)

    await rest('POST', '/subjects/j/versions', body({ enum: ['a'.repeat(300)] }, { schemaType: 'JSON' }))
    const slow = rest(
      'POST',
      '/subjects/j/versions',
      body({ pattern: `^${'a*'.repeat(12)}b$` }, { schemaType: 'JSON' }),
    )
    expect(await Promise.race([slow, rest('GET', '/subjects')])).toEqual(['a', 'j'])
    expect([await slow, (await rest('POST', '/subjects/k/versions', body(V1))).version]).toEqual([42201, 1])
  }, 60_000)

  it('enforces logins, ACLs per subject, tokens and quotas', async () => {
    const secret = 's'.repeat(40)
    const lines = []
    const broker = await start({
      ephemeral: true,
      logTo: (line) => lines.push(line),
      flags: new Map(
        Object.entries({
          listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
          'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
          'listener.name.sasl_plaintext.plain.sasl.jaas.config':
            'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="admin" user_ann="ann";',
          'sasl.token.secrets': secret,
          'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
          'super.users': 'User:admin',
        }).map(([flag, value]) => [flag, { flag, value }]),
      ),
    })
    const address = `127.0.0.1:${broker.listeners[0].port}`
    const client = new Client({
      bootstrap: address,
      sasl: { mechanism: 'PLAIN', username: 'admin', password: 'admin' },
    })
    onTestFinished(() => client.close().then(() => broker.close()))
    const as = (user, password = user) =>
      restOf(address, { authorization: `Basic ${btoa(`${user}:${password}`)}` })
    const [admin, ann] = [as('admin'), as('ann')]
    const allow = (resourceName, operation, permission = 'ALLOW') =>
      client
        .admin()
        .createAcls([{ principal: 'User:ann', resourceType: 'TOPIC', resourceName, operation, permission }])
    expect([await restOf(address)('GET', '/subjects'), await as('ann', 'wrong')('GET', '/subjects')]).toEqual(
      [40101, 40101],
    )
    await admin('POST', '/subjects/secret/versions', body(V1))
    await allow('orders', 'WRITE')
    expect([
      await ann('GET', '/subjects'),
      await ann('GET', '/schemas'),
      await ann('GET', '/schemas/ids/1'),
      await ann('PUT', '/config', { compatibility: 'NONE' }),
    ]).toEqual([[], [], 40301, 40301])
    expect(
      await ann(
        'POST',
        '/subjects/orders-value/versions',
        body('"Order"', { references: [{ name: 'Order', subject: 'secret', version: 1 }] }),
      ),
    ).toBe(40301)
    expect([
      (await ann('POST', '/subjects/orders-value/versions', body(V2))).id,
      await ann('DELETE', '/subjects/orders-value'),
      await ann('POST', '/subjects/orders-key/versions?import=true', body(V2, { id: 9 })),
    ]).toEqual([2, 40301, 40301])
    await allow('@subjects/secret', 'READ')
    await allow('@subjects/orders-key', 'ALL', 'DENY')
    expect([
      await ann('GET', '/subjects'),
      await ann('POST', '/subjects/orders-key/versions', body(V1)),
    ]).toEqual([['orders-value', 'secret'], 40301])
    const page = restOf(address, {
      authorization: `Bearer ${await createToken({ secret, user: 'ann', topics: ['orders'] })}`,
    })
    expect([
      await page('GET', '/subjects'),
      await page('POST', '/subjects/orders-value/versions', body(V1)),
    ]).toEqual([['orders-value'], 40301])
    expect(lines.join('\n')).toMatch(/audit\.change.*User:ann.*orders-value/)
    expect(lines.join('\n')).toMatch(/audit\.denied.*@subjects\/orders-key/)
    await client.admin().alterQuotas({ user: 'ann' }, { requestPercentage: 0.0001 })
    await ann('POST', '/subjects/orders-value', body(V2))
    expect([await ann('GET', '/subjects'), await admin('GET', '/subjects/secret/versions')]).toEqual([
      42901,
      [1],
    ])
  })
})

it('validates IDs per topic, also in compressed batches, and names the record', async () => {
  const { client } = await open()
  await client.admin().createTopics([{ name: 'v', configs: { 'confluent.value.schema.validation': 'true' } }])
  const other = await client.schemas().serde({ subject: 'other-value', schema: '"long"' })
  for (const [compression, schema] of [
    ['none', V1],
    ['gzip', V2],
  ]) {
    const producer = client.producer({ compression })
    const value = (await client.schemas().serde({ subject: 'v-value', schema })).serialize({ id: 1 })
    await producer.sendAll([value, null].map((one) => ({ topic: 'v', value: one })))
    await expect(
      producer.sendAll([value, other.serialize(1)].map((one) => ({ topic: 'v', value: one }))),
    ).rejects.toMatchObject({
      code: 'INVALID_RECORD',
      message: expect.stringContaining('record 1 has a value with schema ID 1'),
    })
    await expect(producer.send({ topic: 'v', value: 'plain' })).rejects.toThrow(
      'record 0 has a value without a schema ID',
    )
  }
})

it('resolves versions in consumers and queues, over Kafka and over HTTP', async () => {
  const { client, broker } = await open()
  await client.admin().createTopics([{ name: 'c' }])
  const old = await client.schemas().serde({ subject: 'c-value', schema: V1 })
  const current = await client
    .schemas({ url: `http://${broker.bootstrap}` })
    .serde({ subject: 'c-value', schema: V2 })
  const values = [
    old.serialize({ id: 2n ** 62n }),
    current.serialize({ id: 2, note: 'n' }),
    Uint8Array.of(0, 0, 0, 9, 9),
    null,
    old.serialize({ id: 3 }),
  ]
  await client.producer().sendAll(values.map((value) => ({ topic: 'c', value })))
  const read = []
  for await (const { value } of client.consumer({
    topics: ['c'],
    from: 'beginning',
    untilEnd: true,
    value: current,
    onDeserializeError: 'skip',
  }))
    read.push(value)
  expect(read).toEqual([{ id: 2n ** 62n, note: '' }, { id: 2, note: 'n' }, null, { id: 3, note: '' }])
  await client
    .admin()
    .alterConfigs([{ type: 'group', name: 'q', set: { 'share.auto.offset.reset': 'earliest' } }])
  const queue = client.queue({ group: 'q', topics: ['c'], value: await client.schemas().deserializer() })
  const first = await new Promise(
    (resolve) =>
      void queue.run(
        ({ offset, value, deliveryCount }) => void (offset === 0 && resolve({ value, deliveryCount })),
      ),
  )
  expect(first).toEqual({ value: { id: 2n ** 62n }, deliveryCount: 1 })
})

describe('the command', () => {
  const directory = temporaryDirectory('schemas')
  const file = (name, content) => (writeFileSync(join(directory, name), content), join(directory, name))

  it('registers any encoding under one ID, checks, compares, encodes and decodes', async () => {
    const { run } = await open()
    const text = proto3('\nmessage Order {\n  int64 id = 1;\n}\n')
    const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`
    for (const content of [
      text,
      windows,
      Buffer.from(windows, 'utf16le'),
      Buffer.from(windows, 'utf16le').swap16(),
      Buffer.from(`// René\n${text}`, 'latin1'),
    ])
      expect(
        JSON.parse((await run(`schema register t-value ${file('o.proto', content)} -o json`)).out),
      ).toEqual({ subject: 't-value', version: 1, id: 1, type: 'PROTOBUF' })
    expect((await run('schema get t-value')).out).toBe(text)
    expect(await run('schema check t-value -', text.replace('int64', 'string'))).toMatchObject({
      code: 1,
      out: expect.stringContaining('FIELD_TYPE_CHANGED at Order.id'),
    })
    await run('schema register t-value -', text.replace('}', '  string note = 2;\n}'))
    expect((await run('schema diff t-value')).out).toContain('\n+   string note = 2;\n')
    await run('topic create t')
    const json = '{"id":9223372036854775807,"note":"\\u001b"}'
    expect((await run('produce t --encode', `${json}\n\n`)).code).toBe(0)
    expect(await run('produce t --encode', '{"idd":1}')).toMatchObject({
      code: 1,
      err: expect.stringContaining('Order has no field "idd"'),
    })
    expect((await run('consume t -e --decode')).out).toBe(`${json}\n`)
    expect((await run('consume t -e --decode -o ndjson')).out).toContain(
      `"valueSchemaId":2,"valueJson":${json}}`,
    )
    expect((await run('tail t -e', '', {}, true)).out).toContain(json)
    expect((await run('consume t -e')).out).toMatch(/^\0\0\0\0/)
    expect([
      (await run('schema delete t-value 1')).code,
      (await run('schema delete t-value 1 --permanent')).code,
      (await run('schema get t-value 1')).code,
    ]).toEqual([0, 2, 5])
    expect((await run('schema list t-value --deleted')).out).toBe(
      't-value\t1\t1\tPROTOBUF\ttrue\nt-value\t2\t2\tPROTOBUF\tfalse\n',
    )
  })

  it('imports and restores with IDs, and writes nothing after a conflict', async () => {
    const [source, target, restored, busy] = [await open(), await open(), await open(), await open()]
    const schemas = source.client.schemas()
    await source.client
      .admin()
      .createTopics([{ name: 'o', configs: { 'confluent.value.schema.validation': 'true' } }])
    await source.client
      .producer({ value: await schemas.serde({ subject: 'o-value', schema: V1 }) })
      .send({ topic: 'o', value: { id: 7 } })
    await schemas.register('o-value', { schema: V2 })
    await schemas.register('a', {
      schema: ['null', 'Order'],
      references: [{ name: 'Order', subject: 'o-value', version: 2 }],
    })
    await schemas.register('gone', { schema: '"int"' })
    for (const permanent of [false, true]) await schemas.delete('gone', { permanent })
    await schemas.delete('o-value', { version: 1 })
    await schemas.setSettings('a', { compatibility: 'FULL', mode: 'READONLY' })
    for (const count of [3, 0])
      expect((await target.run(`schema import http://${source.broker.bootstrap}`)).out).toContain(
        `Imported ${count} versions`,
      )
    expect((await source.run(`backup ${join(directory, 'backup')}`)).code).toBe(0)
    expect(await restored.run(`restore ${join(directory, 'backup')}`)).toMatchObject({ code: 0 })
    for (const { client } of [target, restored]) {
      const exported = await client.schemas().export()
      const highestId = client === target.client ? 4 : expect.toSatisfy((id) => id > 100_000)
      expect(exported).toEqual({ ...(await schemas.export()), highestId })
      expect(await client.schemas().register('new', { schema: '"long"' })).toBe(exported.highestId + 1)
    }
    expect((await restored.run('consume o -e --decode')).out).toBe('{"id":7}\n')
    await busy.client.schemas().register('x', { schema: V1 })
    await busy.client.schemas().register('y', { schema: '"int"' })
    expect((await busy.run(`schema import http://${source.broker.bootstrap}`)).err).toContain(
      'ID 2 belongs to another schema',
    )
    expect(await busy.client.schemas().listSubjects({ deleted: true })).toEqual(['x', 'y'])
  })
})

describe('three broker processes', () => {
  let cluster
  beforeAll(async () => {
    cluster = await ClusterProcesses.start({ directory: temporaryDirectory('schema-kills') })
  }, 60_000)
  afterAll(() => cluster.kill())

  it('SR1: lose and reuse no ID while writers use every broker and leaders are killed', async () => {
    const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
    onTestFinished(() => client.close())
    const acknowledged = []
    const staleReads = []
    let isWriting = true
    const writers = [0, 1, 2, 3, 4, 5].map(async (writer) => {
      for (let round = 0; isWriting; round++) {
        // Two writers race for each schema. A request to a dead broker fails.
        const [subject, schema] = [`s${round % 20}`, { ...V1, doc: `${writer >> 1} ${round}` }]
        const call = (shift, ...rest) =>
          restOf(cluster.bootstrap[(writer + round + shift) % 3])(...rest).catch(() => 50_000)
        const result = await call(0, 'POST', `/subjects/${subject}/versions`, body(schema))
        if (typeof result === 'number') continue
        acknowledged.push({ ...result, subject, doc: schema.doc })
        const read = await call(1, 'GET', `/subjects/${subject}/versions/${result.version}`)
        if (read.id !== result.id && !(read >= 50_000)) staleReads.push(read)
      }
    })
    for (let kill = 0; kill < 3; kill++) {
      const count = acknowledged.length
      await until('registrations', () => acknowledged.length > count + 30, 60_000)
      let leaderId
      await until(
        'all replicas in sync',
        async () => {
          const [
            {
              partitions: [partition],
            },
          ] = await client.admin().describeTopics(['__millrace_schemas'])
          leaderId = partition.leader
          return partition.isr.length === 3 && leaderId !== null
        },
        60_000,
      )
      await cluster.broker(leaderId).kill()
      await cluster.broker(leaderId).restart()
    }
    isWriting = false
    await Promise.all(writers)
    const { versions } = await client.schemas().export()
    const stored = new Map(
      versions.map(({ subject, version, id, schema }) => [
        `${subject} ${version}`,
        { subject, version, id, doc: JSON.parse(schema).doc },
      ]),
    )
    expect(acknowledged.map(({ subject, version }) => stored.get(`${subject} ${version}`))).toEqual(
      acknowledged,
    )
    expect([
      new Set(versions.map(({ id }) => id)).size,
      new Set(versions.map(({ schema }) => schema)).size,
      staleReads,
    ]).toEqual([versions.length, versions.length, []])
  }, 180_000)
})
