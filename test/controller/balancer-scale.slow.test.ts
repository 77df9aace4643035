/** The real controller balances 100,000 partitions over 100 brokers, across a failover. Only the copying is simulated. */
import { expect, it } from 'vitest'
import { Prng } from '../../src/env/sim/prng.ts'
import { BalanceAction } from '../../src/protocol/messages/balance-cluster.ts'
import { seedFromEnv } from '../support/seed.ts'
import { create, joinBroker, startController, topicRequest } from './support.ts'

const BROKERS = 100
const OLD_BROKERS = 90
const TOPICS = 200
const PARTITIONS = 500
const FACTOR = 3
const MIN_ISR = 2
const GOAL = {
  excludedBrokers: [],
  minReplicationFactor: 0,
  allowSharedRacks: false,
  throttleBytesPerSecond: 0,
}

it(
  'ends within 10 % of even, with at most 1.2 times the necessary moves, never below the minimum ISR',
  { timeout: 300_000 },
  async () => {
    const random = new Prng(String(seedFromEnv('balancer scale')), 'sizes')
    const staticEntries = {
      'broker.session.timeout.ms': '100000000',
      'min.insync.replicas': String(MIN_ISR),
      'balancer.max.moves.per.broker': '100',
    }
    const { controller, quorum, clock } = await startController({ brokerCount: 0, staticEntries })
    const join = (id: number) => joinBroker(controller, id, 'I', { rack: `r${id % 5}`, host: `h${id}` })
    for (let id = 1; id <= OLD_BROKERS; id++) await join(id)
    // Topics differ a thousandfold in size, and the partitions of one topic threefold.
    const sizes = new Map<string, Map<number, number>>()
    for (let index = 0; index < TOPICS; index++) {
      await create(controller, [
        topicRequest(`t${index}`, { numPartitions: PARTITIONS, replicationFactor: FACTOR }),
      ])
      const scale = 2 ** (20 + random.below(11))
      sizes.set(
        `t${index}`,
        new Map(Array.from({ length: PARTITIONS }, (_, id) => [id, scale + random.below(2 * scale - 1)])),
      )
    }
    for (let id = OLD_BROKERS + 1; id <= BROKERS; id++) await join(id)
    expect(controller.image.partitionCount).toBe(100_000)
    controller.measureDisk = async () => ({ roomBytes: Infinity, sizes })

    const loads = () => {
      const [replicas, leaders, bytes] = [0, 1, 2].map(() => new Array<number>(BROKERS).fill(0))
      for (const { name, partitions } of controller.image.topicsById.values()) {
        for (const [index, partition] of partitions.entries()) {
          leaders[partition.leader! - 1]++
          for (const id of partition.replicas) {
            replicas[id - 1]++
            bytes[id - 1] += sizes.get(name)!.get(index)!
          }
        }
      }
      return { replicas, leaders, bytes }
    }
    const mean = (TOPICS * PARTITIONS * FACTOR) / BROKERS
    const necessary = loads().replicas.reduce((sum, count) => sum + Math.max(0, mean - count), 0)
    let copies = 0
    let leastIsr = FACTOR
    controller.follow(({ changedTopics }) => {
      for (const { before, after, partitions } of changedTopics) {
        for (const index of partitions) {
          const { replicas, isr } = after.partitions[index]!
          copies += replicas.filter((id) => !before.partitions[index]!.replicas.includes(id)).length
          leastIsr = Math.min(leastIsr, isr.length)
        }
      }
    })

    expect(
      (await controller.balanceCluster({ ...GOAL, action: BalanceAction.START })).errorMessage,
    ).toBeNull()
    for (let round = 0; controller.image.balanceRun!.state === 1; round++) {
      expect(round).toBeLessThan(500)
      if (round === 10) {
        quorum.loseLeadership()
        await quorum.win()
      }
      await clock.pass(1000, 500)
      const { image } = controller
      const epochOf = (brokerId: number) => ({ brokerId, brokerEpoch: image.brokers.get(brokerId)!.epoch })
      const byLeader = new Map<number, object[]>()
      for (const { topicId, partitionId } of image.balanceRun!.moves) {
        const { leader, replicas, leaderEpoch, partitionEpoch, addingReplicas } =
          image.topicsById.get(topicId)!.partitions[partitionId]!
        if (addingReplicas.length === 0) continue
        const partition = {
          partitionIndex: partitionId,
          leaderEpoch,
          partitionEpoch,
          leaderRecoveryState: 0,
          newIsrWithEpochs: replicas.map(epochOf),
        }
        byLeader.set(leader!, [...(byLeader.get(leader!) ?? []), { topicId, partitions: [partition] }])
      }
      for (const [leader, topics] of byLeader) await controller.alterPartition({ ...epochOf(leader), topics })
    }

    const deviations = Object.entries(loads()).map(([name, values]) => {
      const even = values.reduce((sum, value) => sum + value) / BROKERS
      return [name, Math.max(...values.map((value) => Math.abs(value / even - 1)))] as const
    })
    const facts = JSON.stringify({ copies, necessary, leastIsr, ...Object.fromEntries(deviations) })
    console.log(facts)
    expect(controller.image.balanceRun!.state).toBe(2)
    for (const [, deviation] of deviations) expect(deviation, facts).toBeLessThanOrEqual(0.1)
    expect(copies / necessary, facts).toBeLessThanOrEqual(1.2)
    expect(leastIsr).toBeGreaterThanOrEqual(MIN_ISR)
    expect((await controller.balanceCluster({ ...GOAL, action: BalanceAction.PLAN })).totalCount).toBe(0)
  },
)
