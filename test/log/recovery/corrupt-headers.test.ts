/** Corruption of header fields that the CRC does not cover, or that are used before it is checked. */
import { describe, expect, it } from 'vitest'
import { writeAtomically } from '../../../src/log/fs/atomic-file.ts'
import { formatEpochCheckpoint } from '../../../src/log/fs/checkpoint-file.ts'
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

describe('A stopped log with three batches in a segment', () => {
  const SIZE = makeBatch().length
  const CONFIG = { tailCacheBytes: 0, segmentBytes: 3 * SIZE, indexIntervalBytes: 4096 }

  async function stoppedLog(epochs = [2, 2, 2, 2, 2, 2, 2]) {
    const { simulation, env } = simulate('three segments')
    const run = (work) => simulation.runUntil(Promise.resolve(work))
    const log = await run(openLog(env, CONFIG))
    for (const epoch of epochs) append(log, {}, epoch)
    await run(log.close())
    const flip = (offset, byte, bit) => {
      const path = `${DIRECTORY}/${String(offset - (offset % 3)).padStart(20, '0')}.log`
      simulation.node('a').disk.flipBit(path, (offset % 3) * SIZE + byte, bit)
    }
    const open = (options = { recoveryPoint: 7, wasClosedCleanly: true }) =>
      run(openLog(env, CONFIG, options))
    return { env, run, flip, open }
  }

  it.each([
    // An invalid last batch counts as a torn write.
    { offset: 6, bit: 2, recoveryPoint: 3, isIncomplete: false },
    { offset: 5, bit: 0, recoveryPoint: 5, isIncomplete: true },
  ])(
    'D2: ends before batch $offset, whose base offset fell below the recovery point',
    async ({ offset, bit, recoveryPoint, isIncomplete }) => {
      const { flip, open } = await stoppedLog()
      flip(offset, 7, bit)
      const log = await open({ recoveryPoint, wasClosedCleanly: false })
      expect([log.logEndOffset, log.isIncomplete]).toEqual([offset, isIncomplete])
    },
  )

  it('D3: truncates no flushed batch after one whose base offset rose to the recovery point', async () => {
    const { flip, open } = await stoppedLog()
    flip(0, 7, 1)
    await expect(open({ recoveryPoint: 2, wasClosedCleanly: false })).rejects.toThrow(
      'Base offset is 2: expected 0',
    )
  })

  it.each([
    { what: 'a last offset beyond the log end', offset: 1, byte: 25, fault: /CRC/ },
    { what: 'a base offset below its segment', offset: 3, byte: 7, fault: /Base offset is 2/ },
  ])('D3: reports $what to a reader', async ({ offset, byte, fault }) => {
    const { run, flip, open } = await stoppedLog()
    flip(offset, byte, 0)
    const log = await open()
    await expect(run(log.read(offset, Infinity, 1e6, true))).rejects.toThrow(fault)
    expect(log.damage?.code).toBe('LOG_CORRUPT')
  })

  it('D3: opens after a crash with a corrupt base offset among its flushed batches', async () => {
    const { flip, open } = await stoppedLog([2, 2, 2])
    flip(1, 7, 0)
    expect((await open({ recoveryPoint: 3, wasClosedCleanly: false })).logEndOffset).toBe(3)
  })

  it('ST-3: still suspects a raised epoch after a restart', async () => {
    const { run, flip, open } = await stoppedLog()
    flip(6, 15, 2)
    await run((await open()).close())
    expect((await open()).suspectEpoch).toEqual({ offset: 6, batchEpoch: 6, checkpointEpoch: 2 })
  })

  it('ST-3: opens again after an append that follows a raised epoch', async () => {
    const { run, flip, open } = await stoppedLog()
    flip(6, 15, 2)
    const log = await open()
    expect(log.suspectEpoch).not.toBeNull()
    append(log, {}, log.leaderEpochMin)
    expect(log.suspectEpoch).toBeNull()
    await run(log.close())
    expect((await open({ recoveryPoint: 8, wasClosedCleanly: true })).logEndOffset).toBe(8)
  })

  it.each([
    { epochs: [2, 2, 2, 4], isLastEpochSuspect: true },
    { epochs: [2, 2, 4, 4], isLastEpochSuspect: false },
    { epochs: [2, 2, 2, 4, 4], isLastEpochSuspect: false },
  ])('ST-3: rebuilds an old checkpoint from the epochs $epochs', async ({ epochs, isLastEpochSuspect }) => {
    const { env, run, open } = await stoppedLog(epochs)
    const old = formatEpochCheckpoint([{ epoch: 2, startOffset: 0 }])
    await run(writeAtomically(env.files, DIRECTORY, 'leader-epoch-checkpoint', old))
    const log = await open({ recoveryPoint: epochs.length, wasClosedCleanly: true })
    expect([log.latestEpoch, log.suspectEpoch !== null]).toEqual([4, isLastEpochSuspect])
  })
})
