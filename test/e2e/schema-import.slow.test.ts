/** Imports from a foreign registry, exact values through the command, and the schemas that 0.2.0 stored. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../src/index.ts'
import { runSchemaJob } from '../../src/schemas/run-schema-job.ts'
import { startBroker } from '../../src/testing.ts'
import { FORMAT_VERSION } from '../../src/transfer/backup/manifest.ts'
import { exactCase, isKept, scalarOf } from '../schemas/exact-values.ts'
import { proto3, record, sourceOf } from '../schemas/support.ts'
import { runCommand } from '../support/run-command.ts'
import { seedFromEnv } from '../support/seed.ts'
import { startNodes, unpack } from '../support/stored/fixture.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const NESTED = proto3(
  'message A { map<string, string> m = 1; message B { string b = 1; } message C { string c = 1; } }',
)
const PATTERN = '{"type": "string", "pattern": "(?i)^[a-z]{2}$"}'
const RULES = { domainRules: [{ name: 'positive', kind: 'CONDITION', type: 'CEL', expr: 'message.id > 0' }] }
const avro = (...fields) => JSON.stringify(record('R', ...fields))
const LEGACY = { name: 'note', type: 'string', default: null }
const uses = (subject, name = 'R') => [{ name, subject, version: 1 }]

async function open(settings = {}) {
  const broker = await startBroker({ settings })
  const client = broker.client({ logger: silentLogger })
  onTestFinished(() => client.close().then(() => broker.close()))
  const run = (line, ...others) => runCommand([...line.split(' '), '-b', broker.bootstrap], ...others)
  const get = async (path) => (await fetch(`http://${broker.bootstrap}${path}`)).json()
  return { client, schemas: client.schemas(), run, get, url: `http://${broker.bootstrap}` }
}

/** Serves `subjects`, whose values are their versions, as Confluent's registry does. */
async function foreignRegistry(subjects, configs = {}, pageSize = Infinity) {
  const server = createServer((request, response) => {
    const url = new URL(request.url, 'http://localhost')
    const [, route, name, , version] = url.pathname.split('/').map(decodeURIComponent)
    const listed = Object.keys(subjects).filter(
      (one) => url.searchParams.get('subjectPrefix') === ':*:' || !one.startsWith(':'),
    )
    let body = route === 'config' ? configs[name ?? ''] : undefined
    if (route === 'subjects' && name === undefined) body = listed
    else if (route === 'subjects' && version === undefined)
      body = subjects[name]?.map((_, index) => index + 1)
    else if (route === 'subjects')
      body = { subject: name, version: Number(version), ...subjects[name][version - 1] }
    const offset = Number(url.searchParams.get('offset'))
    if (Array.isArray(body)) body = body.slice(offset, offset + pageSize)
    response.writeHead(body === undefined ? 404 : 200).end(JSON.stringify(body ?? { error_code: 40401 }))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  return `http://127.0.0.1:${server.address().port}`
}

it('imports every subject that it can, as its dry run predicts, and catches up', async () => {
  const subjects = {
    pattern: [{ id: 1, schemaType: 'JSON', schema: PATTERN }],
    'uses-pattern': [{ id: 2, schemaType: 'JSON', schema: '{"$ref":"p"}', references: uses('pattern', 'p') }],
    dangling: [{ id: 3, schema: '["null","R"]', references: uses('nowhere') }],
    'uses-dangling': [{ id: 4, schema: '"R"', references: uses('dangling') }],
    custom: [{ id: 5, schemaType: 'XML', schema: '<a/>' }],
    legacy: [{ id: 6, schema: avro(LEGACY), metadata: { properties: { owner: 'a' } }, ruleSet: RULES }],
    nested: [{ id: 7, schemaType: 'PROTOBUF', schema: NESTED }],
    ':.eu:legacy': [{ id: 6, schema: avro({ name: 'eu', type: 'int' }) }],
    ':.eu:outer': [{ id: 1, schema: '["null","R"]', references: uses('legacy') }],
  }
  const configs = { ':.eu:': { compatibilityLevel: 'FULL' }, legacy: { compatibilityGroup: 'major' } }
  const url = await foreignRegistry(subjects, configs)
  const { schemas, run, get } = await open()
  const dry = await run(`schema import ${url} --dry-run -o json`)
  expect(await schemas.listSubjects()).toEqual([])
  const real = await run(`schema import ${url} -o json`)
  expect(real).toEqual(dry)
  const reports = Object.fromEntries(JSON.parse(real.out).map((one) => [one.subject, one]))
  expect([real.code, Object.keys(reports).filter((name) => reports[name].errors.length > 0)]).toEqual([
    2,
    ['dangling', 'uses-dangling', 'custom'],
  ])
  expect(reports['uses-pattern'].notes).toEqual([expect.stringContaining('unchecked')])
  expect(reports.legacy.notes.join()).toMatch(/stored but not run.*compatibilityGroup/)

  expect(await schemas.getSchema(1)).toMatchObject({
    schema: PATTERN,
    unchecked: expect.stringContaining('pattern'),
  })
  expect(await schemas.register('pattern', { type: 'JSON', schema: JSON.parse(PATTERN) })).toBe(1)
  await expect(schemas.register('other', { type: 'JSON', schema: PATTERN })).rejects.toMatchObject({
    errorCode: 42201,
  })
  expect(await schemas.check('pattern', { type: 'JSON', schema: {} })).toEqual([
    expect.stringContaining('SCHEMA_UNCHECKED'),
  ])
  expect((await schemas.toJson(Uint8Array.of(0, 0, 0, 0, 7, 4, 0, 2, 10, 0))).json).toBe('{"c":""}')

  expect(await get('/contexts')).toEqual(['.', '.eu'])
  for (const path of [
    '/schemas/ids/6?subject=:.eu:',
    '/contexts/.eu/schemas/ids/6',
    '/contexts/eu/subjects/legacy/versions/1',
  ])
    expect((await get(path)).schema).toContain('"eu"')
  expect((await get('/schemas/ids/1?subject=outer')).references).toEqual(uses('legacy'))
  expect(await get('/config/:.eu:outer?defaultToGlobal=true')).toEqual({ compatibilityLevel: 'FULL' })
  const outer = await schemas.serde({ subject: ':.eu:outer' })
  expect(await outer.decode(outer.serialize({ eu: 3 }))).toEqual({ eu: 3 })
  await expect(schemas.delete(':.eu:legacy')).rejects.toMatchObject({ errorCode: 42206 })

  // A producer that sends no rules finds the version, and the next version keeps both its default and its rules.
  expect(await schemas.register('legacy', { schema: avro(LEGACY) })).toBe(6)
  const next = avro(LEGACY, { name: 'n', type: 'int', default: 0 })
  expect(await schemas.getSchema(await schemas.register('legacy', { schema: next }))).toMatchObject({
    id: 8,
    ruleSet: RULES,
  })
  expect(
    await schemas.getSchema(await schemas.register('legacy', { schema: next, ruleSet: {} })),
  ).not.toHaveProperty('ruleSet')
  await expect(
    schemas.register('legacy', { schema: avro(LEGACY, { ...LEGACY, name: 'n' }) }),
  ).rejects.toThrow('R.n.default')

  subjects.nowhere = [{ id: 20, schema: avro() }]
  subjects.legacy.push({ id: 21, schema: '"int"' })
  delete subjects.custom
  expect(await run(`schema import ${url}`)).toMatchObject({
    code: 2,
    out: '',
    err: expect.stringContaining('--skip-conflicts'),
  })
  expect(await run(`schema import ${url} --skip-conflicts`)).toMatchObject({
    code: 2,
    out: expect.stringContaining('Imported 3 versions'),
  })

  const directory = join(temporaryDirectory('schema-backup'), 'backup')
  const restored = await open()
  await run(`backup ${directory}`)
  expect(JSON.parse(readFileSync(join(directory, 'manifest.json'), 'utf8')).version).toBe(FORMAT_VERSION)
  expect(await restored.run(`restore ${directory}`)).toMatchObject({ code: 0 })
  const jumped = { highestId: expect.toSatisfy((id) => id > 100_000) }
  expect(await restored.schemas.export()).toEqual({ ...(await schemas.export()), ...jumped })
}, 60_000)

it('reads all pages of a registry that limits its lists', async () => {
  const times = (length, make) => Array.from({ length }, (_, index) => make(index))
  const subjects = Object.fromEntries(times(101, (index) => [`s${index}`, [{ id: 1, schema: '"int"' }]]))
  subjects.s100 = times(101, (index) => ({ id: index + 1, schema: '"int"' }))
  const { client } = await open()
  const { versions } = await client.schemas({ url: await foreignRegistry(subjects, {}, 100) }).export()
  expect([versions.length, versions.some(({ isDeleted }) => isDeleted)]).toEqual([201, false])
}, 60_000)

it('imports only the context that the URL names, with its settings as those of the context', async () => {
  const [source, target] = [await open(), await open()]
  for (const subject of ['shared', 'other', ':.us:a'])
    await source.schemas.register(subject, { schema: avro() })
  await source.schemas.register(':.eu:a', { schema: '["null","R"]', references: uses(':.:shared') })
  await source.schemas.setSettings(':.eu:', { compatibility: 'NONE', mode: 'READONLY' })
  expect(await target.run(`schema import ${source.url}/contexts/.eu`)).toMatchObject({ code: 0 })
  expect(await target.schemas.listSubjects()).toEqual([':.eu:a', 'shared'])
  expect([await target.schemas.getSettings(null), await target.schemas.getSettings(':.eu:')]).toEqual([
    { compatibility: 'BACKWARD', mode: 'READWRITE' },
    { compatibility: 'NONE', mode: 'READONLY' },
  ])
}, 60_000)

it('keeps all of the metadata, adds it to the latest schema, and finds a version by it', async () => {
  const { schemas, get, url } = await open()
  const post = async (body) => {
    const headers = { 'content-type': 'application/json' }
    return (await fetch(`${url}/subjects/a/versions`, { method: 'POST', headers, body })).json()
  }
  expect(await post('{"metadata":{"properties":{"major":"1"}}}')).toMatchObject({ error_code: 42201 })
  await schemas.register('a', { type: 'JSON', schema: {}, metadata: { properties: { note: '' } } })
  expect((await schemas.getVersion('a')).metadata).toEqual({ properties: { note: '' } })
  expect((await post('{"metadata":{"properties":{"n":0.12345678901234567890123}}}')).message).toContain(
    'as a string',
  )
  expect(await post('{"metadata":{"properties":{"major":"1","n":0.5}}}')).toMatchObject({ version: 2 })
  await post('{"metadata":{"properties":{"major":"2","confluent:version":"3"}}}')
  await post(JSON.stringify({ ruleSet: RULES }))
  expect(await schemas.getVersion('a')).toMatchObject({
    version: 4,
    type: 'JSON',
    ruleSet: RULES,
    metadata: { properties: { major: '2', 'confluent:version': '4' } },
  })
  const find = async (query) => {
    const { version, error_code } = await get(`/subjects/a/metadata?${query}`)
    return version ?? error_code
  }
  expect([
    await find('key=major&value=1'),
    await find('key=major&value=2'),
    await find('key=major&value=2&key=confluent:version&value=3'),
    await find('key=major&value=3'),
  ]).toEqual([2, 4, 3, 40403])
}, 60_000)

it('finds a version whether or not a client sends empty fields or repeats a reference', async () => {
  const { schemas } = await open()
  const ruleSet = { domainRules: [{ name: 'a', params: {} }], migrationRules: [] }
  const id = await schemas.register('a', { schema: avro(), ruleSet })
  expect(await schemas.register('a', { schema: avro(), ruleSet: { domainRules: [{ name: 'a' }] } })).toBe(id)
  expect((await schemas.getSchema(id)).ruleSet).toEqual(ruleSet)
  const using = (...references) => schemas.register('b', { schema: '["null","R"]', references })
  expect(await using(...uses('a'), ...uses('a'))).toBe(await using(...uses('a')))
  await expect(using(...uses('a'), ...uses('b'))).rejects.toThrow('two references')
})

it('keeps the message indexes of a schema when only its metadata changes', async () => {
  const { schemas } = await open()
  const definition = { type: 'PROTOBUF', schema: NESTED }
  const versions = [{ ...definition, subject: 'a', version: 1, id: 1, references: [], isDeleted: false }]
  await schemas.import({ highestId: 1, settings: {}, subjects: [], versions })
  const id = await schemas.register('a', { ...definition, metadata: { properties: { a: 'b' } } })
  expect([id, (await schemas.getSchema(id)).messageIndexes]).toEqual([2, undefined])
})

it.each(['schema.registry.max.bytes', 'memory.state.max.bytes'])(
  'predicts which subjects exceed %s',
  async (setting) => {
    const subjects = Array.from({ length: 8 }, (_, index) => [
      `s${index}`,
      [{ id: index + 1, schema: JSON.stringify({ ...record('R'), doc: `${index}`.repeat(100_000) }) }],
    ])
    const url = await foreignRegistry(Object.fromEntries(subjects))
    const { run } = await open({ [setting]: '1000000' })
    const imported = async (flags) =>
      JSON.parse((await run(`schema import ${url} -o json${flags}`)).out).map((one) => one.imported.length)
    const predicted = await imported(' --dry-run')
    expect([await imported(''), predicted[0], predicted.at(-1)]).toEqual([predicted, 1, 0])
  },
  60_000,
)

it('consumes what the command produced, or refuses to produce it', async () => {
  const { client, schemas, run } = await open()
  const first = seedFromEnv('exact values through the command')
  let count = 0
  for (let seed = first; seed < first + 16; seed++) {
    const one = exactCase(seed, undefined, 6)
    await client.admin().createTopics([{ name: `t${seed}`, partitions: 1 }])
    await schemas.register(`t${seed}-value`, { type: one.type, schema: one.schema })
    const accepted = []
    for (const value of one.values)
      if ((await run(`produce t${seed} --encode`, `{"v":${value}}\n`)).code === 0) accepted.push(value)
    const lines = (await run(`consume t${seed} -e --decode`)).out.split('\n').slice(0, -1)
    expect(
      lines.map((line, index) => isKept(one, accepted[index], scalarOf(line)) || line),
      one.schema,
    ).toEqual(accepted.map(() => true))
    count += lines.length
  }
  expect(count).toBeGreaterThan(10)
}, 120_000)

it('adds metadata to a schema of level 3, finds it by its descriptor, and numbers new messages anew', async () => {
  const { root, contents } = unpack('level-3')
  const [broker] = await startNodes(root, 'main', contents)
  onTestFinished(() => broker.kill())
  await using client = new Client({ bootstrap: broker.bootstrap, logger: silentLogger })
  const schemas = client.schemas()
  const stored = (name) => contents.schemas.find(({ subject }) => subject === name)

  const { id, definition } = stored('numbers')
  const metadata = { properties: { owner: 'a' } }
  const url = await foreignRegistry({
    numbers: [{ id, schemaType: 'JSON', schema: definition.schema, metadata }],
  })
  expect(await runCommand(['schema', 'import', url, '-b', broker.bootstrap])).toMatchObject({
    code: 0,
    err: expect.stringContaining('gets the metadata'),
  })
  expect(await schemas.getSchema(id)).toMatchObject({ metadata })

  const options = stored('options')
  const source = sourceOf('PROTOBUF', options.definition.schema)
  const { result } = await runSchemaJob({ kind: 'serialize', source })
  expect((await schemas.lookUp('options', { type: 'PROTOBUF', schema: result })).id).toBe(options.id)

  const newId = await schemas.register('new', { type: 'PROTOBUF', schema: NESTED.replace('A', 'New') })
  const read = async (each) => (await schemas.toJson(Uint8Array.of(0, 0, 0, each >> 8, each, 4, 0, 2))).json
  expect([await read(stored('nested').id), await read(newId)]).toEqual(['{"b":""}', '{"c":""}'])
})
