/**
 * The same values go through every serde of the last release and of this checkout, and each reads what all wrote. Accepting more is no
 * difference. A difference reads `schema | kind of value | what changed | details`.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { inspect, isDeepStrictEqual } from 'node:util'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { BrokerProcess } from '../../support/broker-process.ts'
import { run } from '../../support/child-process.ts'
import { buildPreviousRelease } from '../../support/previous-release.ts'
import { seedFromEnv } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { SERDE_CORRECTIONS } from './corrections.ts'
import { CANDIDATE } from '../../support/candidate.ts'
import { expectOnlyCorrections } from './differences.ts'
import { inputsOf, SCHEMAS } from './serde-inputs.ts'

const INPUTS = inputsOf(seedFromEnv('serdes of releases'))
const LAST = 'the last release'
const NOW = 'this checkout'

/** By Node itself: the test runner would transform the bundles. */
const load = createRequire(import.meta.url)
const mains = { [NOW]: join(CANDIDATE, 'cli/main.js') }
const libraries = {}
beforeAll(async () => {
  mains[LAST] = await buildPreviousRelease()
  for (const [name, main] of Object.entries(mains)) libraries[name] = load(join(main, '../../lib/index.js'))
}, 600_000)

const show = (value) =>
  inspect(value, { depth: 9, breakLength: Infinity, compact: true }).replace(/\s+/g, ' ').slice(0, 120)
const hex = (payload) =>
  typeof payload === 'string' || payload instanceof Uint8Array ? Buffer.from(payload).toString('hex') : null

async function attempt(call) {
  try {
    return { result: await call() }
  } catch (error) {
    return { error: error.code ?? error.name }
  }
}

/** A broker of the last release, and a registry client of each side. */
async function startRegistry() {
  const broker = await BrokerProcess.forTest({ directory: temporaryDirectory('serdes'), main: mains[LAST] })
  const registries = {}
  for (const name of [LAST, NOW]) {
    const client = new libraries[name].Client({
      bootstrap: broker.bootstrap,
      logger: libraries[name].silentLogger,
    })
    onTestFinished(() => client.close())
    registries[name] = client.schemas()
  }
  const upgrade = async () => {
    await broker.stop()
    await broker.restart(mains[NOW])
    expect(
      await run(process.execPath, [mains[NOW], 'cluster', 'upgrade', '--yes', '-b', broker.bootstrap]),
    ).toMatchObject({ code: 0 })
  }
  return { registries, upgrade }
}

/**
 * @param codecs - By release, a `write` and the `readers`.
 * @param foreign - The record of a producer that checks nothing.
 */
async function compare(name, codecs, inputs, foreign = () => null) {
  const differences = []
  let writtenCount = 0
  for (const input of inputs) {
    const collect = async (call) => {
      const outcomes = {}
      for (const [release, codec] of Object.entries(codecs))
        outcomes[release] = await attempt(() => call(codec))
      return outcomes
    }
    const judge = ({ [NOW]: now, [LAST]: old }, refused, changed, isOwn = false) => {
      const isGain = old.error !== undefined && now.error === undefined
      if (isDeepStrictEqual(old, now) || (isGain && !isOwn)) return
      const what = isGain
        ? 'unreadable for the release'
        : now.error === undefined
          ? changed
          : old.error === undefined
            ? refused
            : 'another error'
      const details = `${input.json === undefined ? `value ${show(input.value)}` : `text ${input.json}`}: ${show(old)} became ${show(now)}`
      differences.push([name, input.kind, what, details].join(' | '))
    }
    const written = await collect(({ write }) => hex(write(input)))
    judge(written, 'refused', 'written otherwise')
    const records = new Set([...Object.values(written).map(({ result }) => result), hex(foreign(input))])
    for (const record of [...records].filter((one) => typeof one === 'string')) {
      writtenCount++
      for (const reader of Object.keys(codecs[NOW].readers)) {
        const read = await collect(({ readers }) => readers[reader](Buffer.from(record, 'hex')))
        judge(read, `unreadable for ${reader}`, `read otherwise by ${reader}`, record === written[NOW].result)
      }
    }
  }
  expect(writtenCount, name).toBeGreaterThan(0)
  return differences
}

async function codecOf(registry, subject, isBare) {
  const [serde, fromJson] = [
    await attempt(() => registry.serde({ subject })),
    await attempt(() => registry.jsonEncoder({ subject })),
  ]
  // A release that cannot use the schema refuses every value.
  const use = ({ result, error }) => {
    if (error !== undefined) throw Object.assign(new Error(error), { code: 'CLIENT_BAD_FORMAT' })
    return result
  }
  const deserializer = await registry.deserializer({ int64: 'bigint' })
  return {
    write: ({ value, json }) =>
      json === undefined
        ? use(serde).serialize(isBare ? value : { v: value })
        : use(fromJson)(isBare ? json : `{"v":${json}}`),
    readers: {
      serde: (bytes) => use(serde).decode(bytes),
      deserializer: (bytes) => deserializer.decode(bytes),
      toJson: async (bytes) => (await registry.toJson(bytes)).json,
    },
  }
}

async function compareAll() {
  const differences = []
  const values = INPUTS.filter(({ json }) => json === undefined)
  for (const name of ['bytes', 'text', 'json']) {
    const codecs = Object.entries(libraries).map(([release, library]) => {
      const { serialize, deserialize } = name === 'json' ? library.json() : library[name]
      return [release, { write: ({ value }) => serialize(value), readers: { deserialize } }]
    })
    const nested = values.map(({ kind, value }) => ({ kind: `nested ${kind}`, value: { v: value } }))
    differences.push(...(await compare(name, Object.fromEntries(codecs), [...values, ...nested])))
  }

  // The last release's registry stores the schemas, and this one serves them.
  const { registries, upgrade } = await startRegistry()
  const ids = []
  for (const [index, { type, schema }] of SCHEMAS.entries())
    ids.push(await registries[NOW].register(`s${index}`, { type, schema }))
  await upgrade()
  for (const [index, { type, name, schema, isBare }] of SCHEMAS.entries()) {
    expect(await registries[NOW].register(`s${index}`, { type, schema }), name).toBe(ids[index])
    const codecs = {}
    for (const [release, registry] of Object.entries(registries))
      codecs[release] = await codecOf(registry, `s${index}`, isBare)
    const header = Buffer.alloc(5)
    header.writeInt32BE(ids[index], 1)
    const foreign = ({ json }) =>
      type === 'JSON' && json !== undefined ? Buffer.concat([header, Buffer.from(`{"v":${json}}`)]) : null
    differences.push(...(await compare(`${type} ${name}`, codecs, INPUTS, foreign)))
  }
  return differences
}

it('every serde writes and reads as in the last release', async () => {
  expectOnlyCorrections(await compareAll(), SERDE_CORRECTIONS)
}, 600_000)

it('both clients agree on nested Protobuf messages when their subjects gain versions', async () => {
  const { registries, upgrade } = await startRegistry()
  const clients = Object.entries(registries)
  const MAP = 'map<string, string> tags = 1;'
  const differences = []
  const exchange = async (subject, fields) => {
    const schema = `syntax = "proto3"; message Order { ${fields}
      message Placed { string placed = 1; } message Paid { string paid = 1; } message Refunded { string refunded = 1; } }`
    for (const [writer, registry] of clients) {
      const serde = await registry.serde({ subject, type: 'PROTOBUF', schema, message: 'Order.Paid' })
      for (const [reader, other] of clients) {
        const { json } = await other.toJson(serde.serialize({ paid: 'a' }))
        if (json !== '{"paid":"a"}') differences.push(`${subject} | from ${writer} to ${reader}: ${json}`)
      }
    }
  }
  for (const subject of ['gains-field', 'shares-text', 'deleted']) await exchange(subject, MAP)
  await exchange('gains-map', '')
  await upgrade()
  for (const more of ['', 'string a = 2;', 'string a = 2; string b = 3;'])
    await exchange('gains-field', MAP + more)
  await exchange('gains-map', `${MAP} string c = 2;`)
  for (const subject of ['new-subject', 'shares-text']) await exchange(subject, `${MAP} string d = 2;`)
  await registries[NOW].delete('deleted')
  await exchange('deleted', `${MAP} string e = 2;`)
  expect(differences).toEqual([])
})
