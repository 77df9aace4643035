/** Leader epochs that rot in a running log: no CRC covers them (docs/faults.md D3, ST-2). */
import { expect, it } from 'vitest'
import { append, DIRECTORY, openLog, simulate, whenDurable } from '../support.ts'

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
