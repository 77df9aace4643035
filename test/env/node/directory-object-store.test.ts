/** What the directory adapter adds to test/conformance/object-store.slow.test.ts. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { NodeClock } from '../../../src/env/node/node-clock.ts'
import { StoreCalls } from '../../../src/env/node/object-store/store-calls.ts'
import { Simulation } from '../../../src/env/sim/simulation.ts'
import { listNames, outcome, outcomesOfAll, readText, utf8 } from '../../support/object-stores.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const open = (root: string, timeoutMs?: number) =>
  nodeEnv().openObjectStore({ url: pathToFileURL(root).href, timeoutMs })
const times4 = (pattern: RegExp) => Array.from({ length: 4 }, () => expect.stringMatching(pattern))

test('only a put creates the root, and only if its parent exists', async () => {
  const parent = join(temporaryDirectory('store'), 'mount')
  const store = open(join(parent, 'root'))
  expect(await outcomesOfAll(store)).toEqual(times4(/^STORE_NOT_FOUND: .*mount does not exist. Mount/))
  fs.mkdirSync(parent)
  expect(await listNames(store)).toEqual([])
  expect(fs.readdirSync(parent)).toEqual([])
  await store.put('a', utf8('x'))
  expect(fs.readFileSync(join(parent, 'root/a'), 'utf8')).toBe('x')
  expect(await outcomesOfAll(open(join(parent, 'root/a')))).toEqual(times4(/is not a directory/))
})

test('a root that disappears is neither empty nor created again', async () => {
  const root = join(temporaryDirectory('store'), 'root')
  const store = open(root)
  await store.put('b', utf8('x'))
  fs.renameSync(root, `${root}.away`)
  expect(await outcomesOfAll(store)).toEqual(times4(/^STORE_NOT_FOUND: .*no longer exists/))
  fs.renameSync(`${root}.away`, root)
  expect(await readText(store, 'b')).toBe('x')
})

test('old temporary files are collected, and empty directories are invisible', async () => {
  const root = temporaryDirectory('store')
  for (const directory of ['~tmp', 'empty/too']) fs.mkdirSync(join(root, directory), { recursive: true })
  for (const name of ['~tmp/old', '~tmp/live', 'not a key']) fs.writeFileSync(join(root, name), 'x')
  fs.utimesSync(join(root, '~tmp/old'), 1, 1)
  const store = open(root)
  await store.put('a/b', utf8('x'), { ifAbsent: true })
  await outcome(store.put('a/b', utf8('y'), { ifAbsent: true }))
  expect(fs.readdirSync(join(root, '~tmp'))).toEqual(['live'])
  expect(await listNames(store)).toEqual(['a/'])
  await store.remove(['a/b'])
  expect(fs.existsSync(join(root, 'a'))).toBe(false)
})

// Opening a FIFO without a writer blocks a thread, as a hung mount does.
test.skipIf(process.platform === 'win32')(
  'a hung mount fails calls and leaves threads for others',
  async () => {
    const root = temporaryDirectory('store')
    const fifo = join(root, 'hung')
    execFileSync('mkfifo', [fifo])
    const store = open(root, 100)
    try {
      const reads = await Promise.all(Array.from({ length: 4 }, () => outcome(store.get('hung'))))
      expect(reads).toEqual(times4(/^STORE_UNAVAILABLE: .*no progress for 100 ms .*Check the mount/))
      expect(await outcomesOfAll(store)).toEqual(times4(/no progress/))
      const late = new Promise((resolve) =>
        new NodeClock({ isGuest: true }).after(10_000, () => resolve(null)),
      )
      expect(await Promise.race([stat(root), late])).not.toBeNull()
    } finally {
      fs.closeSync(fs.openSync(fifo, fs.constants.O_RDWR))
    }
    expect(await listNames(open(root))).toEqual([])
  },
)

test('the deadline counts from the last progress', async () => {
  const simulation = new Simulation({ seed: 1 })
  const { clock } = simulation.env('a')
  const call = new StoreCalls(clock, 100).run('read a', ({ progress }) => {
    for (const delayMs of [90, 180, 270]) clock.after(delayMs, progress)
    return new Promise(() => undefined)
  })
  expect(await simulation.runUntil(outcome(call))).toMatch(/no progress for 100 ms/)
  expect(simulation.nowMs).toBeCloseTo(370)
})

test.skipIf(process.platform === 'win32')('only the owner can read what it creates', async () => {
  const root = join(temporaryDirectory('store'), 'root')
  await open(root).put('a/b', utf8('x'), { ifAbsent: true })
  const modes = ['', '~tmp', 'a', 'a/b'].map((path) => fs.statSync(join(root, path)).mode & 0o777)
  expect(modes).toEqual([0o700, 0o700, 0o700, 0o600])
})
