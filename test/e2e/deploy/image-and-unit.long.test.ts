/** The Dockerfile is built and serves, and systemd runs the unit. Neither needs a container engine. */
import { chownSync, cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { PACKAGE_VERSION } from '../../../src/base/build-info.ts'
import { Client } from '../../../src/index.ts'
import { LineProcess } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { buildPreviousRelease, RELEASE_LEVELS } from '../../support/previous-release.ts'
import { skipUnless } from '../../support/programs.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { createDebianRoot, ROOT_TOOLS, succeed } from './debian-root.ts'
import { allOf, DEPLOY, PATIENTLY, tool, upgradeCommands } from './support.ts'

const TIMEOUT_MS = 1_800_000

skipUnless(allOf([...ROOT_TOOLS, tool('buildah'), tool('systemd-nspawn')]))('On a minimal Debian,', () => {
  let root
  let storage
  let container
  const buildah = (...args) => succeed('buildah', [...storage, ...args], { cwd: REPOSITORY })

  beforeAll(async () => {
    root = await createDebianRoot()
    const directory = temporaryDirectory('buildah')
    storage = [
      '--root',
      join(directory, 'root'),
      '--runroot',
      join(directory, 'run'),
      '--storage-driver',
      'vfs',
    ]
    const base = await buildah('from', 'scratch')
    // `buildah add` would give every file to root.
    await succeed('cp', ['--archive', `${root}/.`, await buildah('mount', base)])
    await buildah('config', '--env', 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', base)
    await buildah('commit', '--rm', '--disable-compression', base, 'localhost/node-base')
    const flags = [
      '--isolation',
      'chroot',
      '--pull-never',
      '--format',
      'docker',
      '--ignorefile',
      'deploy/docker/Dockerfile.dockerignore',
    ]
    const buildArguments = ['NODE_IMAGE=localhost/node-base', 'BUILD_COMMIT=abc1234'].flatMap((text) => [
      '--build-arg',
      text,
    ])
    await buildah(
      'bud',
      ...flags,
      ...buildArguments,
      '-f',
      'deploy/docker/Dockerfile',
      '-t',
      'localhost/millrace',
      '.',
    )
    container = await buildah('from', '--pull-never', 'localhost/millrace')
  }, TIMEOUT_MS)

  it(
    'the image serves as user 1000, keeps its records on the volume, and stops cleanly',
    { timeout: TIMEOUT_MS },
    async () => {
      const { config } = JSON.parse(await buildah('inspect', '--type', 'image', 'localhost/millrace')).Docker
      const [port] = await reservePorts(1)
      const volume = temporaryDirectory('volume')
      chownSync(volume, 1000, 0)
      const variables = ['LISTENERS', 'ADVERTISED_LISTENERS'].flatMap((name) => [
        '--env',
        `MILLRACE_${name}=any://127.0.0.1:${port}`,
      ])
      const flags = ['--isolation', 'chroot', '--volume', `${volume}:/var/lib/millrace`, ...variables]
      const values = []
      for (const value of ['first', 'second']) {
        const broker = new LineProcess('buildah', [
          ...storage,
          'run',
          ...flags,
          container,
          '--',
          'sh',
          '-c',
          'echo pid $$; exec "$@"',
          'sh',
          ...config.Entrypoint,
          ...config.Cmd,
        ])
        const pid = Number((await broker.line((line) => line.startsWith('pid '))).slice(4))
        let isRunning = true
        onTestFinished(() => void (isRunning && process.kill(pid, 'SIGKILL')))
        void broker.exited.then(() => (isRunning = false))
        await expect
          .poll(async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).status, PATIENTLY)
          .toBe(200)
        expect(readFileSync(`/proc/${pid}/status`, 'utf8')).toMatch(/^Uid:\s+1000\s/m)
        expect(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).toContain('commit="abc1234"')
        expect(
          (await fetch(`http://127.0.0.1:${port}/`, { headers: { accept: 'text/html' } })).headers.get(
            'content-type',
          ),
        ).toContain('text/html')
        const client = new Client({ bootstrap: `127.0.0.1:${port}` })
        await client.admin().createTopics([{ name: 'events', partitions: 1 }], { ifNotExists: true })
        await client.producer({ compression: 'zstd' }).send({ topic: 'events', value })
        for await (const record of client.consumer({ topics: ['events'], from: 'beginning', untilEnd: true }))
          values.push(String(record.value))
        await client.close()
        process.kill(pid, 'SIGTERM')
        expect((await broker.exited).code).toBe(0)
      }
      expect(values).toEqual(['first', 'first', 'second'])
    },
  )

  it(
    'the unit upgrades as the manual says, is confined, restarts after a crash, and does not loop on a bad setting',
    { timeout: TIMEOUT_MS },
    async () => {
      const home = join(root, 'root')
      const npm = (...args) =>
        succeed('npm', [...args, '--ignore-scripts', '--cache', join(home, '.npm')], { cwd: home })
      const pack = async (directory) => `./${await npm('pack', '--silent', directory)}`
      const released = join(await buildPreviousRelease(RELEASE_LEVELS.at(-1)), '../../..')
      const { version } = JSON.parse(readFileSync(join(released, 'package.json'), 'utf8'))
      await npm('install', '--global', '--prefix', join(root, 'usr/local'), await pack(released))
      // The image holds the new package. This installation only fills the cache.
      const tarball = await pack(join(await buildah('mount', container), 'opt/millrace'))
      await npm('install', '--global', '--prefix', temporaryDirectory('prefix'), tarball)
      cpSync(join(DEPLOY, 'systemd'), join(home, 'deploy/systemd'), { recursive: true })
      writeFileSync(join(home, 'upgrade.sh'), upgradeCommands('systemd'))
      await succeed('chroot', [
        root,
        'useradd',
        '--system',
        '--user-group',
        '--home-dir',
        '/var/lib/millrace',
        'millrace',
      ])
      mkdirSync(join(root, 'etc/millrace'))
      writeFileSync(
        join(root, 'etc/millrace/broker.properties'),
        'listeners=any://127.0.0.1:9092\nlog.dir=/var/lib/millrace/data\n',
      )
      cpSync(
        join(released, 'deploy/systemd/millrace.service'),
        join(root, 'etc/systemd/system/millrace.service'),
      )
      cpSync(join(import.meta.dirname, 'unit-scenario.sh'), join(root, 'root/scenario.sh'))
      writeFileSync(
        join(root, 'etc/systemd/system/scenario.service'),
        '[Unit]\nSuccessAction=poweroff\nFailureAction=poweroff\n[Service]\nType=oneshot\nTimeoutStartSec=900\n' +
          'ExecStart=/bin/bash /root/scenario.sh\nStandardOutput=file:/root/scenario.out\n',
      )
      const flags = [
        '--boot',
        '--register=no',
        '--keep-unit',
        '--private-network',
        '--link-journal=no',
        '--console=pipe',
      ]
      await succeed('systemd-nspawn', [...flags, '--directory', root, '--', 'systemd.unit=scenario.service'])
      expect(existsSync(join(root, 'root/scenario.out'))).toBe(true)
      expect(readFileSync(join(root, 'root/scenario.out'), 'utf8').trim().split('\n')).toEqual([
        `installed: ${version}`,
        `upgraded: ${PACKAGE_VERSION}`,
        'user: millrace',
        'CapEff: 0000000000000000 NoNewPrivs: 1 Seccomp: 2',
        'after SIGKILL: kept, restarts: 1',
        'stop: success',
        'brokers of two processes: 2',
        'bad setting: failed, status: 2, restarts: 0',
      ])
    },
  )
})
