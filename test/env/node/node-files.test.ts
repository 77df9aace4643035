/**
 * What only the real file adapter can be asked: rights, limits of the system, and the lock between processes. Other
 * processes run the built adapter, which `npm test` builds first.
 */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { constants } from 'node:os'
import { posix } from 'node:path'
import { getSystemErrorName } from 'node:util'
import { afterAll, describe, expect, test } from 'vitest'
import { DurationHistogram } from '../../../src/base/duration-histogram.ts'
import { DiskGauge } from '../../../src/env/node/disk-gauge.ts'
import { toFileError } from '../../../src/env/node/file-errors.ts'
import { InlineLookups } from '../../../src/env/node/inline-lookups.ts'
import { NodeFile } from '../../../src/env/node/node-file.ts'
import { NodeFileSystem } from '../../../src/env/node/node-file-system.ts'
import { IS_LINUX, IS_POSIX, IS_WINE } from '../../support/systems.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const join = (...parts) => posix.join(...parts)
const children: ChildProcess[] = []
const BUILT = new URL('../../../dist/src/env/node/node-file-system.js', import.meta.url).href

afterAll(() => {
  for (const child of children) child.kill('SIGKILL')
})

/** Runs `body`, with `files` at hand, in a process of its own, under a shell command that ends in `exec "$@"`. */
function run(body: string, shell?: string): ChildProcess {
  const script = `
    import { NodeFileSystem } from ${JSON.stringify(BUILT)}
    const files = new NodeFileSystem()
    const bytes = (count) => new Uint8Array(count).fill(97)
    ${body}`
  const prefix = shell === undefined ? [] : ['sh', '-c', shell, 'sh']
  const [command, ...args] = [...prefix, process.execPath, '--input-type=module', '-e', script]
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  children.push(child)
  return child
}

/** Everything a process prints until it ends. */
async function output(child: ChildProcess): Promise<string> {
  let text = ''
  child.stdout!.on('data', (chunk: Buffer) => {
    text += chunk.toString()
  })
  await once(child, 'close')
  return text
}

async function firstLine(child: ChildProcess): Promise<string> {
  const [chunk] = (await once(child.stdout!, 'data')) as [Buffer]
  return chunk.toString().trim()
}

function freshDirectory(): string {
  // A level below, because tests make siblings of it.
  const directory = `${temporaryDirectory('files')}/d`
  fs.mkdirSync(directory)
  return directory
}

const HOLD = (directory: string) => `
  try {
    globalThis.lock = await files.lock(${JSON.stringify(directory)})
    console.log('locked')
    setInterval(() => {}, 1000)
  } catch (error) {
    console.log(error.code, error.message)
  }`

describe('NodeFileSystem', () => {
  test.runIf(IS_POSIX)('X33: makes files 0600 and directories 0700', async () => {
    const files = new NodeFileSystem()
    const directory = freshDirectory()
    await files.makeDirectory(`${directory}/a/b`)
    await (await files.open(`${directory}/a/b/f`, 'create')).close()
    expect(fs.statSync(`${directory}/a`).mode & 0o777).toBe(0o700)
    expect(fs.statSync(`${directory}/a/b`).mode & 0o777).toBe(0o700)
    expect(fs.statSync(`${directory}/a/b/f`).mode & 0o777).toBe(0o600)
  })

  test.runIf(IS_POSIX)('names errors of the system by what a caller can do about them', () => {
    // With the code that Node gives to an error of that number; it has none of its own for a used up quota.
    const codesFor = (...names: (keyof typeof constants.errno)[]) =>
      names.map((name) => {
        const errno = -constants.errno[name]
        const error = Object.assign(new Error(name), { errno, code: getSystemErrorName(errno) })
        return toFileError(error, 'Did', '/f').code
      })
    expect(codesFor('ENOSPC', 'EDQUOT', 'EFBIG')).toEqual(Array(3).fill('FILE_NO_SPACE'))
    expect(codesFor('EMFILE', 'ENFILE')).toEqual(Array(2).fill('FILE_TOO_MANY_OPEN'))
    expect(codesFor('EACCES', 'EPERM', 'EROFS')).toEqual(Array(3).fill('FILE_NO_ACCESS'))
    expect(codesFor('EIO', 'EBADF', 'EINVAL')).toEqual(Array(3).fill('FILE_IO'))
  })

  test.runIf(IS_LINUX)(
    'ND-6: a short count is gone on with, the error comes with the next call, and appends stop until a cut',
    async () => {
      const path = join(freshDirectory(), 'f')
      // A file-size limit of 64 blocks of 512 or 1024 bytes: the write that crosses it is cut short without an error.
      const child = run(
        `process.on('SIGXFSZ', () => {})
       const file = await files.open(${JSON.stringify(path)}, 'create')
       await file.append([bytes(30000)])
       const codes = []
       const fail = (error) => codes.push(error.code)
       await file.append([bytes(90000), bytes(10)]).catch(fail)
       const { spawnSync } = await import('node:child_process')
       spawnSync('prlimit', ['--pid', String(process.pid), '--fsize=unlimited'])
       await file.append([bytes(1)]).catch(fail)
       await file.truncate(30000)
       await file.append([bytes(5)])
       console.log(codes.join(), await file.size())`,
        'ulimit -S -f 64; exec "$@"',
      )
      expect((await output(child)).trim()).toBe('FILE_NO_SPACE,FILE_NO_SPACE 30005')
      expect(fs.statSync(path).size).toBe(30005)
    },
  )

  test.runIf(IS_POSIX)('F-FD: too many open files is its own code', async () => {
    const path = join(freshDirectory(), 'f')
    const child = run(
      `const codes = new Set()
       for (let count = 0; count < 80; count++) await files.open(${JSON.stringify(path)}, 'append').catch((error) => codes.add(error.code))
       console.log([...codes].join())`,
      'ulimit -n 64; exec "$@"',
    )
    expect((await output(child)).trim()).toBe('FILE_TOO_MANY_OPEN')
  })

  test('on a slow disk, appends go through the threadpool in call order, and syncs cover those called before', async () => {
    const path = join(freshDirectory(), 'f')
    const slow = new DiskGauge()
    for (let call = 0; call < 20; call++) slow.recordHere(40, 100)
    const fd = fs.openSync(path, 'w+')
    const file = new NodeFile(fd, path, 'append', 0, {
      reads: slow,
      writes: slow,
      syncs: new DurationHistogram(),
      lookups: new InlineLookups(),
    })
    const order: number[] = []
    const appends = Array.from({ length: 200 }, (_, index) =>
      file.append([Buffer.from(`${index},`)])!.then(() => order.push(index)),
    )
    const synced = file.sync().then(() => order.push(-1))
    await Promise.all([...appends, synced])
    expect(order.slice(0, 200)).toEqual(Array.from({ length: 200 }, (_, index) => index))
    const text = Array.from({ length: 200 }, (_, index) => `${index},`).join('')
    expect(Buffer.from(await file.read(0, 10_000)).toString()).toBe(text)
    await file.close()
    expect(fs.readFileSync(path, 'utf8')).toBe(text)
  })

  test.runIf(IS_POSIX)('a failed append fails those that wait behind it, on a slow disk too', async () => {
    const path = join(freshDirectory(), 'f')
    fs.writeFileSync(path, 'abc')
    const slow = new DiskGauge()
    for (let call = 0; call < 20; call++) slow.recordHere(40, 100)
    const fd = fs.openSync(path, 'r') // Writing to it fails with EBADF.
    const file = new NodeFile(fd, path, 'append', 3, {
      reads: slow,
      writes: slow,
      lookups: new InlineLookups(),
    })
    const results = await Promise.allSettled(
      [1, 2, 3].map(() => Promise.resolve(file.append([Buffer.from('x')]))),
    )
    expect(results.map((result) => result.status)).toEqual(['rejected', 'rejected', 'rejected'])
    await expect(file.append([Buffer.from('x')])).rejects.toMatchObject({ code: 'FILE_IO' })
    await file.close()
  })
})

// Only Linux has /proc.
test.runIf(IS_LINUX)('makeDirectory() ends where a parent is there and takes nothing', async () => {
  const made = new NodeFileSystem().makeDirectory('/proc/millrace/data')
  await expect(made).rejects.toMatchObject({ code: 'FILE_NOT_FOUND' })
})

describe('NodeFileSystem.lock() between processes', () => {
  // Under Wine, two servers can listen on one named pipe.
  test.skipIf(IS_WINE)(
    'keeps a second process out, names the holder, and is free after kill -9',
    async () => {
      const directory = freshDirectory()
      const holder = run(HOLD(directory))
      expect(await firstLine(holder)).toBe('locked')

      const refused = (await output(run(HOLD(directory)))).trim()
      expect(refused).toMatch(/^FILE_LOCKED Cannot lock .*: process \d+ on .* holds it$/)
      expect(refused).toContain(`process ${holder.pid} `)
      await expect(new NodeFileSystem().lock(`${directory}/`)).rejects.toMatchObject({ code: 'FILE_LOCKED' })

      holder.kill('SIGKILL')
      await once(holder, 'close')
      // What a kill leaves behind does not count. Windows locks without a file, and macOS keeps its own.
      expect(fs.readdirSync(directory)).toEqual(IS_POSIX ? ['.lock'] : [])
      const next = await new NodeFileSystem().lock(directory)
      await next.release()
      expect(fs.readdirSync(directory)).toEqual(IS_POSIX && !IS_LINUX ? ['.lock'] : [])
    },
  )

  test.runIf(IS_POSIX)(
    'holds while the holder is stopped (F-PAUSE), by any path to the directory',
    async () => {
      const directory = freshDirectory()
      const link = `${directory}-link`
      fs.symlinkSync(directory, link)
      const holder = run(HOLD(directory))
      expect(await firstLine(holder)).toBe('locked')
      holder.kill('SIGSTOP')
      await expect(new NodeFileSystem().lock(link)).rejects.toMatchObject({ code: 'FILE_LOCKED' })
      holder.kill('SIGKILL')
    },
  )

  test.skipIf(IS_WINE)('of many starters at once one gets it, also over a stale lock', async () => {
    const directory = freshDirectory()
    const killed = run(HOLD(directory))
    expect(await firstLine(killed)).toBe('locked')
    killed.kill('SIGKILL')
    await once(killed, 'close')

    const starters = Array.from({ length: 4 }, () => run(HOLD(directory)))
    const lines = await Promise.all(starters.map(firstLine))
    expect(lines.filter((line) => line === 'locked')).toHaveLength(1)
    expect(lines.filter((line) => line.startsWith('FILE_LOCKED'))).toHaveLength(3)
  })

  test('does not keep the process alive', async () => {
    const directory = freshDirectory()
    const child = run(`await files.lock(${JSON.stringify(directory)}); console.log('done')`)
    expect((await output(child)).trim()).toBe('done')
  })

  test.skipIf(IS_WINE)('works in a directory whose path is longer than a socket address', async () => {
    const directory = join(freshDirectory(), 'x'.repeat(100))
    fs.mkdirSync(directory)
    const lock = await new NodeFileSystem().lock(directory)
    await expect(new NodeFileSystem().lock(directory)).rejects.toMatchObject({ code: 'FILE_LOCKED' })
    await lock.release()
  })

  test.runIf(IS_LINUX)('the socket file alone keeps a process of another network namespace out', async () => {
    const directory = freshDirectory()
    const holder = run(HOLD(directory), 'exec unshare --user --net --map-root-user "$@"')
    const line = await firstLine(holder).catch(() => '')
    if (line !== 'locked') return // No right to make namespaces here; the claim is checked where there is.
    await expect(new NodeFileSystem().lock(directory)).rejects.toMatchObject({ code: 'FILE_LOCKED' })
    holder.kill('SIGKILL')
  })
})

describe.runIf(IS_POSIX)('a directory that is locked, and then removed, renamed or replaced', () => {
  const REMOVALS = {
    removed: (directory: string) => fs.rmSync(directory, { recursive: true }),
    renamed: (directory: string) => fs.renameSync(directory, `${directory}-elsewhere`),
  }

  test.each(Object.entries(REMOVALS))('%s: no name in it is used any more', async (_how, takeAway) => {
    const directory = freshDirectory()
    const files = new NodeFileSystem()
    const lock = await files.lock(directory)
    await (await files.open(`${directory}/before`, 'append')).close()
    takeAway(directory)

    const lost = { code: 'FILE_LOCK_LOST', message: expect.stringContaining('removed or renamed') as string }
    await expect(files.stat(directory)).rejects.toMatchObject(lost)
    await expect(files.makeDirectory(`${directory}/topic-0`)).rejects.toMatchObject(lost)
    expect(fs.existsSync(directory)).toBe(false)
    await lock.release()
    expect(await files.stat(directory)).toBeNull()
  })

  test('removed during an operation: the error names that cause', async () => {
    const directory = freshDirectory()
    const files = new NodeFileSystem()
    const lock = await files.lock(directory)
    const path = `${directory}/missing`
    const operations = [files.syncDirectory(path), files.open(path, 'read'), files.list(path)]
    REMOVALS.renamed(directory)
    const lost = { reason: { code: 'FILE_LOCK_LOST' } }
    expect(await Promise.allSettled(operations)).toMatchObject([lost, lost, lost])
    await lock.release()
  })

  test.each(Object.entries(REMOVALS))(
    '%s and made anew: what is there now stays as it is',
    async (_how, takeAway) => {
      const directory = freshDirectory()
      const files = new NodeFileSystem()
      const lock = await files.lock(directory)
      takeAway(directory)
      fs.mkdirSync(directory)
      const heir = await new NodeFileSystem().lock(directory)
      fs.writeFileSync(`${directory}/log`, 'of another')

      const lost = {
        code: 'FILE_LOCK_LOST',
        message: expect.stringContaining('replaced by another') as string,
      }
      const path = `${directory}/log`
      await expect(files.open(path, 'append')).rejects.toMatchObject(lost)
      await expect(files.open(path, 'read')).rejects.toMatchObject(lost)
      await expect(files.remove(path)).rejects.toMatchObject(lost)
      await expect(files.rename(path, `${path}.old`)).rejects.toMatchObject(lost)
      await expect(files.list(directory)).rejects.toMatchObject(lost)
      await expect(files.syncDirectory(directory)).rejects.toMatchObject(lost)

      await lock.release() // Takes nothing of the other's along: its lock still holds.
      await expect(files.lock(directory)).rejects.toMatchObject({ code: 'FILE_LOCKED' })
      expect(fs.readFileSync(path, 'utf8')).toBe('of another')
      await heir.release()
    },
  )

  test('its neighbours are not concerned', async () => {
    const directory = freshDirectory()
    const files = new NodeFileSystem()
    const lock = await files.lock(directory)
    fs.rmSync(directory, { recursive: true })
    await files.makeDirectory(`${directory}-2`)
    expect(await files.list(`${directory}-2`)).toEqual([])
    await lock.release()
  })
})
