/** Whatever compiles against the last release's published declarations, of a program derived from them, compiles against this checkout's. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { expect, it } from 'vitest'
import { compilePreviousRelease } from '../../support/previous-release.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { entryPointsOf } from '../entry-points.ts'
import { TYPE_CORRECTIONS } from './corrections.ts'
import { CANDIDATE } from '../../support/candidate.ts'
import { expectOnlyCorrections } from './differences.ts'
import { deriveProgram, MODULE } from './type-programs.ts'

const OPTIONS = {
  strict: true,
  noEmit: true,
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.NodeNext,
  types: ['node'],
  typeRoots: [join(REPOSITORY, 'node_modules/@types')],
}

const parsed = new Map()
const plainHost = ts.createCompilerHost(OPTIONS)
const host = {
  ...plainHost,
  getSourceFile: (name, version) =>
    parsed.get(name) ?? parsed.set(name, plainHost.getSourceFile(name, version)).get(name),
}

/** The errors of each use that does not compile. */
function compile(dist, programs) {
  const directory = temporaryDirectory('type-programs')
  const files = programs.map(({ entry, uses, preamble }) => {
    const file = join(directory, `${entry}.mts`)
    const lines = [
      ...uses.map(({ code }) => code),
      preamble.replaceAll(MODULE, join(dist, `src/${entry}.js`)),
    ]
    writeFileSync(file, lines.join('\n'))
    return file
  })
  const program = ts.createProgram(files, OPTIONS, host)
  const errors = new Map()
  for (const [index, { entry, uses }] of programs.entries()) {
    const file = program.getSourceFile(files[index])
    const lineOf = ({ start }) => file.getLineAndCharacterOfPosition(start).line
    expect(program.getSyntacticDiagnostics(file).map((error) => uses[lineOf(error)])).toEqual([])
    for (const error of program.getSemanticDiagnostics(file)) {
      const cause = ts.flattenDiagnosticMessageText(error.messageText, '\n').split('\n').at(-1).trim()
      if (lineOf(error) <= uses.length)
        errors.set(uses[lineOf(error)] ?? { name: `import ${entry}` }, cause.replace(/'\{.*?\}'/g, 'object'))
    }
  }
  return errors
}

it('programs that use the types of the last release compile', async () => {
  const dist = await compilePreviousRelease()
  const entryPoints = entryPointsOf(join(dist, '..'))
  const entries = entryPoints.map((entry) => join(dist, `src/${entry}.d.ts`))
  const [declarations, seen] = [ts.createProgram(entries, OPTIONS, host), new Set()]
  const programs = entryPoints.map((entry, index) => ({
    entry,
    ...deriveProgram(declarations, entries[index], seen),
  }))
  const [before, after] = [compile(dist, programs), compile(CANDIDATE, programs)]

  // Those that fail against their own release name a class that is not exported, for example.
  const count = programs.flatMap(({ uses }) => uses).length
  console.log(`${count - before.size} of ${count} uses compile against the release`)
  expect(before.size).toBeLessThan(count / 10)
  const differences = [...after]
    .filter(([use]) => !before.has(use))
    .map(([{ name }, cause]) => `${name}: ${cause}`)
  expectOnlyCorrections(differences, TYPE_CORRECTIONS)
}, 600_000)

it('records, watches and SASL options take each form, and refuse mistakes', () => {
  const preamble = `import type { ConsumerRecord, Keys, KeyWatch, Producer, ProducerRecord, Transaction, TransformOutput } from '${MODULE}'
    import { type Client, json, type NodeClientOptions, type Serde } from '${MODULE}'
    type Arguments = ConstructorParameters<typeof Client>[0]
    declare const keys: Keys<string>, producer: Producer, tx: Transaction, consumed: ConsumerRecord, sent: ProducerRecord[]`
  const right = [
    `const watch: KeyWatch<string> = keys.watch(''); for await (const { changes } of keys.watch('')) changes.map((one) => one.key)`,
    `(output: TransformOutput<string, string>): ProducerRecord<string, string>[] => (output ? [output].flat() : [])`,
    `const output: TransformOutput<Uint8Array | null, Uint8Array | null> = [consumed]`,
    `producer.send(consumed); producer.send({ topic: '', value: null, headers: [['a', 'b']] }); tx.send({ topic: '', value: null, headers: [{ key: '', value: '' }] }, { token: 1 })`,
    `const double: Pick<Transaction, 'send'> = { send: (record, options) => (sent.push(record), producer.send(record, options)) }`,
    `(given: Arguments): NodeClientOptions => given`,
    `const serdes: Serde<number | null>[] = ['orders'].map(json<number>)`,
    `const record: ProducerRecord = consumed`,
    `const given: NodeClientOptions = { bootstrap: '', sasl: { mechanism: 'plain', username: '', password: '' } }`,
  ]
  const wrong = [
    `keys.watch('').redy()`,
    `producer.send({ topic: '', value: null, headers: [1] })`,
    `producer.send({ topic: '', value: null, headers: [{ name: '', value: '' }] })`,
    `tx.send(consumed, 0)`,
    `tx.send(consumed, { token: 1, tokn: 1 })`,
    `const given: Arguments = { bootstrap: '', sasl: { mechanism: 'plian', username: '', password: '' } }`,
    `json<number>({ geters: false })`,
  ]
  const uses = [...right, ...wrong].map((name) => ({ name, code: `{ ${name} }` }))
  expect(
    [...compile(CANDIDATE, [{ entry: 'index', preamble, uses }]).keys()].map(({ name }) => name),
  ).toEqual(wrong)
})
