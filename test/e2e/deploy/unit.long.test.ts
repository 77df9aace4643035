/** systemd runs the unit, in a machine that systemd-nspawn boots. */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { PACKAGE_VERSION } from '../../../src/base/build-info.ts'
import { buildPreviousRelease } from '../../support/previous-release.ts'
import { skipUnless } from '../../support/programs.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { createDebianRoot, ROOT_TOOLS, succeed } from './debian-root.ts'
import { allOf, DEPLOY, tool, upgradeCommands } from './support.ts'

const TIMEOUT_MS = 1_800_000

skipUnless(allOf([...ROOT_TOOLS, tool('systemd-nspawn')]))('On a minimal Debian,', () => {
  let root

  beforeAll(async () => {
    root = await createDebianRoot()
  }, TIMEOUT_MS)

  it(
    'the unit upgrades as the manual says, is confined, restarts after a crash, and does not loop on a bad setting',
    { timeout: TIMEOUT_MS },
    async () => {
      const home = join(root, 'root')
      const npm = (...args) =>
        succeed('npm', [...args, '--ignore-scripts', '--cache', join(home, '.npm')], { cwd: home })
      const pack = async (directory) => `./${await npm('pack', '--silent', directory)}`
      const released = join(await buildPreviousRelease(), '../../..')
      const { version } = JSON.parse(readFileSync(join(released, 'package.json'), 'utf8'))
      await npm('install', '--global', '--prefix', join(root, 'usr/local'), await pack(released))
      // This installation only fills the cache.
      const tarball = await pack(REPOSITORY)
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
