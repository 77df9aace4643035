import { expect, it } from 'vitest'
import { Meter } from '../../../bench/core/meter.ts'
import { buildValues } from '../../../bench/core/values.ts'

it('keeps the timeline of a long run bounded, and loses no bytes', () => {
  const meter = new Meter()
  meter.add(1, 10)
  meter.start(meter.elapsedMs - 86_400_000)
  meter.add(3, 5, 0)

  const { records, timeline } = meter.read()

  expect(records).toBe(4)
  expect(meter.latency.count).toBe(3)
  expect(timeline.bytes.length).toBeLessThanOrEqual(240)
  expect(timeline.bytes.filter((bytes) => bytes > 0)).toEqual([10, 5])
})

it.each([1, 2, 70, 1024, 2 ** 20 + 1])('builds valid JSON values of exactly %i bytes', (size) => {
  const values = buildValues('json', size)
  expect(new Set(values.map(({ length }) => length))).toEqual(new Set([size]))
  for (const value of values) JSON.parse(Buffer.from(value).toString())
})
