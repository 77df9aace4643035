/** Installation from a git URL, which builds the package each time. Needs a registry. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it, vi } from 'vitest'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { cloneWorkingTree, emptyProject, expectWorkingCommand, succeed } from './installation.ts'

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 })

let url
beforeAll(async () => void (url = `git+file://${await cloneWorkingTree()}`))

it('installs the library, types and command', async () => {
  const target = emptyProject()
  await succeed(target, 'npm', 'install', url)
  await expectWorkingCommand(join(target, 'node_modules/.bin/millrace'))
  expect((await succeed(target, process.execPath, '-p', "require('millrace').Client.name")).out).toBe(
    'Client\n',
  )
  expect(existsSync(join(target, 'node_modules/millrace/dist/types/index.d.ts'))).toBe(true)
})

it('installs the command globally', async () => {
  const prefix = temporaryDirectory('prefix')
  await succeed(emptyProject(), 'npm', 'install', '--global', '--prefix', prefix, url)
  await expectWorkingCommand(join(prefix, 'bin/millrace'))
})
