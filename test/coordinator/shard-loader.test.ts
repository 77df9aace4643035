/** A shard either replays every record of its log or does not serve. */
import { describe, expect, it } from 'vitest'
import { GROUP_CODEC } from '../../src/services/groups/state/group-codec.ts'
import { CoordinatorRuntime } from '../../src/coordinator/runtime.ts'
import { silentLogger } from '../../src/env/index.ts'
import { Simulation } from '../../src/env/sim/simulation.ts'
import { BatchBuilder } from '../../src/records/batch-builder.ts'
import { commitOf, FakeLog } from './support/fake-log.ts'

async function load(log, codec) {
  const simulation = new Simulation({ seed: 'loader' })
  const { clock, random } = simulation.env('broker')
  const errors = []
  const logger = { ...silentLogger, error: (_, fields) => errors.push(fields) }
  const createShard = (_, write) => {
    const records = []
    return { records, write, replay: (record) => records.push(record), loaded() {}, close() {} }
  }
  const runtime = new CoordinatorRuntime(
    { clock, random, logger },
    { topic: 'internal', codec, createShard, writeTimeoutMs: 5000 },
  )
  runtime.lead(log)
  await simulation.run(10_000)
  return { shard: runtime.findShard(0), errors, simulation }
}

describe('loading a shard', () => {
  const { key, value } = GROUP_CODEC.encode(commitOf('a', 2))
  const unknownKey = Uint8Array.of(0, 99)
  const transaction = { isTransactional: true, producerId: 1, producerEpoch: 0, baseSequence: 0 }

  it.each([
    ['an unknown record type', { key: unknownKey, value }, {}, 'record type 99 (version 4) is not supported'],
    ['a tombstone of an unknown type', { key: unknownKey, value: null }, {}, 'record type 99 (tombstone)'],
    ['an unknown version', { key, value: Uint8Array.of(0, 9) }, {}, 'record type 1 (version 9)'],
    ['a transactional batch', { key, value }, transaction, 'transactional and control batches'],
    ['a record without a key', { key: null, value }, {}, 'it has no key'],
    ['a truncated value', { key, value: value.subarray(0, 5) }, {}, 'OffsetCommitValue'],
  ])('G6: fails at %s instead of serving an older offset', async (_, record, options, reason) => {
    const log = new FakeLog().put([commitOf('a', 1)])
    const builder = new BatchBuilder()
    builder.append({ ...record, timestamp: 1 })
    log.append(builder.seal(options))

    const { shard, errors } = await load(log, GROUP_CODEC)

    expect(shard).toBe('COORDINATOR_LOAD_IN_PROGRESS')
    expect(errors[0]).toMatchObject({ event: 'coordinator.load_failed', topic: 'internal', partition: 0 })
    expect(errors[0].error.message).toContain('at offset 1: ')
    expect(errors[0].error.message).toContain(reason)
  })

  it('writes and reloads the records of a coordinator that has nothing to do with groups', async () => {
    const codec = {
      encode: (text) => ({ key: Buffer.from(text), value: null }),
      decode: (bytes) => Buffer.from(bytes).toString(),
      tooLargeError: () => 'RECORD_LIST_TOO_LARGE',
    }
    const log = new FakeLog()
    log.batchBytesMax = 200
    const { shard, simulation } = await load(log, codec)

    await simulation.runUntil(shard.write(['begin', 'commit']), 1000)
    await expect(shard.write(['x'.repeat(200)])).rejects.toMatchObject({ error: 'RECORD_LIST_TOO_LARGE' })

    expect((await load(log.inEpoch(2), codec)).shard.records).toEqual(['begin', 'commit'])
  })
})
