import * as fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Fingerprints } from '../../../src/services/deduplication/fingerprints.ts'
import { IdTable, sizeOfId } from '../../../src/services/deduplication/id-table.ts'
import { seedFromEnv } from '../../support/seed.ts'

it('finds what a list would, while it grows and expires', async () => {
  const step = fc.tuple(fc.array(fc.nat(40), { maxLength: 60, size: 'max' }), fc.nat(70))
  const property = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    let [bytes, offset, startOffset, list] = [0, 2 ** 50, 2 ** 50, []]
    const table = new IdTable((change) => (bytes += change))
    for (const [added, expiredCount] of steps) {
      for (const value of added) {
        list.push({ value, offset })
        table.add(value * 2 ** 31, offset++, 5)
      }
      startOffset = Math.min(offset, startOffset + expiredCount)
      const start = { offset: startOffset, timestamp: 4 }
      table.expire(start)
      list = list.filter((each) => each.offset >= startOffset)
      const values = Array.from({ length: 41 }, (_, value) => value)
      expect(
        values.map((value) => table.find(value * 2 ** 31, start)?.map((each) => each.offset) ?? []),
      ).toEqual(
        values.map((value) => list.flatMap((each) => (each.value === value ? each.offset : [])).reverse()),
      )
      expect([bytes, table.first?.offset]).toEqual([list.length * sizeOfId(), list[0]?.offset])
    }
  })
  await fc.assert(property, { seed: seedFromEnv('id table'), numRuns: 50 })
})

it('allocates about what it charges, and gives similar IDs different fingerprints', () => {
  let arrays = []
  for (const Class of [Float64Array, Int32Array])
    vi.stubGlobal(Class.name, function (size) {
      return (arrays = [...arrays.slice(-2), new Class(size)]).at(-1)
    })
  onTestFinished(() => void vi.unstubAllGlobals())
  const allocated = () => arrays.reduce((sum, { byteLength }) => sum + byteLength, 0)
  const [table, fingerprints, seen] = [new IdTable(() => undefined), new Fingerprints(), new Set()]
  for (let offset = 0; offset < 50_000; offset++) {
    const fingerprint = fingerprints.of(`#invoice-${offset}`)
    seen.add(fingerprint)
    table.add(fingerprint, offset, 1)
  }
  expect(seen.size).toBe(50_000)
  expect(allocated() / 50_000 / sizeOfId()).toSatisfy((ratio) => ratio > 0.9 && ratio < 1.02)
  table.expire({ offset: 49_000, timestamp: 0 })
  expect(allocated() / 1000 / sizeOfId()).toBeLessThan(1.02)
})
