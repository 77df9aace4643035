/** The planner's goals, for random clusters. */
import { expect, it } from 'vitest'
import { Prng } from '../../src/env/sim/prng.ts'
import { planReplicas } from '../../src/placement/plan-replicas.ts'
import { seedFromEnv } from '../support/seed.ts'

const MIB = 2 ** 20
const brokersOf = (count: number, rackCount = 0) =>
  Array.from({ length: count }, (_, id) => ({
    id,
    rack: rackCount === 0 ? null : `r${id % rackCount}`,
    host: `h${id}`,
  }))
const spreadOf = (values: number[]) => Math.max(...values) - Math.min(...values)

it('uses every rack, evens out counts and leaders, and then proposes nothing', () => {
  const random = new Prng(String(seedFromEnv('planner')), 'planner')
  for (let round = 0; round < 300; round++) {
    const rackCount = random.below(4)
    const brokers = brokersOf(Math.max(rackCount, 1) + random.below(8), rackCount)
    const replicationFactor = 1 + random.below(Math.min(3, brokers.length))
    const partitions = Array.from({ length: 1 + random.below(40) }, (_, index) => ({
      topic: `t${index % 3}`,
      replicas: [...new Set(Array.from({ length: 1 + random.below(3) }, () => random.below(6)))],
      replicationFactor,
      sizeBytes: random.below(4) ** 3 * random.below(20 * MIB),
    }))
    const plan = planReplicas(brokers, partitions, 'disks')
    for (const replicas of plan) {
      expect(new Set(replicas).size).toBe(replicationFactor)
      expect(new Set(replicas.map((id) => brokers[id]!.rack ?? id)).size).toBe(
        Math.min(replicationFactor, rackCount || 3),
      )
    }
    if (rackCount === 0) {
      expect(
        spreadOf(brokers.map(({ id }) => plan.filter((replicas) => replicas.includes(id)).length)),
      ).toBeLessThanOrEqual(1)
      expect(
        spreadOf(brokers.map(({ id }) => plan.filter(([leader]) => leader === id).length)),
      ).toBeLessThanOrEqual(1)
    }
    const planned = partitions.map((partition, index) => ({ ...partition, replicas: plan[index]! }))
    expect(planReplicas(brokers, planned, 'disks')).toEqual(plan)
  }
})

it('swaps large replicas for small ones where only the disks are uneven', () => {
  const partitions = Array.from({ length: 8 }, (_, index) => ({
    topic: 't',
    replicas: [index % 2],
    replicationFactor: 1,
    sizeBytes: index % 2 === 0 ? 100 * MIB : 0,
  }))
  const plan = planReplicas(brokersOf(2), partitions, 'disks')
  expect(plan.filter(([id], index) => index % 2 === 0 && id === 1)).toHaveLength(2)
  expect(plan.filter(([id]) => id === 1)).toHaveLength(4)
})

it('gives a new broker its share of each topic', () => {
  const partitions = Array.from({ length: 48 }, (_, index) => ({
    topic: `t${index >> 4}`,
    replicas: [index % 2],
    replicationFactor: 1,
    sizeBytes: 0,
  }))
  const plan = planReplicas(brokersOf(4), partitions, 'disks')
  for (const first of [0, 16, 32])
    expect(plan.slice(first, first + 16).filter(([id]) => id === 3).length).toBeGreaterThanOrEqual(3)
})
