import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { constants, PerformanceObserver, type PerformanceEntry } from 'node:perf_hooks'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import {
  BYTES_BETWEEN_COLLECTIONS,
  tuneBrokerHeap,
  readIntoBuffers,
} from '../../../src/env/node/broker-heap.ts'
import { REPOSITORY } from '../../support/repository.ts'

interface Collection {
  readonly kind: number
  readonly flags: number
}

/** The next collection that somebody asked for. */
function nextForced(): Promise<Collection> {
  return new Promise((resolve) => {
    const observer = new PerformanceObserver((list) => {
      const collections = list
        .getEntries()
        .map((entry) => (entry as PerformanceEntry & { readonly detail: Collection }).detail)
      const forced = collections.find(({ flags }) => flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED)
      if (forced === undefined) return
      observer.disconnect()
      resolve(forced)
    })
    observer.observe({ entryTypes: ['gc'] })
  })
}

it('asks for a young collection once enough was read', async () => {
  tuneBrokerHeap()
  const kinds = []

  // On a busy machine, one can be reported as a full collection.
  for (let round = 0; round < 3; round++) {
    const collection = nextForced()
    readIntoBuffers(BYTES_BETWEEN_COLLECTIONS - 1)
    readIntoBuffers(1)
    kinds.push((await collection).kind)
  }

  expect(kinds).toContain(constants.NODE_PERFORMANCE_GC_MINOR)
  expect(globalThis.gc, 'nobody else is given it').toBeUndefined()
})

/**
 * The semi-space, in MiB, of a new process whose objects survive for 40 turns: the 90th percentile of all turns. From Node 24, single
 * readings exceed the size that V8 has set, by several MiB.
 */
async function semiSpaceAfter(bytesPerTurn: number, startsWorker = false, turnCount = 300): Promise<number> {
  const url = pathToFileURL(join(REPOSITORY, 'dist/src/env/node/broker-heap.js')).href
  const program = `
    import { once } from 'node:events'
    import { setImmediate, setTimeout } from 'node:timers/promises'
    import { getHeapSpaceStatistics } from 'node:v8'
    import { Worker } from 'node:worker_threads'
    import { readIntoBuffers, tuneBrokerHeap } from ${JSON.stringify(url)}
    tuneBrokerHeap()
    readIntoBuffers(2 ** 20)
    await setTimeout(200)
    if (${startsWorker}) await once(new Worker('', { eval: true, execArgv: [] }), 'exit')
    const kept = []
    const sizes = []
    for (let turn = 0; turn < ${turnCount}; turn++) {
      readIntoBuffers(${bytesPerTurn})
      kept[turn % 40] = Array.from({ length: 10_000 }, (_, index) => ({ index }))
      const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
      sizes.push(space.space_used_size + space.space_available_size)
      await setImmediate()
    }
    process.stdout.write(String(sizes.sort((a, b) => a - b)[${0.9 * turnCount}] / 2 ** 20))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  return Number(stdout)
}

it('lets the young generation grow to 16 MiB under load, and no further', async () => {
  // V8 usually takes the last step by turn 40, but at times only after hundreds.
  const size = await semiSpaceAfter(2 ** 18, false, 1200)

  expect(size).toBeGreaterThan(15)
  expect(size).toBeLessThan(17)
})

it('keeps the young generation small for work that reads nothing', async () => {
  expect(await semiSpaceAfter(0)).toBeLessThan(7)
})

it('keeps the limit after a worker thread has started', async () => {
  expect(await semiSpaceAfter(0, true)).toBeLessThan(7)
})
