/** `millrace start --secure`, used through the profile and the files that it creates. */
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { LineProcess, run } from '../support/child-process.ts'
import { kcat } from '../support/programs.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const MAIN = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

it.each([[['--http-gateway']], [['-s', 'http.gateway.enable=true', '--processes', '2']]])(
  'serves the gateway behind its logins, without lists of topics: %j',
  async (flags) => {
    const args = [MAIN, 'start', '--secure', '-p', '0', '-d', temporaryDirectory('secure'), '-o', 'json']
    const env = { XDG_CONFIG_HOME: temporaryDirectory('profiles') }
    const server = new LineProcess(process.execPath, [...args, ...flags], { env })
    onTestFinished(async () => void (await server.kill('SIGTERM')))
    const { security, listeners } = JSON.parse(await server.line())
    const url = `https://localhost:${listeners[0].port}/topics/t/events`
    const [response] = await once(get(url, { ca: readFileSync(security.caFile), agent: false }), 'response')
    expect(response.resume().statusCode).toBe(401)
  },
)

it.each([
  ['one broker', []],
  ['three brokers', ['--brokers', '3']],
  ['two processes', ['--processes', '2']],
])('X33: starts %s with credentials that survive a restart and stay private', async (_, flags) => {
  const directory = join(temporaryDirectory('secure'), 'my data')
  const env = { XDG_CONFIG_HOME: temporaryDirectory('profiles') }
  const start = (...more: string[]) => {
    const server = new LineProcess(
      process.execPath,
      [MAIN, 'start', '--secure', '-p', '0', '-d', directory, '--log-level', 'debug', ...flags, ...more],
      { env },
    )
    onTestFinished(async () => void (await server.kill('SIGTERM')))
    return server
  }
  const cli = (args: string[], input = '') => runCommand([...args, '--profile', 'local-secure'], input, env)
  const readSecrets = (): Record<string, string> =>
    JSON.parse(readFileSync(join(directory, 'security/secrets.json'), 'utf8'))

  const first = start()
  await first.line((line) => line.includes('--profile local-secure'))
  const secrets = readSecrets()
  expect(await cli(['topic', 'create', 'events'])).toMatchObject({ code: 0 })
  expect(await cli(['produce', 'events'], 'hello\n')).toMatchObject({ code: 0 })
  expect(await cli(['token', 'create', 'admin', '--topic', 'events'])).toMatchObject({ code: 0 })
  const address = /wss:\/\/(\S+)/.exec(first.outLines.join('\n'))![1]!
  const plaintext = await runCommand(['topic', 'list', '-b', address])
  expect(plaintext.err).toContain('requires TLS')
  await first.kill('SIGTERM')

  const second = start('-o', 'json')
  const { security } = JSON.parse(await second.line())
  expect(readSecrets()).toEqual(secrets)
  expect((await cli(['topic', 'list'])).out).toContain('events')
  if (kcat().missing === null)
    expect(String((await run('kcat', ['-F', security.kcatFile, '-Cet', 'events'])).out)).toBe('hello\n')
  await second.kill('SIGTERM')

  const texts = [first, second].flatMap(({ outLines, errLines }) => [...outLines, ...errLines])
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const stats = statSync(join(directory, name))
    if (!stats.isSocket()) expect(stats.mode & 0o077, name).toBe(0)
    if (stats.isFile() && !name.startsWith('security'))
      texts.push(readFileSync(join(directory, name), 'latin1'))
  }
  expect(Object.values(secrets).filter((secret) => texts.some((text) => text.includes(secret)))).toEqual([])
})

it.each([['--ephemeral'], ['--set=ssl.keystore.location=own.pem']])(
  'rejects --secure with %s',
  async (flag) => {
    expect(await runCommand(['start', '--secure', flag])).toMatchObject({
      code: 2,
      err: expect.stringContaining('conflicts with'),
    })
  },
)
