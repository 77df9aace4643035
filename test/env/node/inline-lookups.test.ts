/** File lookups run on the main thread while a broker starts or stops. At other times, only cached ones do. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { afterEach, expect, it, vi } from 'vitest'
import { InlineLookups } from '../../../src/env/node/inline-lookups.ts'
import { NodeFileSystem } from '../../../src/env/node/node-file-system.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

afterEach(() => void vi.restoreAllMocks())

/** Runs lookups that take `ms` each on the main thread. @returns Where each ran. */
async function run(lookups: InlineLookups, count: number, ms: number): Promise<string[]> {
  let nowMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  const places = []
  for (let index = 0; index < count; index++) {
    const pooled = () => new Promise<string>((resolve) => setImmediate(resolve, 'pool'))
    places.push(await lookups.run(() => ((nowMs += ms), 'inline'), pooled))
  }
  return places
}

it('overlaps the first reads of a startup only if they miss the page cache', async () => {
  let nowMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  const lookups = new InlineLookups()
  const countPooled = async (ms: number) => {
    let count = 0
    for (let index = 0; index < 100; index++)
      count += await lookups.firstRead(
        50,
        () => ((nowMs += ms), 0),
        () => Promise.resolve(1),
      )
    return count
  }
  expect(await lookups.during(() => countPooled(0.01))).toBe(0)
  expect(await lookups.during(() => countPooled(0.2))).toBeGreaterThan(90)
  expect(await countPooled(0.2)).toBe(0)
})

it('uses the pool outside a task, also after one has failed', async () => {
  const lookups = new InlineLookups()
  expect(await lookups.during(() => run(lookups, 1, 0))).toEqual(['inline'])
  await expect(lookups.during(() => Promise.reject(new Error('failed')))).rejects.toThrow('failed')
  expect(await run(lookups, 1, 0)).toEqual(['pool'])
})

it('lets the event loop turn every 25 ms', async () => {
  const lookups = new InlineLookups()
  const places = await lookups.during(() => run(lookups, 300, 1 / 8))
  expect(places.flatMap((place, index) => (place === 'pool' ? [index] : []))).toEqual([201])
})

it('moves to the pool while the disk is slow', async () => {
  const lookups = new InlineLookups()
  const places = await lookups.during(() => run(lookups, 200, 2))
  expect(places.filter((place) => place === 'inline').length).toBeLessThan(10)
})

it('gives the same results and errors as the pool', async () => {
  const root = temporaryDirectory('inline-lookups')
  mkdirSync(`${root}/directory`)
  writeFileSync(`${root}/file`, 'abc')
  const files = new NodeFileSystem()
  const size = async (path: string) => {
    const file = await files.open(path, 'read')
    return file.size().finally(() => file.close())
  }
  const probe = async () => {
    const results = []
    for (const path of ['directory', 'file', 'missing', 'file/below'].map((name) => `${root}/${name}`))
      for (const lookup of [
        () => files.stat(path),
        () => files.list(path),
        () => size(path),
        () => files.syncDirectory(path),
      ])
        results.push(await lookup().catch(({ code }: { code: string }) => code))
    return results
  }
  const pooled = await probe()
  expect(pooled).toEqual(expect.arrayContaining([3, null, 'FILE_NOT_FOUND', 'FILE_IO']))
  expect(await files.whileNotServing(probe)).toEqual(pooled)
})
