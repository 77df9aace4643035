/** Indexes that are made anew while others read by them (docs/faults.md D5). */
import { expect, it, vi } from 'vitest'
import { IndexFile } from '../../../src/log/segment/index-file.ts'
import { append, faultsIn, logConfig, openHome, simulate, TOPIC_ID, whenDurable } from '../support.ts'

const HOME = '/data/log'
/** Ten batches a segment. */
const CONFIG = logConfig({ segmentBytes: 900 })
const DELAYS = 40

async function openDamaged(seed: string) {
  const { simulation, env } = simulate(seed)
  const first = await simulation.runUntil(openHome(env, HOME, CONFIG))
  const made = await simulation.runUntil(first.create('orders', 0, TOPIC_ID, CONFIG))
  for (let index = 0; index < 40; index++) append(made)
  await simulation.runUntil(whenDurable(made, 40))
  await simulation.runUntil(first.close())
  // The place that the entry for offset 13 names.
  simulation.node('a').disk.flipBit(`${HOME}/orders-0/00000000000000000010.index`, 20, 2)
  const manager = await simulation.runUntil(openHome(env, HOME, CONFIG))
  const log = manager.get('orders', 0)!
  return { simulation, env, manager, log, read: async () => log.read(13, 40, 1, true) }
}

it('an index is whole after two reads that find it damaged', async () => {
  for (let delay = 0; delay < DELAYS; delay++) {
    const { simulation, env, manager, log, read } = await openDamaged(`two reads ${delay}`)
    const reads = [read()]
    await simulation.run(simulation.nowMs + delay * 0.2)
    reads.push(read())
    await simulation.runUntil(Promise.all(reads))
    append(log) // so that there is something to write down
    await simulation.runUntil(manager.close())
    expect(await simulation.runUntil(faultsIn(env, HOME)), `the second after ${delay * 0.2} ms`).toEqual([])
  }
})

it('an index that many readers find damaged at the same time is made anew once', async () => {
  const counts: number[] = []
  for (const readerCount of [1, 20]) {
    const { simulation, read } = await openDamaged('many reads')
    const forgets = vi.spyOn(IndexFile.prototype, 'forgetFile')
    await simulation.runUntil(Promise.all(Array.from({ length: readerCount }, read)))
    counts.push(forgets.mock.calls.length)
    forgets.mockRestore()
  }
  expect(counts[0]).toBeGreaterThan(0)
  expect(counts[1]).toBe(counts[0])
})
