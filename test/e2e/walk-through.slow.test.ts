/** Runs the shell blocks of docs/operations/walk-through.md in order, on free ports. A text block is the output of the block before it. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { LineProcess, run } from '../support/child-process.ts'
import { reservePortRange } from '../support/free-ports.ts'
import { findSamples } from '../support/markdown.ts'
import { withReason } from '../support/programs.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { allOf, DEPLOY, PATIENTLY, tool } from './deploy/support.ts'

const samples = findSamples(readFileSync(join(REPOSITORY, 'docs/operations/walk-through.md'), 'utf8'))
const steps = samples.flatMap((sample, index) => {
  const next = samples[index + 1]
  return sample.language === 'sh' ? [{ ...sample, output: next?.language === 'text' ? next.text : null }] : []
})
const monitoring = allOf([tool('prometheus'), tool('curl')])
const cwd = temporaryDirectory('walk-through')
const env: Record<string, string> = {
  PATH: `${join(cwd, 'bin')}${delimiter}${process.env['PATH']}`,
  XDG_CONFIG_HOME: join(cwd, 'config'),
}
let firstPort: number
let brokers: LineProcess | undefined
let prometheus: LineProcess | undefined

beforeAll(async () => {
  firstPort = await reservePortRange(5)
  symlinkSync(DEPLOY, join(cwd, 'deploy'))
  mkdirSync(join(cwd, 'bin'))
  // test/package/install.slow.test.ts covers the real npx.
  const npx = `#!/bin/sh\nshift\nexec "${process.execPath}" "${join(REPOSITORY, 'dist/cli/main.js')}" "$@"\n`
  writeFileSync(join(cwd, 'bin/npx'), npx, { mode: 0o755 })
})

afterAll(() => Promise.all([brokers?.kill('SIGINT'), prometheus?.kill('SIGINT')]))

/** A block whose last command keeps running. That command replaces the shell, so that it gets the signal of Ctrl-C. */
const inOwnTerminal = (script: string) =>
  new LineProcess('sh', ['-ec', script.replace(/.*$/, 'exec $&')], { cwd, env })

async function startBrokers(script: string): Promise<void> {
  if (brokers !== undefined) expect((await brokers.kill('SIGINT')).code).toBe(0)
  brokers = inOwnTerminal(script)
  await brokers.line((line) => line.includes('Stop it'))
  env['BROKER_PID'] = /processes (\d+)/.exec(brokers.outLines.join('\n'))?.[1] ?? ''
}

async function runBlock(script: string, output: string | null): Promise<void> {
  for (const [, name, value] of script.matchAll(/^export (\w+)=(.*)$/gm)) env[name!] = value!
  const { code, out, err } = await run('sh', ['-ec', script], { cwd, env })
  const isError = output?.startsWith('error:') === true
  expect(code !== 0, err).toBe(isError)
  // In a pipe, tabs separate the columns.
  const printed = isError ? err : out.toString().replaceAll('\t', '  ')
  if (output !== null) expect(printed.trimEnd()).toBe(output)
}

for (const { text, line, output } of steps) {
  const missing = text.includes(':9090') ? monitoring.missing : null
  const name = withReason(`line ${line} does what the page says: ${text.split('\n')[0]}`, missing)
  it.skipIf(missing !== null)(name, { timeout: 120_000 }, async () => {
    const script = text.replace(/\b909([0-4])\b/g, (_, digit) => String(firstPort + Number(digit)))
    if (script.includes('millrace start')) await startBrokers(script)
    else if (script.startsWith('prometheus')) {
      prometheus = inOwnTerminal(script)
      await prometheus.errLine((each) => each.includes('Server is ready'))
    } else if (script.startsWith('curl')) await vi.waitFor(() => runBlock(script, output), PATIENTLY)
    else await runBlock(script, output)
  })
}

it('creates a topic, adds a user and starts the first group while that broker is down', async () => {
  const again = steps.filter(({ text }) => /topic create|--user shop|topic delete/.test(text))
  expect(again).toHaveLength(3)
  for (const { text, output } of again) {
    const script = text
      .replaceAll(' -b localhost:9092', '')
      .replace('--partitions 3', '$& --replication-factor 3')
    await runBlock(
      script.replaceAll('orders', 'returns').replaceAll('shop', 'desk'),
      output?.replace('orders', 'returns') ?? null,
    )
  }
  await runBlock('npx millrace consume returns --group first --exit-at-end | sort', 'apples\nbread\ncheese')
})
