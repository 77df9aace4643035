/** The memory of records that wait for metadata or buffer space. */
import { expect, it } from 'vitest'
import { json, text } from '../../../src/index.ts'
import { heldBytes } from '../../support/held-memory.ts'
import { range, startScene } from '../group/service-scene.ts'

const COUNT = 300
const html = 'é'.repeat(20_000)
const bytes = { serialize: (value) => Buffer.from(JSON.stringify(value)), deserialize: text.deserialize }

async function sendWaiting(serde, valueOf) {
  await using scene = await startScene({ t: 1 })
  const producer = scene.world.client('app').producer({ value: serde })
  const records = range(COUNT).map((index) => ({ topic: 't', value: valueOf(index) }))
  const expected = records.map(({ value }) => JSON.stringify(value).replace(html, ''))
  const [held, heap] = [heldBytes(), process.memoryUsage().heapUsed]
  const sent = producer.sendAll(records)
  const grown = { held: heldBytes() - held, heap: process.memoryUsage().heapUsed - heap }
  await scene.world.run(sent)
  expect((await scene.read('t')).map(({ value }) => value.replace(html, ''))).toEqual(expected)
  return grown
}

it('lies outside the heap', async () => {
  expect((await sendWaiting(json(), (index) => ({ index, html }))).heap).toBeLessThan(3_000_000)
})

it.each([
  ['text', json()],
  ['bytes', bytes],
])('is shared by equal values in a row, as %s', async (_, serde) => {
  const { held } = await sendWaiting(serde, (index) => ({ edition: Math.floor(index / 120), html }))
  expect(held).toBeLessThan(3_000_000)
})
