/** The client on Bun and Deno, from their makers' npm packages: the manual's samples, every codec, and WebSocket. */
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { run } from '../support/child-process.ts'
import { findSamples } from '../support/markdown.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

/** No crash reports, update checks or installations. */
const QUIET = { DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1', NO_COLOR: '1' }
const DENO_RIGHTS = [
  '--allow-net=127.0.0.1',
  '--allow-read',
  '--allow-env',
  '--allow-sys',
  '--allow-ffi',
  '--allow-run',
]
const RUNTIMES = [
  { name: 'bun@1.4.4', scope: '@oven', path: 'bin/bun', args: ['--no-install'] },
  { name: 'deno@2.9.6', scope: '@deno', path: 'deno', args: ['run', '--cached-only', ...DENO_RIGHTS] },
]

const CODECS = `
import { Client, text } from 'millrace'
const client = new Client({ bootstrap: 'ws://localhost:9092' })
for (const compression of ['gzip', 'snappy', 'lz4', 'zstd'])
  await client.producer({ compression }).send({ topic: 'codecs', partition: 0, value: compression.repeat(999) })
let length = 0
for await (const { value } of client.consumer({ topics: ['codecs'], from: 'beginning', untilEnd: true, value: text }))
  length += value.length / 999
console.log(length) // 17
await client.close()
`
const samples = ['client', 'coordination', 'conditional-append'].flatMap((page) =>
  findSamples(readFileSync(join(REPOSITORY, `docs/applications/${page}.md`), 'utf8')),
)
const programs = [...samples.filter(({ language }) => language === 'ts').map(({ text }) => text), CODECS]
const squeezed = (text) => text.replace(/["',\s]/g, '')

describe.each(RUNTIMES)('$name', ({ name, scope, path, args }) => {
  it('prints what the comments of the samples show, and exits', { timeout: 600_000 }, async () => {
    const cwd = temporaryDirectory('runtime')
    writeFileSync(join(cwd, 'package.json'), '{}')
    const installed = await run('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund', name], {
      cwd,
    })
    expect(installed.code, installed.err).toBe(0)
    const modules = join(cwd, 'node_modules')
    const command = join(modules, scope, readdirSync(join(modules, scope)).sort()[0], path)
    symlinkSync(REPOSITORY, join(modules, 'millrace'))
    symlinkSync(join(REPOSITORY, 'node_modules/zod'), join(modules, 'zod'))
    await using broker = await startBroker()

    for (const text of programs) {
      writeFileSync(join(cwd, 'sample.mts'), text.replace('localhost:9092', broker.bootstrap))
      const env = { ...QUIET, DENO_DIR: join(cwd, 'cache') }
      const { code, out, err } = await run(command, [...args, 'sample.mts'], { cwd, env })
      expect({ code, err }, text).toEqual({ code: 0, err: text.includes('deadLetterTopic') ? err : '' })
      const shown = /(?:console\.log|return).* \/\/ (.*)/.exec(text)?.[1] ?? ''
      expect(squeezed(out.toString()), text).toContain(squeezed(shown))
    }
  })
})
