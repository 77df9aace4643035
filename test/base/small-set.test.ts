import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { SmallSet } from '../../src/base/small-set.ts'
import { seedFromEnv } from '../support/seed.ts'

test('SmallSet has the elements and the order of a Set', async () => {
  const values = [{ id: 0 }, { id: 1 }, { id: 2 }]
  const step = fc.tuple(
    fc.constantFrom('add', 'add', 'delete', 'delete', 'clear'),
    fc.constantFrom(...values),
  )
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
      const [small, model] = [new SmallSet<object>(), new Set<object>()]
      for (const [operation, value] of steps) {
        for (const set of [small, model]) set[operation](value)
        expect([small.size, small.toArray()]).toEqual([model.size, [...model]])
      }
    }),
    { seed: seedFromEnv('small-set') },
  )
})
