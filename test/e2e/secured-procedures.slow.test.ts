/**
 * Runs shell blocks of the operations guides on the secured cluster that they set up. Each test continues from the one before.
 * The shell is on the third machine. The test stands in for systemd and Kubernetes, and no package is installed.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { beforeAll, expect, it, vi } from 'vitest'
import { createAuthority, issueCertificate } from '../../src/env/node/tls/local-ca.ts'
import { MAIN } from '../support/broker-process.ts'
import { LineProcess } from '../support/child-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { startMillrace } from '../support/manual.ts'
import { findSamples } from '../support/markdown.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

vi.setConfig({ testTimeout: 120_000 })

const PASSWORD = 'the-password-of-one-test'
const STAND_INS = `
  calls=0
  trap 'echo "call $calls exit"' EXIT
  systemctl() { echo "call $calls $1"; calls=$((calls + 1)); read -r reply; }
  kubectl() { shift 5; XDG_CONFIG_HOME="$PWD/pod" ADMIN_PASSWORD=${PASSWORD} "$@"; }
  npm() { :; }; cp() { :; }; chown() { :; }
`
const cwd = temporaryDirectory('secured-procedures')
const env = { PATH: `${cwd}${delimiter}${process.env['PATH']}`, XDG_CONFIG_HOME: join(cwd, 'config') }
const brokers = new Map()
let ports

/** The first block of a page that contains `part`. */
function block(page, part) {
  const samples = findSamples(readFileSync(join(REPOSITORY, `docs/operations/${page}.md`), 'utf8'))
  return samples.find(({ text }) => text.includes(part)).text
}

function localize(text, node) {
  return text
    .replace('node.id=1', `node.id=${node}`)
    .replace('://10.0.0.1', `://10.0.0.${node}`)
    .replace('millrace.data.svc.cluster.local', '10.0.0.1')
    .replace(/10\.0\.0\.(\d):9092/g, (_, id) => `127.0.0.1:${ports[id - 1]}`)
    .replace('tls/ca.crt', 'ca.pem')
    .replace(/\/etc\/millrace|\/backups/g, cwd)
    .replaceAll('/var/lib/millrace', join(cwd, `data${node}`))
}

async function start(node) {
  brokers.set(node, startMillrace(['start', '--config', join(cwd, `${node}.properties`), '-o', 'json']))
  await brokers.get(node).line()
}

async function follow(script) {
  const shell = new LineProcess('sh', ['-ec', STAND_INS + localize(script, 3)], { cwd, env })
  for (let calls = 0; ; calls++) {
    const verb = (await shell.line((line) => line.startsWith(`call ${calls} `))).split(' ')[2]
    if (verb === 'exit') break
    if (verb === 'stop' || verb === 'restart') await brokers.get(3).kill('SIGTERM')
    if (verb === 'start' || verb === 'restart') await start(3)
    shell.write('\n')
  }
  expect((await shell.exited).code, shell.errLines.join('\n')).toBe(0)
  return shell.outLines.filter((line) => !line.startsWith('call '))
}

beforeAll(async () => {
  ports = await reservePorts(3)
  const authority = await createAuthority()
  const { key, cert } = await issueCertificate(authority, 'CN=broker', { hosts: ['127.0.0.1'] })
  writeFileSync(join(cwd, 'ca.pem'), authority.cert)
  writeFileSync(join(cwd, 'broker.pem'), `${key}\n${cert}`)
  writeFileSync(join(cwd, 'admin.txt'), PASSWORD)
  writeFileSync(join(cwd, 'millrace'), `#!/bin/sh\nexec "${process.execPath}" "${MAIN}" "$@"\n`, {
    mode: 0o755,
  })
  const usual = block('operations', 'node.id=1')
  const settings = `${usual}\n${block('security', 'sasl.bootstrap.users')}`.replace(
    /replace-this[\w-]+/g,
    PASSWORD,
  )
  for (const node of [1, 2, 3]) writeFileSync(join(cwd, `${node}.properties`), localize(settings, node))
  await Promise.all([1, 2, 3].map(start))
})

it('connects the command', async () => {
  const lines = await follow(block('operations', 'profile set'))
  expect(lines.at(-1)).toBe('healthy\t3 brokers, 3 partitions')
})

it('ends the wait of an upgrade with systemd', async () => {
  const before = brokers.get(3)
  expect((await follow(block('upgrade', 'systemctl stop'))).at(-1)).toMatch(/^healthy/)
  expect(brokers.get(3)).not.toBe(before)
})

it('runs the finalize command in a pod, which has no profile', async () => {
  expect((await follow(`${block('upgrade', 'exec millrace-0')} 2>&1`)).join()).toMatch(/already/)
})

it('restores a deleted topic', async () => {
  await follow(`seq 10 | millrace produce orders\n${block('backup', 'millrace backup')}`)
  await follow('millrace topic delete orders --yes')
  await follow(block('backup', '--topic orders --dry-run'))
  expect(await follow('millrace consume orders --exit-at-end')).toHaveLength(10)
})

it('replaces a disk', async () => {
  await follow('systemctl stop millrace')
  renameSync(join(cwd, 'data3'), join(cwd, 'old-disk'))
  mkdirSync(join(cwd, 'data3/lost+found'), { recursive: true })
  expect((await follow(block('operations', 'chown'))).at(-1)).toMatch(/^healthy/)
})
