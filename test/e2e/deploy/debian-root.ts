/** A minimal Debian with this process's Node and npm, for the unit. It needs root, and a Debian mirror. */
import { cpSync, existsSync, mkdirSync, realpathSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { CACHE } from '../../compat/engines/workload.ts'
import { run } from '../../support/child-process.ts'
import type { Program } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { tool } from './support.ts'

const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt'

export const ROOT_TOOLS: Program[] = [
  tool('debootstrap'),
  { name: 'root', command: '', missing: process.getuid?.() === 0 ? null : 'the test needs root' },
]

/** Runs a command that must succeed, and returns its output. */
export async function succeed(command: string, args: readonly string[], options = {}): Promise<string> {
  const { code, out, err } = await run(command, args, options)
  expect(code, `${command} ${args.join(' ')}\n${out.toString().slice(-1500)}\n${err.slice(-1500)}`).toBe(0)
  return out.toString().trim()
}

/** As Node's images, it has a user `node` with ID 1000, and Node in /usr/local. */
export async function createDebianRoot(): Promise<string> {
  const root = join(temporaryDirectory('debian'), 'root')
  const cached = join(CACHE, 'debian-root')
  if (!existsSync(cached)) {
    const draft = `${cached}.${process.pid}`
    await succeed('debootstrap', [
      '--variant=minbase',
      '--include=systemd,dbus,libatomic1',
      'bookworm',
      draft,
    ])
    renameSync(draft, cached)
  }
  await succeed('cp', ['--archive', cached, root])
  await succeed('chroot', [root, 'useradd', '--uid', '1000', '--create-home', 'node'])
  writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n')
  cpSync(process.execPath, join(root, 'usr/local/bin/node'))
  // A build from conda-forge finds its libraries beside it.
  for (const [, name, path] of (await succeed('ldd', [process.execPath])).matchAll(/(\S+) => (\/\S+)/g))
    if (path.startsWith(`${dirname(process.execPath)}/../lib/`))
      cpSync(realpathSync(path), join(root, 'usr/local/lib', name))
  const npm = dirname(dirname(realpathSync(await succeed('sh', ['-c', 'command -v npm']))))
  cpSync(npm, join(root, 'usr/local/lib/node_modules/npm'), { recursive: true, dereference: true })
  symlinkSync('../lib/node_modules/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'))
  // npm trusts what this machine does, which may reach its registry through a proxy.
  if (existsSync(CERTIFICATES)) {
    mkdirSync(join(root, 'usr/local/etc'), { recursive: true })
    cpSync(CERTIFICATES, join(root, 'usr/local/etc/ca.crt'))
    writeFileSync(
      join(root, 'usr/local/etc/npmrc'),
      'cafile=/usr/local/etc/ca.crt\naudit=false\nfund=false\nupdate-notifier=false\n',
    )
  }
  return root
}
