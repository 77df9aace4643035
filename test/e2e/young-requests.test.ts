// A buffer that only a full garbage collection can free costs a busy broker more CPU time than the request that it held.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'
import { run } from '../support/child-process.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const urlOf = (path) => JSON.stringify(pathToFileURL(join(REPOSITORY, path)).href)

/**
 * The share of 24 MiB that young collections leave behind. `program` defines `step`, which handles one MiB. A full collection that V8
 * starts meanwhile can only lower a sample, so the highest counts.
 */
async function retainedShare(program) {
  const measure = `
    const settled = () => (gc({ type: 'minor' }), process.memoryUsage().arrayBuffers)
    await step()
    gc()
    const before = settled()
    let highest = before
    for (let count = 1; count <= 24; count++) {
      await step()
      await new Promise(setImmediate)
      if (count % 4 === 0) highest = Math.max(highest, settled())
    }
    process.stdout.write(String((highest - before) / (24 * 2 ** 20)), () => process.exit())`
  const flags = ['--expose-gc', '--no-concurrent-array-buffer-sweeping', '--min-semi-space-size=16']
  const { out, err } = await run(process.execPath, [
    ...flags,
    '--input-type=module',
    '--eval',
    program + measure,
  ])
  expect(err).toBe('')
  return Number.parseFloat(out.toString())
}

it('frees produce requests without a full collection', async () => {
  const share = await retainedShare(`
    import { Client, silentLogger } from ${urlOf('dist/lib/index.js')}
    import { startBroker } from ${urlOf('dist/lib/testing.js')}
    const broker = await startBroker({
      directory: ${JSON.stringify(temporaryDirectory('young'))},
      settings: { 'log.tail.cache.bytes': 0 },
    })
    const client = new Client({ bootstrap: broker.bootstrap, logger: silentLogger })
    await client.admin().createTopics([{ name: 'events', partitions: 1 }])
    const producer = client.producer()
    const value = new Uint8Array(1_000_000)
    const step = () => producer.send({ topic: 'events', value })`)

  expect(share).toBeLessThan(0.25)
})

it('validates gzip and zstd without a buffer for each batch', async () => {
  const share = await retainedShare(`
    import { loadNativeZstd, nativeGzip } from ${urlOf('dist/src/env/node/native.js')}
    import { codecFromNative } from ${urlOf('dist/src/records/compression/from-native.js')}
    const zstd = loadNativeZstd()
    const codec = zstd === null ? codecFromNative('gzip', 1, nativeGzip) : codecFromNative('zstd', 4, zstd)
    const block = codec.compress(new Uint8Array(2 ** 14))
    const step = () => { for (let count = 0; count < 64; count++) codec.decompressBorrowed(block, 2 ** 20) }`)

  expect(share).toBeLessThan(0.1)
})

it('frees what a busy SmallSet has held', async () => {
  const share = await retainedShare(`
    import { SmallSet } from ${urlOf('dist/src/base/small-set.js')}
    const set = new SmallSet()
    for (const value of [{}, {}]) set.add(value)
    function step() {
      const values = Array.from({ length: 16 }, () => new Uint8Array(2 ** 16))
      for (const value of values) set.add(value)
      for (const value of values) set.delete(value)
    }`)

  expect(share).toBeLessThan(0.2)
})
