import { expect, it } from 'vitest'
import { BoundedOutput } from '../../../src/records/compression/bounded-output.ts'
import { xxHash32 } from '../../../src/records/compression/xxhash32.ts'

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, index) => from + index)
/** An unaligned view, as the records of a request are. */
const SOURCE = Uint8Array.from(range(1, 140)).subarray(3, 133)

it.each([0, 1, 7, 8, 9])('copies every length and overlap that ends %i bytes before the limit', (spare) => {
  for (const distance of range(1, 17)) {
    for (const length of range(0, 110)) {
      const expected = [...SOURCE.subarray(0, distance)]
      for (let index = 0; index < length; index++) expected.push(expected[index]!)

      for (const capacity of [0, 200]) {
        const output = new BoundedOutput('lz4', SOURCE, capacity, expected.length + spare)
        output.append(0, distance)
        output.repeat(distance, length)
        expect(output.finish().join()).toBe(expected.join())
      }
    }
  }
})

it.each([0, 1, 7, 8, 9])('copies every literal that ends %i bytes before the end of the input', (spare) => {
  const end = SOURCE.length - spare
  for (const length of range(0, 110)) {
    for (const sizeMax of [length, 200]) {
      const output = new BoundedOutput('lz4', SOURCE, sizeMax, sizeMax)
      output.append(end - length, end)
      expect(output.finish()).toEqual(SOURCE.subarray(end - length, end))
    }
  }
})

it('hashes a range of a view like a copy of that range', () => {
  for (const end of range(5, SOURCE.length))
    expect(xxHash32(SOURCE, 5, end)).toBe(xxHash32(SOURCE.slice(5, end), 0, end - 5))
})
