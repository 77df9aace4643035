/** Lookups by time inside a batch: its producer chose how many records, and how many minutes, are in it. */
import { expect, it } from 'vitest'
import type { PartitionLog } from '../../../src/log/partition-log.ts'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { CODEC_NAMES } from '../../../src/records/compression/codec.ts'
import { loadCodec } from '../../../src/records/compression/codec-set.ts'
import { append, DIRECTORY, openLog, simulate, whenDurable } from '../support.ts'

/** Offsets 0 to 3 in one batch, at these times, and offset 4 in another one at 85. */
const TIMES = [90, 10, 20, 80]

async function openWith(codecName: (typeof CODEC_NAMES)[number], seed: string) {
  const { simulation, env } = simulate(seed)
  const log: PartitionLog = await simulation.runUntil(openLog(env, { tailCacheBytes: 0 }))
  const codec = codecName === 'none' ? null : await loadCodec(codecName)
  const builder = new BatchBuilder(256)
  for (const timestamp of TIMES) builder.append({ key: null, value: new Uint8Array(100), timestamp })
  const batch = builder.seal({ codec }).slice()
  log.appendAsLeader(batch, readBatchHeader(batch), 0)
  append(log, { timestampMs: 85 })
  const find = async (timestampMs: number): Promise<unknown> => {
    const found = await simulation.runUntil(log.offsetForTimestamp(timestampMs, 5))
    return found === null ? null : [found.offset, found.timestamp]
  }
  return { simulation, log, find }
}

it.each(CODEC_NAMES)(
  'KIP-79 KIP-734: a lookup finds the record itself, also with codec %s',
  async (codec) => {
    const { simulation, log, find } = await openWith(codec, `inside ${codec}`)
    for (const isDurable of [false, true]) {
      if (isDurable) await simulation.runUntil(whenDurable(log, 5))
      expect(await find(0)).toEqual([0, 90])
      expect(await simulation.runUntil(log.offsetOfMaxTimestamp(5))).toMatchObject({
        offset: 0,
        timestamp: 90,
      })
    }
    await simulation.runUntil(log.deleteRecordsBefore(1))
    expect(await find(0)).toEqual([1, 10])
    expect(await find(15)).toEqual([2, 20])
    expect(await find(81)).toEqual([4, 85])
    expect(await find(86)).toBeNull()
    const newestOf = (endOffset: number) => simulation.runUntil(log.offsetOfMaxTimestamp(endOffset))
    expect(await newestOf(5)).toMatchObject({ offset: 4, timestamp: 85 })
    expect(await newestOf(4)).toMatchObject({ offset: 3, timestamp: 80 })
  },
)

it('a lookup that meets a rotten batch reports the damage', async () => {
  const { simulation, log, find } = await openWith('gzip', 'rot')
  await simulation.runUntil(whenDurable(log, 5))
  simulation.node('a').disk.flipBit(`${DIRECTORY}/${'0'.repeat(20)}.log`, 70, 0)
  await expect(find(0)).rejects.toMatchObject({ code: 'LOG_CORRUPT' })
  expect(log.damage).toMatchObject({ code: 'LOG_CORRUPT' })
})

it('X3: a lookup inflates no more than 16 MiB: of a batch that grows beyond, the answer is where it begins', async () => {
  const { simulation, env } = simulate('bomb')
  const log = await simulation.runUntil(openLog(env))
  const builder = new BatchBuilder(256)
  builder.append({ key: null, value: new Uint8Array(16 * 2 ** 20), timestamp: 10 })
  builder.append({ key: null, value: null, timestamp: 20 })
  const batch = builder.seal({ codec: await loadCodec('gzip') }).slice()
  expect(batch.length).toBeLessThan(2 ** 20)
  log.appendAsLeader(batch, readBatchHeader(batch), 0)
  expect(await simulation.runUntil(log.offsetForTimestamp(15, 2))).toMatchObject({ offset: 0, timestamp: 20 })
})
