import { expect, it } from 'vitest'
import { KeyOffsets } from '../../../src/broker/produce/key-offsets.ts'
import { randomFrom } from '../../records/support/samples.ts'

it.each([1, 2, 3])(
  'K8: never reports a bound below the last offset of a key, nor lowers one (seed %i)',
  (seed) => {
    const random = { below: randomFrom(seed) }
    const hashes = Array.from({ length: 600 }, () => random.below(2 ** 21) * 2 ** 32 + random.below(2 ** 31))
    const table = new KeyOffsets(100)
    const floors = hashes.map(() => 99)
    for (let step = 0, offset = 100; step < 3000; step++) {
      const index = random.below(hashes.length)
      table.add(hashes[index], offset)
      floors[index] = Math.max(floors[index], offset)
      offset += random.below(50) === 0 ? -random.below(5) : 1
      if (step % 700 === 699) table.grow()
      if (step % 10 !== 9) continue
      const bounds = hashes.map((hash) => table.boundOf(hash))
      expect(bounds.findIndex((bound, each) => bound < floors[each])).toBe(-1)
      floors.splice(0, Infinity, ...bounds)
    }
  },
)

it.each([1, 2, 3])(
  'K8: an extended table covers the older records too, and is exact where it says so (seed %i)',
  (seed) => {
    const below = randomFrom(seed)
    const hashes = Array.from({ length: 300 }, () => below(2 ** 21) * 2 ** 32 + below(2 ** 31))
    const log = Array.from({ length: 400 }, () => hashes[below(hashes.length)])
    const table = new KeyOffsets(log.length)
    for (let step = 0; table.startOffset > 0; step++) {
      for (let left = below(8); left > 0; left--) {
        const hash = hashes[below(hashes.length)]
        table.add(hash, log.push(hash) - 1)
      }
      if (step % 12 === 11) table.grow()
      const endOffset = table.startOffset
      table.extendTo(Math.max(0, endOffset - 1 - below(16)))
      for (let offset = table.startOffset; offset < endOffset; offset++) table.add(log[offset], offset)
      const isWrong = (hash) =>
        table.has(hash)
          ? table.boundOf(hash) !== log.lastIndexOf(hash)
          : table.boundOf(hash) < log.lastIndexOf(hash)
      expect(hashes.filter(isWrong)).toEqual([])
    }
  },
)
