/**
 * Pastes the README's commands into an interactive zsh, the default shell of macOS, with the real npm and broker.
 *
 * The folder stands in for a clone that is already built: it has this checkout's scripts and `dist`, and nothing to install.
 * Its `vitest` prints its arguments, because the real one would run all quick tests again. The environment selects a free port.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { run } from '../support/child-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { findSamples } from '../support/markdown.ts'
import { skipUnless, zsh } from '../support/programs.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

/** Interactive, but without start-up files, and without job control and the line editor, which would take over a terminal. */
const INTERACTIVE = ['-f', '-i', '+m', '+Z']

const readme = readFileSync(join(REPOSITORY, 'README.md'), 'utf8')
const { name, version, bin, scripts } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'))

const VITEST = { name: 'vitest', version: '1.0.0' }

function makeClone(): string {
  const clone = temporaryDirectory('readme')
  writeFileSync(
    join(clone, 'package.json'),
    JSON.stringify({ name, version, bin, scripts, devDependencies: { vitest: VITEST.version } }),
  )
  writeFileSync(join(clone, 'README.md'), readme)
  symlinkSync(join(REPOSITORY, 'dist'), join(clone, 'dist'))
  mkdirSync(join(clone, 'node_modules/vitest'), { recursive: true })
  writeFileSync(join(clone, 'node_modules/vitest/package.json'), JSON.stringify(VITEST))
  writeFileSync(
    join(clone, 'node_modules/vitest/vitest.mjs'),
    "console.log('ran:', ...process.argv.slice(2))",
  )
  return clone
}

skipUnless(zsh())('an interactive zsh', () => {
  it("runs the README's commands as they are written", async () => {
    const cwd = makeClone()
    const [port] = await reservePorts(1)
    const inherited = process.env['PATH']!.split(delimiter).filter((path) => !path.endsWith('.bin'))
    const env = {
      PATH: inherited.join(delimiter),
      XDG_CONFIG_HOME: cwd,
      MILLRACE_LISTENERS: `PLAINTEXT://127.0.0.1:${port}`,
      MILLRACE_BOOTSTRAP: `127.0.0.1:${port}`,
      NO_COLOR: '1',
      npm_config_cache: join(cwd, 'npm-cache'),
      npm_config_offline: 'true',
      npm_config_audit: 'false',
      npm_config_update_notifier: 'false',
      npm_config_ignore_scripts: 'true', // The hooks would rebuild `dist` under the other tests.
    }
    async function paste(text: string): Promise<string[]> {
      const { code, out, err } = await run('zsh', [...INTERACTIVE, '-e'], { cwd, env, input: `${text}\n` })
      expect(code, `${text}\n${err}`).toBe(0)
      return out.toString().split('\n')
    }
    const blocks = findSamples(readme).filter(({ language }) => language === 'sh')
    expect(blocks).toHaveLength(3)
    const [start, test, tour] = blocks.map(({ text }) => text)

    // In a process group of its own, so that a signal reaches npm and the broker as Ctrl-C does.
    const terminal = spawn('zsh', INTERACTIVE, { cwd, env: { ...process.env, ...env }, detached: true })
    const closed = once(terminal, 'close')
    let screen = ''
    const started = new Promise<void>((resolve) => {
      for (const stream of [terminal.stdout, terminal.stderr])
        stream.on('data', (text) => (screen += text).includes('Stop it') && resolve())
    })
    onTestFinished(async () => {
      if (terminal.exitCode === null) process.kill(-terminal.pid!, 'SIGINT')
      await closed
    })
    terminal.stdin.end(`${start}\n`)
    await Promise.race([started, closed])
    expect(screen).toContain(`localhost:${port}`)

    expect(await paste(test!)).toContain(scripts.test.replace(/^node \S+/, 'ran:'))
    const [, ...consumed] = await paste(tour!)
    expect(consumed.sort()).toEqual(readme.split('\n').sort())
  })
})
