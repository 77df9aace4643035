/** Where new partitions go, for random clusters with racks, shared machines and outages. */
import { expect, it } from 'vitest'
import { LoadTally, placeReplicas } from '../../src/controller/placement.ts'
import { Prng } from '../../src/env/sim/prng.ts'
import { seedFromEnv } from '../support/seed.ts'
import { create, heartbeat, joinBroker, partitionsOf, startController, topicRequest } from './support.ts'

async function startCluster(places, downIds = []) {
  const { controller } = await startController({ brokerCount: 0 })
  for (const [index, place] of places.entries()) await joinBroker(controller, index + 1, 'I', place)
  for (const id of downIds)
    await heartbeat(controller, id, controller.image.brokers.get(id).epoch, { wantsFence: true })
  return controller
}

const inRacks = (racks) => [...racks].map((rack, index) => ({ rack, host: `h${index}` }))
const allPartitions = ({ image }) => [...image.topicsById.values()].flatMap(({ partitions }) => partitions)
const countsOf = (controller, ids) =>
  ids.map((id) => allPartitions(controller).filter(({ replicas }) => replicas.includes(id)).length)
const spreadOf = (values) => Math.max(...values) - Math.min(...values)
const grow = (controller, name, count) =>
  controller.createPartitions({
    topics: [{ name, count, assignments: null }],
    timeoutMs: 1000,
    validateOnly: false,
  })

it.each([
  [2, 3, 2],
  [3, 2, 3],
])(
  'with a rack down and min.insync.replicas=%i, uses %i racks and %i live brokers',
  async (minIsr, rackCount, liveCount) => {
    const controller = await startCluster(inRacks('abcabc'), [3, 6])

    const configs = { 'min.insync.replicas': String(minIsr) }
    await create(controller, [topicRequest('t', { numPartitions: 12, replicationFactor: 3, configs })])
    await grow(controller, 't', 20)

    expect(partitionsOf(controller.image, 't')).toHaveLength(20)
    for (const { replicas, isr } of partitionsOf(controller.image, 't')) {
      expect(new Set(replicas.map((id) => id % 3)).size).toBe(rackCount)
      expect(isr).toHaveLength(liveCount)
    }
  },
)

it('spreads topics of one partition evenly over the brokers of each rack', async () => {
  const controller = await startCluster(inRacks('aabbcc'))

  for (let index = 0; index < 60; index++)
    await create(controller, [topicRequest(`t${index}`, { numPartitions: 1, replicationFactor: 3 })])

  expect(spreadOf(countsOf(controller, [1, 2, 3, 4, 5, 6]))).toBeLessThanOrEqual(2)
})

it('gives each of two racks two of four replicas', async () => {
  const controller = await startCluster(inRacks('aaaabb'))

  await create(controller, [topicRequest('t', { numPartitions: 12, replicationFactor: 4 })])

  for (const { replicas } of partitionsOf(controller.image, 't'))
    expect(replicas.filter((id) => id > 4)).toHaveLength(2)
})

it('spans the most racks that still take writes, and loads equal brokers evenly', () => {
  const random = new Prng(String(seedFromEnv('placement')), 'placement')
  for (let round = 0; round < 200; round++) {
    const hasRacks = random.below(3) > 0
    const places = []
    for (let domain = 0, count = 1 + random.below(4); domain < count; domain++) {
      const sharesHost = !hasRacks || random.below(2) === 0
      for (let left = 1 + random.below(3); left > 0; left--)
        places.push({
          domain,
          rack: hasRacks ? `r${domain}` : null,
          host: `h${domain}-${sharesHost ? 0 : left}`,
        })
    }
    for (let index = places.length - 1; index > 0; index--)
      places.push(...places.splice(random.below(index + 1), 1))
    const ids = places.map((_, index) => index + 1)
    const domainOf = (id) => places[id - 1].domain
    const downDomain = random.below(6)
    const downIds = ids.slice(1).filter((id) => domainOf(id) === downDomain || random.below(10) === 0)
    const liveIds = ids.filter((id) => !downIds.includes(id))
    const replicationFactor = 1 + random.below(Math.min(4, ids.length))
    const minIsr = 1 + random.below(replicationFactor)
    const brokersOf = (some) =>
      some.map((id) => ({ id, rack: places[id - 1].rack, listeners: [places[id - 1]] }))
    const [live, offline] = [brokersOf(liveIds), brokersOf(downIds)]
    const tally = new LoadTally({ topicsById: new Map() })

    const placed = Array.from({ length: 40 }, () => {
      const partitionCount = 1 + random.below(1 + (round % 7))
      const options = { firstIndex: 0, partitionCount, replicationFactor, minInsyncReplicas: minIsr, tally }
      const assignments = placeReplicas(live, { ...options, start: tally.pickLeader(live, random) }, offline)
      tally.add(assignments)
      return assignments
    }).flat()

    const about = JSON.stringify({ places, downIds, replicationFactor, minIsr })
    const domainCount = (some) => new Set(some.map(domainOf)).size
    const canWrite = liveIds.length >= minIsr
    const reachable = canWrite ? domainCount(liveIds) + replicationFactor - minIsr : Infinity
    const isWrong = (replicas) =>
      new Set(replicas).size !== replicationFactor ||
      domainCount(replicas) !== Math.min(replicationFactor, domainCount(ids), reachable) ||
      replicas.filter((id) => liveIds.includes(id)).length < (canWrite ? minIsr : 1) ||
      !liveIds.includes(replicas[0])
    expect(placed.filter(isWrong), about).toEqual([])
    for (const id of ids) {
      const equals = ids.filter(
        (other) => domainOf(other) === domainOf(id) && downIds.includes(other) === downIds.includes(id),
      )
      const counts = equals.map((other) => placed.filter((replicas) => replicas.includes(other)).length)
      expect(spreadOf(counts), about).toBeLessThanOrEqual(10)
    }
  }
})

it('loads brokers that are down evenly, although only one is live', () => {
  const brokerOf = (id, rack) => ({ id, rack, listeners: [{ host: `h-${rack}` }] })
  const offline = [2, 3, 4].map((id) => brokerOf(id, 'b'))
  const tally = new LoadTally({ topicsById: new Map() })
  const options = { start: 0, firstIndex: 0, partitionCount: 2, replicationFactor: 2, tally }

  for (let index = 0; index < 30; index++) tally.add(placeReplicas([brokerOf(1, 'a')], options, offline))

  expect(spreadOf(offline.map(({ id }) => tally.replicaCountOf(id)))).toBeLessThanOrEqual(2)
})
