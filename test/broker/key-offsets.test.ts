import { expect, it } from 'vitest'
import { KeyOffsets } from '../../src/broker/produce/key-offsets.ts'
import { randomFrom } from '../records/support/samples.ts'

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
