/** Locks a directory on Linux where binding a socket file fails with EIO, as on exFAT through FUSE. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { Server } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { lockDirectory } from '../../../src/env/node/directory-lock.ts'
import { IS_LINUX } from '../../support/systems.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

function failSocketFiles({ leavesFile }: { leavesFile: boolean }): void {
  const bind = Server.prototype.listen
  const spy = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (options, ...rest) {
    if (!options?.path?.includes('.lock-')) return bind.call(this, options, ...rest)
    if (leavesFile) writeFileSync(options.path, '')
    setImmediate(() => this.emit('error', Object.assign(new Error('listen EIO'), { code: 'EIO' })))
    return this
  })
  onTestFinished(() => spy.mockRestore())
}

it.runIf(IS_LINUX)('a file system that makes a regular file instead is locked, and left clean', async () => {
  failSocketFiles({ leavesFile: true })
  const directory = temporaryDirectory('exfat')
  const lock = await lockDirectory(directory)
  await expect(lockDirectory(directory)).rejects.toMatchObject({ code: 'FILE_LOCKED' })
  expect(readdirSync(directory)).toEqual([])
  await lock.release()
})

it.runIf(IS_LINUX)('it is locked under every spelling, although each has an inode of its own', async () => {
  failSocketFiles({ leavesFile: true })
  const root = temporaryDirectory('spellings')
  for (const name of ['data', 'Data']) mkdirSync(`${root}/${name}`, { recursive: true })
  const lock = await lockDirectory(`${root}/data`)
  await expect(lockDirectory(`${root}/Data`)).rejects.toMatchObject({ code: 'FILE_LOCKED' })
  await lock.release()
  await (await lockDirectory(`${root}/Data`)).release()
})

it.runIf(IS_LINUX)('a failed disk is still reported', async () => {
  failSocketFiles({ leavesFile: false })
  await expect(lockDirectory(temporaryDirectory('failed'))).rejects.toMatchObject({ code: 'EIO' })
})
