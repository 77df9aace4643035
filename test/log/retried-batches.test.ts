/** Set-aside batches count as restored when their producers have retried them under a later leader, and only then. */
import { expect, it } from 'vitest'
import { JournalFixture, LOSE_ALL } from './journal/fixture.ts'
import { append } from './support.ts'

const A = { producerId: 7, tag: 1 }
const B = { producerId: 8, tag: 2, records: 2 }
const OTHER = { producerId: 9, tag: 3 }
const PLAIN = { tag: 4 }

/** The log has set `lost` aside in epoch 0. */
async function setAside(lost) {
  const fixture = new JournalFixture('retried batches', { segmentBytes: 200 })
  await fixture.run(fixture.open())
  await fixture.run(fixture.create(0))
  const log = () => fixture.manager.get('orders', 0)
  const write = async (batches, epoch) => {
    for (const batch of batches) expect(append(log(), batch, epoch).kind).toBe('appended')
    await fixture.run(fixture.sleep(100))
  }
  await write([{}, ...lost], 0)
  await fixture.run(log().truncateTo(1, { preserve: true }))
  const areRestored = async () =>
    (await fixture.run(fixture.manager.listSetAside())).map(({ isRestored }) => isRestored)
  const restart = async () => {
    fixture.node.powerCut(LOSE_ALL)
    fixture.node.restart()
    await fixture.run(fixture.open())
  }
  return { fixture, log, write, areRestored, restart }
}

it.each([
  ['at the same offsets', [A, B], [A, B], true],
  ['later and in another order', [A, B], [OTHER, B, PLAIN, A], true],
  ['without idempotence', [PLAIN], [OTHER, PLAIN], true],
  ['in part', [A, B], [A, OTHER, PLAIN], false],
  ['with other content', [A], [{ ...A, tag: 5 }], false],
  ['by another producer', [A], [{ ...A, producerId: 9 }], false],
  ['once of twice', [PLAIN, PLAIN], [PLAIN, OTHER], false],
])('ST-5: batches that are written again %s', async (_, lost, written, isRestored) => {
  const { write, areRestored } = await setAside(lost)
  for (const batch of written) {
    expect(await areRestored()).toEqual([false])
    await write([batch], 1)
  }
  expect(await areRestored()).toEqual([isRestored])
})

it('ST-5: retried batches are missing again after the next truncation', async () => {
  const { fixture, log, write, areRestored, restart } = await setAside([A])
  await write([A], 1)
  expect(await areRestored()).toEqual([true])
  await fixture.run(log().truncateTo(1))
  await write([OTHER], 2)
  expect(await areRestored()).toEqual([false])
  await restart()
  expect(await areRestored()).toEqual([false])
})

it('ST-5: a damaged file is not restored, although its valid batches are', async () => {
  const { fixture, write, areRestored } = await setAside([A, B])
  const [{ path, bytes }] = await fixture.run(fixture.manager.listSetAside())
  fixture.node.disk.flipBit(path, bytes - 1, 0)
  await write([A, B], 1)
  expect(await areRestored()).toEqual([false])
})
