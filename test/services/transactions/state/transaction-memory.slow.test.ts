/** The memory of a transaction coordinator with many ids. */
import { expect, it } from 'vitest'
import { TRANSACTION_CODEC } from '../../../../src/services/transactions/state/transaction-record.ts'
import { TransactionShard } from '../../../../src/services/transactions/state/transaction-shard.ts'
import { Simulation } from '../../../../src/env/sim/simulation.ts'
import { heldBytes } from '../../../support/held-memory.ts'

const EXPIRATION_MS = 1000

/** A shard whose writes commit at once. With `isDecoded`, it holds records as a load from the log produces them. */
function startShard(isDecoded = false) {
  const simulation = new Simulation({ seed: 1 })
  const decoded = ({ key, value }) => TRANSACTION_CODEC.decode(key, value)
  let producerId = 0
  const shard = new TransactionShard({
    ...simulation.env('broker'),
    config: { transactionalIdExpirationMs: EXPIRATION_MS, transactionalIdExpirationCheckMs: EXPIRATION_MS },
    nextProducerId: async () => producerId++,
    batchBytesMax: () => 1000,
    read: async () => undefined,
    write: async (records) => {
      for (const record of records)
        shard.replay(isDecoded ? decoded(TRANSACTION_CODEC.encode(record)) : record)
    },
  })
  shard.loaded()
  const init = (id) => shard.initProducerId(id, { producerId: -1, producerEpoch: -1 }, 1000)
  return { shard, init, expire: () => simulation.run(simulation.nowMs + 3 * EXPIRATION_MS) }
}

it.each([false, true])(
  'holds 100,000 ids in 40 MB, and frees them on expiry (decoded: %s)',
  async (isDecoded) => {
    const { shard, init, expire } = startShard(isDecoded)
    const before = heldBytes()
    for (let index = 0; index < 100_000; index++) await init(`payments-exactly-once-sink-${index}`)
    expect(heldBytes() - before).toBeLessThan(40e6)
    await expire()
    expect(heldBytes() - before).toBeLessThan(5e6)
    expect(shard.count('Empty')).toBe(0)
  },
)

it('rejects new ids at its limit, and keeps serving the others', async () => {
  const { init, expire } = startShard()
  const longId = (index) => String(index).padEnd(32_640)
  for (let index = 0; index < 1024; index++) await init(longId(index))
  await expect(init('new')).rejects.toMatchObject({ error: 'COORDINATOR_NOT_AVAILABLE' })
  expect(await init(longId(0))).toMatchObject({ producerEpoch: 1 })
  await expire()
  expect(await init('new')).toMatchObject({ producerEpoch: 0 })
})

it('rejects partitions that would not fit into the record of the decision', async () => {
  const { shard, init } = startShard()
  const topics = [{ name: 't', partitions: [...Array(250).keys()] }]
  await expect(shard.addPartitions('id', await init('id'), topics)).rejects.toMatchObject({
    error: 'INVALID_REQUEST',
  })
})
