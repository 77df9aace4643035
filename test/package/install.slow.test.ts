/** The tarball of this checkout's build, and the README, examples and common tools against the installed copy. Needs a registry. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { findSamples } from '../support/markdown.ts'
import { chromium, withReason } from '../support/programs.ts'
import { expectSizeNearRelease, readLoadedChunks } from '../support/bundle-size.ts'
import { bundleLastRelease } from '../support/previous-release.ts'
import { REPOSITORY } from '../support/repository.ts'
import { stripTypes } from '../support/strip-types.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import {
  emptyProject,
  expectWorkingCommand,
  ownDefaultAddress,
  packCheckout,
  startInstalledBroker,
  startNode,
  succeed,
} from './installation.ts'

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 })

const TOOLS = [
  'esbuild@0.25.10',
  'typescript@5.9.3',
  '@types/node@26.6.13',
  'vitest@4.1.12',
  'playwright-core@1.56.1',
]
const { version } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'))
const readme = readFileSync(join(REPOSITORY, 'README.md'), 'utf8')
const node = process.execPath

let tarball, project, command, installLog

beforeAll(async () => {
  tarball = await packCheckout()
  project = emptyProject()
  installLog = (await succeed(project, 'npm', 'install', '--ignore-scripts', tarball)).err
  command = join(project, 'node_modules/.bin/millrace')
})

it('installs without engine warnings', () => {
  expect(installLog).not.toContain('EBADENGINE')
})

it('installs the command globally from the tarball', async () => {
  const prefix = temporaryDirectory('prefix')
  await succeed(emptyProject(), 'npm', 'install', '--global', '--prefix', prefix, '--ignore-scripts', tarball)
  await expectWorkingCommand(join(prefix, 'bin/millrace'))
})

describe('the README', () => {
  const blocks = findSamples(readme)
  const programs = blocks.flatMap((block, index) =>
    /^(m?js|ts|javascript|typescript)$/.test(block.language) ? [{ ...block, output: blocks[index + 1] }] : [],
  )

  it('has a program, and names the tarball that npm pack writes', () => {
    expect(programs.length).toBeGreaterThan(0)
    expect(readme).toContain(`millrace-${version}.tgz`)
  })

  it.each(programs)('line $line prints the documented output and exits', async ({ text, output }) => {
    expect(output?.language, 'the block after a program shows its output').toBe('text')
    await ownDefaultAddress(command)
    const runsTypeScript = Boolean(process.features.typescript)
    const file = runsTypeScript ? 'sample.mts' : 'sample.mjs'
    writeFileSync(join(project, file), runsTypeScript ? text : stripTypes(text))
    expect(await succeed(project, node, file)).toEqual({ out: `${output.text.trimEnd()}\n`, err: '' })
  })

  it('has shell commands that write the README to a topic and read it back', async () => {
    const { text } = blocks.find((block) => block.text.includes('npx millrace produce'))
    await ownDefaultAddress(command)
    writeFileSync(join(project, 'README.md'), readme)
    const [, ...consumed] = (await succeed(project, 'sh', '-ec', text)).out.split('\n')
    expect(consumed.sort()).toEqual(readme.split('\n').sort())
  })
})

describe('the installed package', () => {
  it('gives require() and import the same classes', async () => {
    const script =
      "import('millrace').then(({ Client }) => console.log(Client === require('millrace').Client))"
    expect((await succeed(project, node, '-e', script)).out).toBe('true\n')
  })

  it('runs the benchmark', async () => {
    const flags = ['--local', '--brokers', '1', '--records', '10', '--warm-up', '0ms']
    expect((await succeed(project, command, 'bench', ...flags)).out).toMatch(/^end-to-end\t10\t/m)
  })

  it('runs the demo', async () => {
    expect((await succeed(project, command, 'demo')).out).toContain('Nothing was lost')
  })
})

describe('an application', () => {
  const tool = (name, ...args) => succeed(project, join(project, 'node_modules/.bin', name), ...args)

  // Last, so that the tools' dependencies cannot hide a missing dependency from the tests above.
  beforeAll(async () => {
    await succeed(project, 'npm', 'install', '--ignore-scripts', '--save-dev', ...TOOLS)
    cpSync(join(import.meta.dirname, 'fixtures'), project, { recursive: true })
    cpSync(join(project, 'node_modules/millrace/examples'), join(project, 'examples'), { recursive: true })
  })

  it('tests under vitest with fake timers', async () => {
    expect((await tool('vitest', 'run', 'vitest.spec.mjs', '--testTimeout=120000')).out).toContain(
      '5 passed (5)',
    )
  })

  it('bundles a producer without the broker, which has not grown much since the last release', async () => {
    const target = temporaryDirectory('producer')
    const flags =
      '--bundle --minify --splitting --platform=node --format=esm --out-extension:.js=.mjs --metafile=meta.json'
    await tool('esbuild', 'producer.mjs', ...flags.split(' '), `--outdir=${target}`)
    const { inputs } = JSON.parse(readFileSync(join(project, 'meta.json'), 'utf8'))
    expect(
      Object.keys(inputs).filter((name) => /broker|listener|aws-sdk|shared-node\.js/.test(name)),
    ).toEqual([])
    const released = temporaryDirectory('released-producer')
    const alias = `--alias:millrace/node=${join(await bundleLastRelease(), 'dist/lib/node.js')}`
    await tool('esbuild', 'producer.mjs', ...flags.split(' '), alias, `--outdir=${released}`)
    expect(readLoadedChunks(join(target, 'producer.mjs')).length).toBeGreaterThan(1)
    expectSizeNearRelease(join(target, 'producer.mjs'), join(released, 'producer.mjs'))
    const bootstrap = await startInstalledBroker(command)
    expect((await succeed(target, node, 'producer.mjs', bootstrap)).out).toBe('0\n')
    expect((await succeed(target, node, 'producer.mjs', `ws://${bootstrap}`)).out).toBe('1\n')
  })

  it.each([
    ['esm', 'app.mjs'],
    ['cjs', 'app.cjs'],
  ])('runs as an esbuild %s bundle without node_modules', async (format, file) => {
    const target = temporaryDirectory('bundle')
    await tool(
      'esbuild',
      'bundled.mjs',
      '--bundle',
      '--platform=node',
      `--format=${format}`,
      `--outfile=${join(target, file)}`,
    )
    expect((await succeed(target, node, file)).out).toBe('passed\n')
  })

  it.each([
    ['node10', 'commonjs'],
    ['nodenext', 'nodenext'],
  ])('type-checks with moduleResolution %s', async (resolution, module) => {
    const flags = `--noEmit --strict --target es2022 --types node --module ${module} --moduleResolution ${resolution}`
    expect((await tool('tsc', ...flags.split(' '), 'typed.cts')).out).toBe('')
  })

  it('runs the group worker example, which commits before it exits', async () => {
    const bootstrap = await startInstalledBroker(command)
    const worker = startNode(project, 'examples/group-worker.mjs', bootstrap)
    expect(await worker.line()).toBe('Assigned 3 partitions')
    writeFileSync(join(project, 'orders.txt'), 'order-1:{"amount":25}\n')
    await tool('millrace', '-b', bootstrap, 'produce', 'orders', 'orders.txt', '-k', ':')
    expect(await worker.line()).toBe('Billed order-1: 25')
    expect((await worker.kill('SIGTERM')).code).toBe(0)
    expect((await tool('millrace', '-b', bootstrap, 'consume', 'orders', '-g', 'billing', '-e')).out).toBe('')
  })

  it('runs the embedded cluster example', async () => {
    const { out } = await succeed(project, node, '--test', 'examples/embedded-cluster.test.mjs')
    expect(out).toMatch(/ pass 1$/m)
  })

  const browser = chromium()
  it.skipIf(browser.missing !== null)(withReason('runs the browser example', browser.missing), async () => {
    const bootstrap = await startInstalledBroker(command)
    const url = `${await startNode(project, 'examples/browser/serve.mjs').line()}?broker=ws://${bootstrap}`
    const executable = (await succeed(project, 'which', browser.command)).out.trim()
    const message = '<b>grüße</b>'
    expect((await succeed(project, node, 'drive-chat.mjs', executable, url, message)).out).toBe(
      `${message}\n`,
    )
    expect((await tool('millrace', '-b', bootstrap, 'consume', 'chat', '-e')).out).toBe(`${message}\n`)
  })
})
