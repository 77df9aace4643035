/** Layers, banned calls, dead files, sizes and stray markers (docs/development/style.md, the rules marked †). */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { checkArchitecture, formatFindings } from './support/architecture.ts'
import { LAYERS, PACKAGE_DOORS } from './support/layers.ts'
import {
  findMissingJobs,
  findMissingReferences,
  findRetiredNames,
  RETIRED_NAMES_MAX,
} from './support/vocabulary.ts'

const root = join(import.meta.dirname, '..')
const pathsIn = (...folders) =>
  folders
    .filter((folder) => existsSync(join(root, folder)))
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map(
        (name) => `${folder}/${name.replaceAll('\\', '/')}`,
      ),
    )
    .filter((path) => !path.includes('node_modules'))
const files = new Map(
  pathsIn('src', 'cli', 'bench', 'test')
    .filter((path) => /\.tsx?$/.test(path))
    .sort()
    .map((path) => [path, readFileSync(join(root, path), 'utf8')]),
)
const filesIn = (folders) => new Map([...files].filter(([path]) => folders.test(path)))

describe('the source tree', () => {
  it('keeps the rules of docs/development/style.md', () => {
    const findings = checkArchitecture(files)
    expect(formatFindings(findings)).toBe('')
  })

  it('gets no further names with retired words', () => {
    const messages = [...findRetiredNames(filesIn(/^(src|cli|test\/sim\/generator)\//)).values()]
    const wordOf = (message) => /retired word "(\w+)"/.exec(message)[1]
    for (const word of new Set(messages.map(wordOf))) {
      const own = messages.filter((message) => wordOf(message) === word)
      expect(own.length, own.join('\n')).toBeLessThanOrEqual(RETIRED_NAMES_MAX[word] ?? 0)
    }
  })

  it('refers only to pages and source files that exist', () => {
    const paths = [...readdirSync(root), ...files.keys(), ...pathsIn('docs', 'scripts', 'examples')]
    expect(findMissingReferences(filesIn(/^(src|cli|bench)\//), paths)).toEqual([])
  })

  it('names only jobs of .ci/run that exist', () => {
    const counts = /SHARD_COUNTS=\((.*)\)/.exec(readFileSync(join(root, '.ci/jobs.sh'), 'utf8'))![1]
    // The count of `nodes` is the length of a list.
    const shards = [...counts.matchAll(/\[([a-z]+)\]=(\d*)/g)].flatMap(([, job, count]) =>
      Array.from({ length: Number(count || 3) }, (_, index) => `${job}-${index + 1}`),
    )
    const paths = ['CONTRIBUTING.md', ...pathsIn('docs/development').filter((path) => path.endsWith('.md'))]
    const pages = new Map(paths.map((path) => [path, readFileSync(join(root, path), 'utf8')]))
    expect(findMissingJobs(pages, ['commit', ...shards])).toEqual([])
  })

  it('installs only the runtime dependencies that have a door', () => {
    const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
      dependencies: Record<string, string>
      optionalDependencies: Record<string, string>
      peerDependencies: Record<string, string>
      scripts: Record<string, string>
    }
    const installed = Object.keys({
      ...manifest.dependencies,
      ...manifest.optionalDependencies,
      ...manifest.peerDependencies,
    })
    expect(installed.sort()).toEqual(Object.keys(PACKAGE_DOORS).sort())
    expect(Object.keys(manifest.scripts).filter((name) => /^(pre|post)?install$/.test(name))).toEqual([])
  })
})

describe('the layer table', () => {
  it('names only folders of its own', () => {
    const folders = new Set(LAYERS.flatMap((layer) => layer.folders))
    const unknown = LAYERS.flatMap((layer) => layer.mayImport.filter((folder) => !folders.has(folder)))
    expect(unknown).toEqual([])
  })

  it('lets the node import no service', () => {
    const node = LAYERS.find(({ folders }) => folders.includes('broker'))!
    expect(node.mayImport.filter((folder) => /^(services|server)\b/.test(folder))).toEqual([])
  })

  it.each([
    ['services/groups', /^services\/queues/],
    ['services/', /^rpc$/],
    ['bench', /^cli/],
  ])('lets %s import nothing like %s', (start, banned) => {
    const layers = LAYERS.filter(({ folders }) => folders.some((folder) => folder.startsWith(start)))
    expect(layers.length).toBeGreaterThan(1)
    expect(layers.flatMap(({ mayImport }) => mayImport.filter((folder) => banned.test(folder)))).toEqual([])
  })

  it('never points upwards', () => {
    const levelOf = (folder: string) => LAYERS.find((layer) => layer.folders.includes(folder))?.level ?? null
    const upwards = LAYERS.flatMap(({ level, folders, mayImport }) =>
      mayImport
        .filter((folder) => (levelOf(folder) ?? Infinity) > (level ?? Infinity))
        .map((to) => [folders[0], to]),
    )
    expect(upwards).toEqual([])
  })
})

describe('the checks themselves', () => {
  const header = '/** What the file is for. */\n'
  /** Findings about one file that another one imports, as `line message` without the dead-file check in the way. */
  const findingsIn = (path: string, code: string, others: Record<string, string> = {}): string[] => {
    const importer = `${header}import './${path.slice('src/'.length)}'\n`
    const texts = new Map([...Object.entries(others), ['src/index.ts', importer], [path, code]])
    return checkArchitecture(texts)
      .filter((finding) => finding.path === path)
      .map(({ line, message }) => `${line} ${message}`)
  }

  it.each([
    ['const now = Date.now()', 'clock.wallTimeMs()'],
    ['const now = new Date()', 'clock.wallTimeMs()'],
    ['const now = performance.now()', 'clock.monotonicMs()'],
    ['setTimeout(run, 5)', 'clock.after()'],
    ['const timer = globalThis.setInterval', 'clock.after()'],
    ['await new Promise((resolve) => clock.after(pauseOf(a, b), resolve))', 'sleep() or within()'],
    ["peers!.channel(2, 'cut').call('HoldCommits')", 'a declared call'],
    ['new Authorizer(env)', "the node's own"],
    ['setImmediate(run)', 'clock.endOfTurn()'],
    ['const draw = Math.random()', 'env.random'],
    ['const id = crypto.randomUUID()', 'env.random'],
    ['names.sort((a, b) => a.localeCompare(b))', 'a comparison of code units'],
    ['new Intl.Collator()', 'a comparison of code units'],
    ['const home = process.env.HOME', 'an option handed in'],
    ['const signal = AbortSignal.timeout(5)', 'an AbortController'],
    ['const ref = new WeakRef(log)', 'an owner that closes it'],
    ['const socket = new WebSocket(url)', 'env.network'],
    ['const text = `${Date.now()}`', 'clock.wallTimeMs()'],
    [`// ${'TO' + 'DO'}: later`, 'finish it'],
    ["import { open } from 'node:fs'", 'a port of src/env'],
    ["const { open } = await import('node:fs/promises')", 'a port of src/env'],
    ["import { WebSocket } from 'ws'", 'use what is exported there'],
    ["import crc from 'crc-32'", 'use what is exported there'],
    ["import left from 'left-pad'", 'no dependency of ours'],
    ['export default 1', 'export by name'],
    ['const a = 1\nexport { a as default }', 'export by name'],
    ['export default function run() {}', 'export by name'],
    ["export * from '../bytes/reader.ts'", 're-export'],
    ["export { Reader } from '../bytes/reader.ts'", 're-export'],
    ["import { Broker } from '../broker/broker.ts'", 'log may not import broker'],
    ["import type { Broker } from '../broker/broker.ts'", 'log may not import broker'],
    ["type B = import('../broker/broker.ts').Broker", 'log may not import broker'],
    ["import { NodeClock } from '../env/node/clock.ts'", 'log may not import env/node'],
    ["import { gone } from './gone.ts'", 'does not exist'],
  ])('refuse %j in a layer and say what to use', (code, instead) => {
    const others = {
      'src/bytes/reader.ts': header,
      'src/broker/broker.ts': header,
      'src/env/node/clock.ts': header,
    }
    const findings = findingsIn('src/log/segment.ts', `${header}${code}\n`, others)
    expect(findings).toHaveLength(1)
    expect(findings[0]).toContain(instead)
    expect(findings[0]).toMatch(/^[23] /)
  })

  it.each([
    '// Date.now() and process.env are what we avoid',
    "const message = 'setTimeout(x) and Math.random()'",
    'const message = `process.env ${1} Date.now()`',
    'const pattern = /Math.random/',
    'const when = new Date(timestampMs).toISOString()',
    'const name = this.process.name',
    'for (const process of processes) process.lose()',
    'queueMicrotask(run)',
    "import { Reader } from '../bytes/reader.ts'",
    'const text = `\n${"a"}` // a template keeps the lines in step',
  ])('let %j pass', (code) => {
    expect(findingsIn('src/log/segment.ts', `${header}${code}\n`, { 'src/bytes/reader.ts': header })).toEqual(
      [],
    )
  })

  it('let the adapters do what they are for', () => {
    const clock = `${header}import { readFileSync } from 'node:fs'\nsetTimeout(run, Date.now())\n`
    expect(findingsIn('src/env/node/clock.ts', clock)).toEqual([])
    expect(findingsIn('src/env/browser/clock.ts', `${header}setTimeout(run, performance.now())\n`)).toEqual(
      [],
    )
    expect(findingsIn('src/env/browser/clock.ts', `${header}Buffer.alloc(process.pid)\n`)).toHaveLength(2)
  })

  it('let the simulation yield to the event loop in one file only', () => {
    const yields = `${header}setImmediate(run)\n`
    expect(findingsIn('src/env/sim/scheduler.ts', yields)).toEqual([])
    const second = findingsIn('src/env/sim/z-network.ts', yields, { 'src/env/sim/scheduler.ts': yields })
    expect(second).toEqual([
      '2 setImmediate is used in src/env/sim/scheduler.ts already; use the scheduler there',
    ])
  })

  it('refuse Buffer where browsers run', () => {
    expect(findingsIn('src/bytes/reader.ts', `${header}Buffer.from(a)\n`)[0]).toContain('use Uint8Array')
    expect(findingsIn('src/log/segment.ts', `${header}Buffer.from(a)\n`)).toEqual([])
  })

  it('find log calls without an event code', () => {
    expect(findingsIn('src/log/segment.ts', `${header}logger.warn('a', { b })\n`)[0]).toContain(
      'without a code',
    )
    expect(findingsIn('src/log/segment.ts', `${header}logger.warn('a', { event: 'b' })\n`)).toEqual([])
  })

  it('find type-only cycles across folders', () => {
    const cycle = new Map([
      ['src/log/read/a.ts', `${header}import type { B } from '../write/b.ts'\n`],
      ['src/log/write/b.ts', `${header}import type { A } from '../read/a.ts'\n`],
    ])
    expect(formatFindings(checkArchitecture(cycle))).toContain('import cycle across folders')
  })

  it('find subfolders that import one another through different files', () => {
    const importing = (target) => `${header}import type { A } from '${target}'\n`
    const texts = new Map([
      ['src/log/read/a.ts', importing('../write/deep/b.ts')],
      ['src/log/read/c.ts', header],
      ['src/log/write/deep/b.ts', header],
      ['src/log/write/d.ts', importing('../fs/e.ts')],
      ['src/log/fs/e.ts', header],
    ])
    expect(formatFindings(checkArchitecture(texts))).not.toContain('subfolders')
    texts.set('src/log/fs/f.ts', importing('../read/c.ts'))
    expect(formatFindings(checkArchitecture(texts))).toContain(
      'subfolders import one another: src/log/fs -> src/log/read -> src/log/write -> src/log/fs',
    )
  })

  it('find files without a header and files that are never imported', () => {
    expect(findingsIn('src/log/segment.ts', 'export const a = 1\n')[0]).toContain('no header comment')
    expect(findingsIn('src/log/segment.ts', `#!/usr/bin/env node\n${header}`)).toEqual([])
    const dead = checkArchitecture(new Map([['src/log/segment.ts', header]]))
    expect(formatFindings(dead)).toBe(
      'src/log/segment.ts:1 imported by no source file; delete it or list it as an entry point',
    )
  })

  it('find files that load one another, but let a part name the type of its whole', () => {
    const others = { 'src/log/a.ts': `${header}import { b } from './b.ts'\n` }
    expect(findingsIn('src/log/b.ts', `${header}import type { A } from './a.ts'\n`, others)).toEqual([])
    expect(findingsIn('src/log/b.ts', `${header}import { a } from './a.ts'\n`, others)).toEqual([
      '2 import cycle src/log/a.ts -> src/log/b.ts -> src/log/a.ts; move what both need below them',
    ])
  })

  it.each([
    ['class AnswerRoom {}', ['AnswerRoom']],
    ['class A { #leavings = 1 }', ['leavings']],
    ['const ERAS_MAX = { httpDoor: 1 }', ['ERAS_MAX', 'httpDoor']],
    ["const leavingMember = 'room' // door", []],
    ['const operation = rotate(lifecycle)', []],
  ])('find the retired words in %j', (code, names) => {
    expect([...findRetiredNames(new Map([['src/a.ts', code]])).keys()]).toEqual(names)
  })

  it('find a retired word in the name of a file, and say what to use', () => {
    expect([...findRetiredNames(new Map([['src/upkeep.ts', '']])).values()]).toEqual([
      'src/upkeep.ts: src/upkeep.ts has the retired word "upkeep"; use maintenance',
    ])
  })

  it.each([
    ['// See docs/raft.md.', 'docs/raft.md'],
    ["const hint = 'See gone.md#top'", 'gone.md'],
    [' * As in write/segment.ts.', 'write/segment.ts'],
    ['// See docs/development/faults.md, faults.md, log/segment.ts and ./segment.ts.', null],
    ['const a = 1 // see ../gone/segment.ts', 'src/gone/segment.ts'],
    ['// See https://example.com/README.md.', null],
  ])('check the references of %j', (code, missing) => {
    const paths = ['docs/development/faults.md', 'src/log/segment.ts']
    expect(findMissingReferences(new Map([['src/log/a.ts', code]]), paths)).toEqual(
      missing === null ? [] : [`src/log/a.ts:1 refers to ${missing}, which does not exist`],
    )
  })

  it.each([
    'only the job `gone` needs it',
    '`bash .ci/run chaos gone`',
    '| Job     | Runs |\n| `chaos` | It |\n| `gone` | It |\n\n| `other` | table |',
  ])('find the missing job in %j', (text) => {
    expect(findMissingJobs(new Map([['a.md', text]]), ['chaos-1'])).toEqual([
      'a.md refers to the job gone, which does not exist',
    ])
  })

  it('find files outside every layer', () => {
    const findings = findingsIn('src/attic/x.ts', `${header}import './y.ts'\n`, { 'src/attic/y.ts': header })
    expect(findings[0]).toContain('the file lies in no layer')
  })

  it.each([
    ['await new Promise((resolve) => setTimeout(resolve, 50))', 'the event that is waited for'],
    ['await sleep(50)', 'the event that is waited for'],
    ['const t = Date.now()', 'virtual time'],
    ['vi.useFakeTimers()', "the simulation's clock"],
    ['const x = Math.random()', 'SEED'],
    ["it.only('x', run)", 'every test'],
    ["describe.skip('x', run)", 'skipIf()'],
    ["it('x', { retry: 3 }, run)", 'passes the first time'],
    ["it.todo('x')", 'a test that holds'],
    ["import { createServer } from 'node:net'\nserver.listen(9092)", 'port 0'],
    ["import { createServer } from 'node:net'\nopen({ port: 9092 })", 'port 0'],
  ])('refuse %j in a unit test', (code, instead) => {
    const findings = checkArchitecture(new Map([['test/log/segment.test.ts', code]]))
    expect(findings).toHaveLength(1)
    expect(findings[0]!.message).toContain(instead)
  })

  it.each([
    'const seed = Number(process.env.SEED ?? Date.now())',
    "it.skip('x', run) // Windows has no fsync of directories",
    "it.skipIf(isWindows)('x', run)",
    'const broker = { host: "a", port: 9092 }',
    "import { createServer } from 'node:net'\nserver.listen(0)",
  ])('let %j pass in a unit test', (code) => {
    expect(checkArchitecture(new Map([['test/log/segment.test.ts', code]]))).toEqual([])
  })

  it('let end-to-end tests use real time but no fixed port', () => {
    const code = 'await sleep(5)\nconst t = Date.now()\n'
    expect(checkArchitecture(new Map([['test/e2e/kill.slow.test.ts', code]]))).toEqual([])
    expect(
      checkArchitecture(new Map([['test/e2e/kill.slow.test.ts', 'start({ port: 9092 })']])),
    ).toHaveLength(1)
  })
})
