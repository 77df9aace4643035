import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { LinkedList, type ListNode } from '../../src/base/linked-list.ts'
import { seedFromEnv } from '../support/seed.ts'

test('LinkedList keeps its order through pushes, removals and moves', async () => {
  const step = fc.tuple(fc.constantFrom('push', 'remove', 'moveToEnd'), fc.nat())
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const list = new LinkedList<number>()
      const model: ListNode<number>[] = []
      for (const [index, [operation, choice]] of steps.entries()) {
        if (operation === 'push' || model.length === 0) model.push(list.push(index))
        else {
          const [node] = model.splice(choice % model.length, 1)
          list[operation](node!)
          if (operation === 'moveToEnd') model.push(node!)
        }
        expect([...list]).toEqual(model.map(({ value }) => value))
      }
    }),
    { seed: seedFromEnv('linked-list') },
  )
})
