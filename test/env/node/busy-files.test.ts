/** The rules for repeating what Windows rejects, on any system, and the real adapter against real open files on Windows. */
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { silentLogger, type Clock, type LogFields } from '../../../src/env/index.ts'
import { BUSY_MS_MAX, BusyFiles } from '../../../src/env/node/busy-files.ts'
import { NodeFileSystem } from '../../../src/env/node/node-file-system.ts'
import { IS_POSIX } from '../../support/systems.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const root = temporaryDirectory('busy')

/** Each pause advances the clock and ends at once. `onPause` runs in between. */
function setUp({
  isWindows = true,
  onPause,
}: { isWindows?: boolean; onPause?: (nowMs: number) => void } = {}) {
  let nowMs = 0
  const clock: Clock = {
    wallTimeMs: () => nowMs,
    monotonicMs: () => nowMs,
    endOfTurn: queueMicrotask,
    after(delayMs, task) {
      nowMs += delayMs
      onPause?.(nowMs)
      queueMicrotask(task)
      return () => undefined
    },
  }
  const warnings: (LogFields | undefined)[] = []
  const logger = { ...silentLogger, warn: (_: string, fields?: LogFields) => void warnings.push(fields) }
  const done: string[] = []
  /** An operation that fails with `code` until the clock shows `untilMs`. */
  const operation =
    (name: string, untilMs = 0, code = 'EPERM') =>
    async (): Promise<void> => {
      if (nowMs < untilMs) throw Object.assign(new Error(`${code}: ${name}`), { code })
      done.push(name)
    }
  return { busy: new BusyFiles({ clock, logger, isWindows }), clock, warnings, done, operation }
}

describe('on Windows', () => {
  it.each(['EPERM', 'EBUSY', 'EACCES'])('a rename or removal is repeated after %s', async (code) => {
    const { busy, done, operation, warnings } = setUp()
    await busy.rename(`${root}/a.tmp`, `${root}/a`, operation('rename', 7000, code))
    await busy.remove(`${root}/b`, operation('remove', 7500, code))
    expect(done).toEqual(['rename', 'remove'])
    expect(warnings).toMatchObject([{ event: 'files.busy', path: `${root}/a` }])
  })

  it('queued operations fail within one time limit, and name the likely cause', async () => {
    const { busy, clock, operation } = setUp()
    const removals = [1, 2, 3].map(() => busy.remove(`${root}/a`, operation('remove', Infinity)))
    await Promise.all(removals.map((one) => expect(one).rejects.toThrow(/^EPERM: remove.*virus scanner/)))
    expect(clock.monotonicMs()).toBeGreaterThanOrEqual(BUSY_MS_MAX)
    expect(clock.monotonicMs()).toBeLessThan(BUSY_MS_MAX + 1000)
  })

  it('a removal can have a shorter time limit', async () => {
    const { busy, clock, operation } = setUp()
    await expect(busy.remove(`${root}/a`, operation('remove', Infinity), 3000)).rejects.toThrow('for 3 s')
    expect(clock.monotonicMs()).toBeLessThan(4000)
  })

  it('later operations on the path wait, and those on other paths do not', async () => {
    const { busy, done, operation } = setUp()
    await Promise.all([
      busy.rename(`${root}/d/old`, `${root}/d/new`, operation('rename', 500)),
      busy.create(`${root}/d/old`, operation('source')),
      busy.read(`${root}\\D\\NEW\\file`, operation('below the target')),
      busy.remove(`${root}/d`, operation('parent')),
      busy.remove(`${root}/d2`, operation('unrelated')),
    ])
    expect(done.slice(0, 2)).toEqual(['unrelated', 'rename'])
    expect(done).toHaveLength(5)
  })

  it('a removed file that keeps its name delays its successor and the removal of its directory', async () => {
    const { busy, done, operation } = setUp()
    mkdirSync(`${root}/kept`)
    writeFileSync(`${root}/kept/a`, '')
    await busy.remove(`${root}/kept/a`, operation('file'))
    await busy.remove(`${root}/kept`, operation('directory', 100, 'ENOTEMPTY'))
    await busy.create(`${root}/kept/a`, operation('successor', 500))
    expect(done).toEqual(['file', 'directory', 'successor'])
    await expect(busy.create(`${root}/kept/a`, operation('x', Infinity, 'EEXIST'))).rejects.toThrow(
      /^EEXIST: x$/,
    )
  })

  it('errors that waiting cannot cure are reported without a pause', async () => {
    const { busy, clock, operation } = setUp()
    mkdirSync(`${root}/full/inner`, { recursive: true })
    const failing = (code: string) => operation('x', Infinity, code)
    await expect(busy.remove(`${root}/a`, failing('EIO'))).rejects.toThrow(/^EIO: x$/)
    await expect(busy.remove(`${root}/full`, failing('ENOTEMPTY'))).rejects.toThrow(/^ENOTEMPTY: x$/)
    await expect(busy.rename(`${root}/a`, `${root}/full`, failing('EPERM'))).rejects.toThrow(/^EPERM: x$/)
    await expect(busy.create(`${root}/a`, failing('EPERM'))).rejects.toThrow(/^EPERM: x$/)
    await expect(busy.read(`${root}/a`, failing('EPERM'))).rejects.toThrow(/^EPERM: x$/)
    expect(clock.monotonicMs()).toBe(0)
  })
})

it('other systems repeat nothing', async () => {
  const { busy, operation } = setUp({ isWindows: false })
  await expect(busy.rename(`${root}/a`, `${root}/b`, operation('x', 1))).rejects.toThrow(/^EPERM: x$/)
  await expect(busy.remove(`${root}/a`, operation('x', 1, 'EBUSY'))).rejects.toThrow(/^EBUSY: x$/)
})

describe.skipIf(IS_POSIX)('the file system of Windows', () => {
  /** libuv's flag for a handle that shares nothing, as some scanners hold. */
  const EXCLUSIVE = 0x10000000

  /** A directory whose file `held` stays open until the adapter has paused for `heldMs`. */
  function hold(flags: string | number, heldMs = 100) {
    const directory = temporaryDirectory('held')
    writeFileSync(`${directory}/held`, 'old')
    let fd: number | null = openSync(`${directory}/held`, flags)
    const release = (): void => {
      if (fd !== null) closeSync(fd)
      fd = null
    }
    const { busy } = setUp({ onPause: (nowMs) => void (nowMs >= heldMs && release()) })
    return { files: new NodeFileSystem(busy), directory, held: `${directory}/held`, release }
  }

  it('replaces a file once its reader has closed it', async () => {
    const { files, held } = hold('r')
    writeFileSync(`${held}.tmp`, 'new')
    await files.rename(`${held}.tmp`, held)
    expect(readFileSync(held, 'utf8')).toBe('new')
  })

  it('names the likely cause if the file stays open, and changes nothing', async () => {
    const { files, held, release } = hold('r', Infinity)
    writeFileSync(`${held}.tmp`, 'new')
    await expect(files.rename(`${held}.tmp`, held)).rejects.toMatchObject({
      code: 'FILE_NO_ACCESS',
      message: expect.stringContaining('virus scanner'),
    })
    release()
    expect(readFileSync(held, 'utf8')).toBe('old')
  })

  it.each([
    ['shared', 'r'],
    ['exclusive', EXCLUSIVE],
  ])('removes a file with a %s handle, and then its directory', async (_, flags) => {
    const { files, directory, held, release } = hold(flags)
    await files.remove(held)
    await files.remove(directory)
    expect(await files.stat(directory)).toBe(null)
    release()
  })

  it('creates a file again whose predecessor is still open', async () => {
    const { files, directory, held, release } = hold('r')
    await files.remove(held)
    await (await files.open(held, 'create')).close()
    release()
    expect([readdirSync(directory), readFileSync(held, 'utf8')]).toEqual([['held'], ''])
  })

  it.each(['read', 'append'] as const)('opens a file to %s after an exclusive handle', async (mode) => {
    const { files, held } = hold(EXCLUSIVE)
    const file = await files.open(held, mode)
    expect(await file.size()).toBe(3)
    await file.close()
  })
})
