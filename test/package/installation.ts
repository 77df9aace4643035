/** Runs npm and the installed package as a user would: outside the checkout, without this test run's environment. */
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { cpSync, existsSync, readdirSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { pipeline } from 'node:stream'
import { expect, onTestFinished } from 'vitest'
import { LineProcess, run } from '../support/child-process.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const DEFAULT_PORT = 9092
const INHERITED =
  /^(MILLRACE_|VITEST|GIT_(DIR|INDEX_FILE|WORK_TREE)|NODE_(ENV|PATH)$|npm_(?!config_)|npm_config_(ignore_scripts|loglevel|local_prefix))/

const env = {
  ...Object.fromEntries(
    Object.keys(process.env)
      .filter((name) => INHERITED.test(name))
      .map((name) => [name, undefined]),
  ),
  PATH: process.env.PATH.split(delimiter)
    .filter((path) => !path.endsWith('.bin'))
    .join(delimiter),
  XDG_CONFIG_HOME: temporaryDirectory('no-profiles'),
  NO_COLOR: '1',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_prefer_offline: 'true',
  npm_config_update_notifier: 'false',
}

/** Runs a command to its end and requires exit code 0. */
export async function succeed(cwd, command, ...args) {
  const { code, out, err } = await run(command, args, { cwd, env })
  expect(code, `${command} ${args.join(' ')}\n${out}\n${err}`).toBe(0)
  return { out: out.toString(), err }
}

/** Starts a Node program that is killed when the test finishes. */
export function startNode(cwd, ...args) {
  const child = new LineProcess(process.execPath, args, { cwd, env })
  onTestFinished(() => child.kill('SIGKILL'))
  return child
}

/** A new repository with the files of the working tree, including uncommitted changes. */
export async function cloneWorkingTree() {
  const clone = temporaryDirectory('clone')
  const { out } = await succeed(
    REPOSITORY,
    'git',
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
  )
  for (const file of out.split('\0'))
    if (file !== '' && existsSync(join(REPOSITORY, file))) cpSync(join(REPOSITORY, file), join(clone, file))
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.invalid']
  await succeed(clone, 'git', 'init', '-q')
  await succeed(clone, 'git', 'add', '.')
  await succeed(clone, 'git', ...identity, 'commit', '-qm', 'Snapshot')
  return clone
}

export function emptyProject() {
  const project = temporaryDirectory('project')
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  return project
}

/** Starts an empty broker with an installed command. @returns Its address. */
export async function startInstalledBroker(command, port = 0) {
  const flags = ['--ephemeral', '--host', '127.0.0.1', '--port', String(port), '-o', 'json']
  const broker = startNode(temporaryDirectory('broker'), command, 'start', ...flags)
  const { listeners } = JSON.parse(await broker.line())
  return `127.0.0.1:${listeners[0].port}`
}

/**
 * Takes port 9092 on every address of `localhost`. Rejects if another process holds one of them, so that a sample can
 * never write to a developer's own broker.
 */
export async function ownDefaultAddress(command) {
  expect(await startInstalledBroker(command, DEFAULT_PORT)).toBe(`127.0.0.1:${DEFAULT_PORT}`)
  const others = new Set((await lookup('localhost', { all: true })).map(({ address }) => address))
  others.delete('127.0.0.1')
  for (const address of others) {
    const relay = createServer((socket) =>
      pipeline(socket, connect(DEFAULT_PORT, '127.0.0.1'), socket, () => undefined),
    )
    onTestFinished(() => void relay.close())
    await once(relay.listen(DEFAULT_PORT, address), 'listening').catch((error) => {
      const hasNoIpv6 = address === '::1' && ['EADDRNOTAVAIL', 'EAFNOSUPPORT'].includes(error.code)
      if (!hasNoIpv6) throw error
    })
  }
}

export async function expectWorkingCommand(installed) {
  const bootstrap = await startInstalledBroker(installed)
  const { out } = await succeed(
    emptyProject(),
    installed,
    '-b',
    `ws://${bootstrap}`,
    'topic',
    'create',
    'events',
  )
  expect(out).toMatch(/^events\t1\t1\t/)
  for (const path of ['/', '/console/millrace-console.js'])
    expect((await fetch(`http://${bootstrap}${path}`, { method: 'HEAD' })).status).toBe(200)
}

/** @returns The path of a tarball of this checkout's build. */
export async function packCheckout() {
  const directory = temporaryDirectory('tarball')
  await succeed(REPOSITORY, 'npm', 'pack', '--ignore-scripts', '--pack-destination', directory)
  return join(directory, readdirSync(directory)[0])
}
