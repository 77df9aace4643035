/** What a read of the files costs, and what it knows of the batches that it does not read. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { Segment } from '../../../src/log/segment/segment.ts'
import { append, DIRECTORY, makeBatch, openLog, simulate, whenDurable } from '../support.ts'

const BATCH = { valueBytes: 100_000 }
const BATCH_BYTES = makeBatch(BATCH).length
const BATCHES = 64

async function coldLog() {
  const { simulation, env } = simulate('cold reads')
  const log = await simulation.runUntil(openLog(env, { tailCacheBytes: 0 }))
  for (let count = 0; count < BATCHES; count++) append(log, BATCH)
  await simulation.runUntil(whenDurable(log, BATCHES))
  const read = (offset: number, bytesMax: number, atLeastOneBatch = true) =>
    simulation.runUntil(Promise.resolve(log.read(offset, Infinity, bytesMax, atLeastOneBatch)))
  return { read, log, simulation, disk: simulation.node('a').disk }
}

it.each([BATCH_BYTES, 2 ** 20, 2 ** 21])(
  'reading on by %i bytes is one read of about so many',
  async (bytesMax) => {
    const { read } = await coldLog()
    const { endOffset } = await read(0, bytesMax)
    const reads = vi.spyOn(Segment.prototype, 'read')
    onTestFinished(() => reads.mockRestore())

    const slice = await read(endOffset, bytesMax)

    expect(slice.bytes).toBe(Math.floor(bytesMax / BATCH_BYTES) * BATCH_BYTES)
    expect(reads).toHaveBeenCalledOnce()
    expect(slice.chunks[0]!.buffer.byteLength).toBeLessThan(bytesMax + 100)
  },
)

it('D3: a batch whose base offset has rotted is known by where the read before it ended', async () => {
  const { read, disk } = await coldLog()
  await read(2, BATCH_BYTES)

  disk.flipBit(`${DIRECTORY}/00000000000000000000.log`, 3 * BATCH_BYTES + 7, 0)

  await expect(read(3, BATCH_BYTES)).rejects.toThrow('Base offset is 2: expected 3')
})

it.each([
  ['a read that ended before it', 2, BATCH_BYTES],
  ['a read that it did not fit', 3, 10],
])('does not read a batch again that is too large, after %s', async (_, offset, bytesMax) => {
  const { read } = await coldLog()
  await read(offset, bytesMax, false)
  const reads = vi.spyOn(Segment.prototype, 'read')
  onTestFinished(() => reads.mockRestore())

  expect((await read(3, BATCH_BYTES - 1, false)).bytes).toBe(0)
  expect(reads).not.toHaveBeenCalled()
  expect((await read(3, 10, true)).bytes).toBe(BATCH_BYTES)
  expect((await read(3, BATCH_BYTES, false)).bytes).toBe(BATCH_BYTES)
})

it('RP-20: forgets the size of a batch that a truncation has replaced', async () => {
  const { read, log, simulation } = await coldLog()
  await read(2, BATCH_BYTES)

  await simulation.runUntil(log.truncateTo(3))
  append(log, { valueBytes: 10 }, 1)
  await simulation.runUntil(whenDurable(log, 4))

  expect((await read(3, 1_000, false)).endOffset).toBe(4)
})
