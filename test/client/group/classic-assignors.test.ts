/** The classic protocol's assignors and the bytes that its members exchange. */
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  readClassicAssignment,
  readClassicSubscription,
  writeClassicAssignment,
  writeClassicSubscription,
} from '../../../src/client/group/membership/classic-assignment.ts'
import {
  assignPartitions,
  keyOf,
  offeredAssignors,
} from '../../../src/client/group/membership/classic-assignors.ts'
import { seedFromEnv } from '../../support/seed.ts'

const seed = seedFromEnv('classic assignors')
const TOPICS = ['a', 'b', 'c']
const member = (memberId, topics, owned = [], generation = 1) => ({
  memberId,
  instanceId: null,
  topics: new Set(topics),
  owned,
  generation,
})
const groups = fc.record({
  subscriptions: fc.array(fc.subarray(TOPICS), { minLength: 1, maxLength: 6 }),
  counts: fc
    .array(fc.nat(9), { minLength: 3, maxLength: 3 })
    .map((all) => new Map(all.map((count, index) => [TOPICS[index], count]))),
})

function expectComplete(members, counts, assigned) {
  const expected = [...counts]
    .filter(([topic]) => members.some(({ topics }) => topics.has(topic)))
    .flatMap(([topic, count]) => Array.from({ length: count }, (_, partition) => keyOf({ topic, partition })))
  expect([...assigned.values()].flat().map(keyOf).sort()).toEqual(expected.sort())
  for (const { memberId, topics } of members)
    expect(assigned.get(memberId).filter(({ topic }) => !topics.has(topic))).toEqual([])
}

it.each(offeredAssignors(null))('%s gives every partition to one subscriber', async (name) => {
  const property = fc.property(groups, ({ subscriptions, counts }) => {
    const members = subscriptions.map((topics, index) => member(`m${index}`, topics))
    expectComplete(members, counts, assignPartitions(name, members, counts))
  })
  await fc.assert(property, { seed })
})

it('range gives consecutive partitions, and the first members one more', () => {
  const members = ['z', 'x', 'y'].map((id) => member(id, ['a']))
  const assigned = assignPartitions('range', members, new Map([['a', 7]]))
  expect(['x', 'y', 'z'].map((id) => assigned.get(id).map(({ partition }) => partition))).toEqual([
    [0, 1, 2],
    [3, 4],
    [5, 6],
  ])
})

it("cooperative-sticky never assigns another member's partition, and settles after a change of subscriptions", async () => {
  const property = fc.property(groups, groups, (first, { subscriptions }) => {
    const { counts } = first
    let assigned = assignPartitions(
      'cooperative-sticky',
      first.subscriptions.map((topics, index) => member(`m${index}`, topics)),
      counts,
    )
    for (let round = 0; ; round++) {
      const members = subscriptions.map((topics, index) =>
        member(`m${index}`, topics, assigned.get(`m${index}`)),
      )
      assigned = assignPartitions('cooperative-sticky', members, counts)
      const owners = new Map(
        members.flatMap(({ memberId, owned }) => owned.map((one) => [keyOf(one), memberId])),
      )
      for (const [id, partitions] of assigned)
        for (const one of partitions) expect(owners.get(keyOf(one)) ?? id).toBe(id)
      const kept = [...assigned.values()].flat().filter((one) => owners.has(keyOf(one)))
      if (kept.length === owners.size) return expectComplete(members, counts, assigned)
      expect(round).toBeLessThan(4)
    }
  })
  await fc.assert(property, { seed })
})

it('cooperative-sticky ignores the claim of an earlier generation', () => {
  const claim = [{ topic: 'a', partition: 0 }]
  const members = [member('stale', ['a'], claim, 1), member('current', ['a'], claim, 2)]
  expect(Object.fromEntries(assignPartitions('cooperative-sticky', members, new Map([['a', 1]])))).toEqual({
    stale: [],
    current: claim,
  })
})

it('reads what it writes, and any other bytes without throwing', async () => {
  const owned = [{ topic: 'ä', partition: 3 }]
  const subscription = { topics: new Set(['ä', 'b']), owned, generation: 7 }
  const bytes = writeClassicSubscription(subscription, 'rack', true)
  expect(readClassicSubscription(bytes)).toEqual(subscription)
  expect(readClassicAssignment(writeClassicAssignment(owned))).toEqual(owned)
  const property = fc.property(
    fc.nat(bytes.length - 1),
    fc.nat(255),
    fc.nat(bytes.length),
    (index, value, length) => {
      const damaged = bytes.with(index, value).subarray(0, length)
      expect(() => [readClassicSubscription(damaged), readClassicAssignment(damaged)]).not.toThrow()
    },
  )
  await fc.assert(property, { seed, numRuns: 1000 })
})
