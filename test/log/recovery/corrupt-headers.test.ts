/** Corruption of header fields that the CRC does not cover. */
import { describe, expect, it } from 'vitest'
import { batchSizeAt } from '../../../src/records/batch-header.ts'
import { DIRECTORY, append, makeBatch, openLog, simulate, whenDurable } from '../support.ts'
import { COMPACTED } from '../fixture.ts'
import { TransactionFixture } from '../transactions/fixture.ts'

/** The base offset lies outside the CRC: a read finds by its neighbours that it has rotted (docs/development/faults.md D3, ST-3). */
describe('Base offsets', () => {
  const ROTTEN = 300

  it.each([
    { what: 'in the middle', records: 600 },
    { what: 'at the end', records: ROTTEN + 1 },
  ])(
    'D3: a batch $what whose base offset has a flipped bit is never served, nor passed over',
    async ({ records }) => {
      // Of offset 300 = 0b1_0010_1100 the byte at 6 holds 256, the one at 7 the rest.
      const flips = [6, 7].flatMap((byte) => [0, 1, 2, 3, 4, 5, 6, 7].map((bit) => ({ byte, bit })))
      for (const { byte, bit } of flips) {
        const { simulation, env } = simulate(`byte ${byte} bit ${bit}`)
        const log = await simulation.runUntil(openLog(env, { tailCacheBytes: 0, indexIntervalBytes: 4096 }))
        for (let count = 0; count < records; count++) append(log)
        await simulation.runUntil(whenDurable(log, records))
        const size = batchSizeAt(makeBatch(), 0)
        simulation.node('a').disk.flipBit(`${DIRECTORY}/00000000000000000000.log`, ROTTEN * size + byte, bit)
        for (const startOffset of [ROTTEN - 2, ROTTEN - 1, ROTTEN]) {
          let offset = startOffset
          const reading = (async () => {
            while (offset <= ROTTEN) {
              const slice = await log.read(offset, Infinity, 1e6, true)
              expect(slice.bytes, 'something is there').toBeGreaterThan(0)
              offset = slice.endOffset
            }
          })()
          const failure = await simulation.runUntil(
            reading.then(
              () => null,
              (error: unknown) => String(error),
            ),
          )
          expect(failure, `byte ${byte} bit ${bit} from ${startOffset}`).toMatch(/position/)
          expect(offset).toBeLessThanOrEqual(ROTTEN)
        }
      }
    },
  )

  it('D3 P2: a start that folds producers and epochs from the batches passes over none of them', async () => {
    const { simulation, env } = simulate('folded over rot')
    const open = () => openLog(env, {}, { recoveryPoint: 20, wasClosedCleanly: true })
    const log = await simulation.runUntil(openLog(env))
    for (let sequence = 0; sequence < 20; sequence++) append(log, { producerId: 7, baseSequence: sequence })
    await simulation.runUntil(log.close())
    await simulation.runUntil(env.files.remove(`${DIRECTORY}/00000000000000000020.snapshot`))
    const again = await simulation.runUntil(open())
    expect(again.producers().find(7)?.lastSequence).toBe(19)
    await simulation.runUntil(again.close())
    await simulation.runUntil(env.files.remove(`${DIRECTORY}/00000000000000000020.snapshot`))
    const size = batchSizeAt(makeBatch(), 0)
    simulation.node('a').disk.flipBit(`${DIRECTORY}/00000000000000000000.log`, 10 * size + 6, 0)
    await expect(simulation.runUntil(open())).rejects.toMatchObject({ code: 'LOG_CORRUPT' })
  })
})

/** Leader epochs that rot in a running log: no CRC covers them (docs/development/faults.md D3, ST-2). */
describe('Leader epochs', () => {
  /** Of the lowest byte of the leader epoch in a batch. */
  const EPOCH_POSITION = 15

  it.each([
    { what: 'raised', bit: 3 },
    { what: 'lowered', bit: 2 },
  ])(
    'ST-2 D3: a leader epoch that a flipped bit has $what is not served beside its neighbours',
    async ({ bit }) => {
      const { simulation, env } = simulate(`epoch with bit ${bit} flipped`)
      const log = await simulation.runUntil(openLog(env, { tailCacheBytes: 0 }))
      for (let index = 0; index < 5; index++) append(log, {}, 4)
      await simulation.runUntil(whenDurable(log, 5))
      const batchBytes = log.sizeBytes / 5
      const path = `${DIRECTORY}/00000000000000000000.log`
      simulation.node('a').disk.flipBit(path, batchBytes * 2 + EPOCH_POSITION, bit)

      const reading = simulation.runUntil(Promise.resolve(log.read(0, 5, 1e6, true)))

      await expect(reading).rejects.toMatchObject({ code: 'LOG_CORRUPT' })
      expect(log.damage).toMatchObject({ code: 'LOG_CORRUPT' })
    },
  )
})

it.each([
  ['base offset', 7],
  ['leader epoch', 15],
])('D3 ST-3: compaction reports a corrupt %s and removes nothing', async (_, byte) => {
  const fixture = await new TransactionFixture(COMPACTED).open()
  await fixture.write('a=old a=new z=1')
  const { log } = fixture
  const { sizeBytes } = log
  fixture.node.disk.flipBit(`${log.directory}/00000000000000000000.log`, byte, 6)
  await fixture.compact()
  expect(log.damage?.code).toBe('LOG_CORRUPT')
  expect(log.sizeBytes).toBe(sizeBytes)
  expect(await fixture.read(1)).toBe('a=new z=1')
})
