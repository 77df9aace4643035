/** A strict TypeScript program that compiles against the last release must compile against this checkout. */
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { COMPARED_LEVELS, extractRelease, RELEASES } from '../support/previous-release.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { findBreaks } from './declaration-diff.ts'
import { entryPointsOf } from './entry-points.ts'
import { findExactOptions } from './optional-options.ts'

/** Reported changes that are not breaks, each with its reason. */
const ACCEPTED: readonly RegExp[] = [
  // Programs get one from loadBrokerConfig. It has a field for every setting, so each new setting adds one.
  /^BrokerConfig\.\w+: now required$/,
  // A type parameter that defaults to KeyWatch. compare/types.slow.test.ts compiles its uses.
  /^(Keys\.watch\(\)|KeyWatch): \S+ became NoInfer<Watch>$/,
]

function compile(files: readonly string[], overrides: ts.CompilerOptions = {}): ts.Program {
  const { config } = ts.readConfigFile(join(REPOSITORY, 'tsconfig.json'), (path) => ts.sys.readFile(path))
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, REPOSITORY)
  return ts.createProgram(files, { ...options, ...overrides })
}

it.each(COMPARED_LEVELS.filter((level) => level > 1).map((level) => RELEASES[level]))(
  'the public declarations are compatible with those of %s',
  async (commit) => {
    const release = await extractRelease(commit)
    const entries = entryPointsOf(release).map(
      (name) => [join(release, 'src', `${name}.ts`), join(REPOSITORY, 'src', `${name}.ts`)] as const,
    )
    const breaks = findBreaks(compile(entries.flat()), entries)
    expect(breaks.filter((line) => !ACCEPTED.some((pattern) => pattern.test(line)))).toEqual([])
  },
  600_000,
)

it('every option accepts undefined under exactOptionalPropertyTypes', () => {
  const entries = entryPointsOf(REPOSITORY)
    .filter((name) => name !== 'protocol')
    .map((name) => join(REPOSITORY, 'src', `${name}.ts`))
  const found = findExactOptions(compile(entries), entries)
  expect(found.map((option) => `${option.getSourceFile().fileName}: ${option.name.getText()}`)).toEqual([])
}, 600_000)

describe('the comparison', () => {
  const returning = (type: string): string =>
    `export declare class A { #a; f(): Promise<{ kind: ${type} }[]> }`
  const taking = (type: string): string => `export declare class A { #a; f(options: ${type}): void }`
  const CASES = [
    ['a widened result', returning("'a'"), returning("'a' | 'b'"), ['A.f().kind: may now be "b"']],
    ['a narrowed result', returning("'a' | 'b'"), returning("'a'"), []],
    ['a narrowed argument', taking("'a' | 'b'"), taking("'a'"), ['A.f(options): no longer accepts "b"']],
    ['a widened argument', taking("'a'"), taking("'a' | 'b'"), []],
    ['a removed option', taking('{ a?: 1; b?: 1 }'), taking('{ a?: 1 }'), ['A.f(options).b: removed']],
    ['a mapped option written out', taking('Partial<{ readonly a: 1 }>'), taking('{ readonly a?: 1 }'), []],
    [
      'an option that a mapped type makes read-only',
      taking('{ a: 1 }'),
      taking('Readonly<{ a: 1 }>'),
      ['A.f(options).a: now read-only'],
    ],
    ['a new option', taking('{ a?: 1 }'), taking('{ a?: 1; b?: 1 }'), []],
    [
      'a new required option',
      taking('{ a?: 1 }'),
      taking('{ a?: 1; b: 1 }'),
      ['A.f(options).b: now required'],
    ],
    ['a new argument', taking('1'), taking('1, more: 1'), ['A.f: needs more arguments']],
    [
      'a widened callback argument',
      taking('(a: 1) => void'),
      taking('(a: 1 | 2) => void'),
      ['A.f(options)(a): may now be 2'],
    ],
    ['a widened type of its own', 'export type T = 1 | 2', 'export type T = 1 | 2 | 3', ['T: may now be 3']],
    [
      'removed members, of which one was never published',
      'export declare class A {\n#a\n/** @internal */\nf(): void\ng(): void }',
      'export declare class A { #a }',
      ['A.g: removed'],
    ],
    ['a removed export', 'export const a = 1, b = 2', 'export const a = 1', ['b: no longer exported']],
    [
      'a function that became async',
      'export function f(): void {}; export const g = () => 1',
      'export function f(): void {}; export const g = async () => 1',
      ['g(): number became Promise<number>'],
    ],
  ] as const
  const directory = temporaryDirectory('declarations')
  const files = CASES.map(([, ...sources], index) =>
    [0, 1].map((version) => {
      const file = join(directory, `${index}-${version}.mts`)
      writeFileSync(file, sources[version] as string)
      return file
    }),
  )
  const program = compile(files.flat(), { types: [] })

  it.each(CASES.map(([name, , , expected], index) => ({ name, expected, index })))(
    'judges $name',
    ({ expected, index }) => {
      expect(findBreaks(program, [[files[index][0], files[index][1]]])).toEqual(expected)
    },
  )
})

describe('consumed bytes in the built declarations', () => {
  function errorsOf(source: string): string[] {
    const directory = temporaryDirectory('consumed-bytes')
    symlinkSync(join(REPOSITORY, 'dist/src'), join(directory, 'millrace'))
    const file = join(directory, 'program.mts')
    writeFileSync(file, source)
    const program = compile([file], { typeRoots: [join(REPOSITORY, 'node_modules/@types')] })
    return program
      .getSemanticDiagnostics(program.getSourceFile(file))
      .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, ' '))
  }

  it('are Buffers on Node, and programs that declare Uint8Array still compile', () => {
    const source = `
      import { bytes, Client, text } from './millrace/index.js'
      import type { ConsumerRecord, GroupConsumer, Queue, QueueRecord, RecordHeader } from './millrace/index.js'
      const client = new Client({ bootstrap: '' })
      const member = client.consumer({ group: 'g' })
      const queue = client.queue({ group: 'g', topics: [] })
      const take = (value: Buffer | null) => void value?.readInt32BE()
      await member.run(({ key, value }) => void [take(key), take(value)])
      await queue.run(({ value }) => take(value))
      for await (const { key, headers } of client.consumer({ value: text })) [take(key), headers[0]?.value?.toString('utf8')]
      for await (const { value } of client.consumer({ value: bytes })) value?.toString('hex')
      client.consumer({ value: { deserialize: (raw) => raw?.toString('latin1') } })
      const read = (record: ConsumerRecord | QueueRecord) => record.value?.toString('utf8')

      const value = new Uint8Array()
      const headers: RecordHeader[] = [{ key: '', value }]
      read({ topic: '', partition: 0, offset: 0, timestamp: 0, key: null, value, headers })
      text.deserialize(value)
      const declared: [GroupConsumer, GroupConsumer<Uint8Array | null, Uint8Array | null>, Queue] = [member, member, queue]
      await member.run((record: ConsumerRecord<Uint8Array | null, Uint8Array | null>) => void record)`
    expect(errorsOf(source)).toEqual([])
  })

  it('are no Buffers in a browser', () => {
    const source = `
      import { Client } from './millrace/browser.js'
      for await (const { value } of new Client({ bootstrap: '' }).consumer()) value?.toString('utf8')`
    expect(errorsOf(source)).toEqual(['Expected 0 arguments, but got 1.'])
  })
})
