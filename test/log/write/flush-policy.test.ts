/** `flush.messages` and `flush.ms` on a log that otherwise acknowledges from the page cache. */
import { expect, it } from 'vitest'
import { LogFixture } from '../fixture.ts'
import { makeBatch } from '../support.ts'

it.each([
  [{}, 0, 0],
  [{ flushMessages: 1 }, 0, 7],
  [{ flushMessages: 3 }, 0, 6],
  [{ flushMs: 0 }, 0, 7],
  [{ flushMs: 1000 }, 500, 0],
  [{ flushMs: 1000 }, 1100, 7],
])('with %o, a power cut %i ms after 7 acknowledgements leaves %i records', async (config, waitMs, kept) => {
  const f = await new LogFixture({ durability: 'os', ...config }).open()
  for (let count = 0; count < 7; count++) await f.append(makeBatch())
  await f.pass(waitMs)
  await f.restart('power cut')
  expect(f.log.logEndOffset).toBe(kept)
})

it.each([{ flushMs: 10 }, { flushMessages: 1 }])(
  'setting %o covers records already written',
  async (config) => {
    const f = await new LogFixture({ durability: 'os', flushMs: 1e9 }).open()
    await f.append(makeBatch())
    f.log.updateConfig({ ...f.config, ...config })
    await f.pass(100)
    await f.restart('power cut')
    expect(f.log.logEndOffset).toBe(1)
  },
)
