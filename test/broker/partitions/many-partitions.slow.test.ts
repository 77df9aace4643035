/**
 * X29, S5: a broker with 10,000 partitions, asked for all of them at once. The event loop must go on: the longest stall of each
 * round is measured in CPU time, and the best round counts, since what a busy machine adds is not in every one.
 */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Broker } from '../../../src/server/broker.ts'
import { loadBrokerConfig } from '../../../src/broker/config/broker-config.ts'
import { silentLogger } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { RawClient } from '../../support/raw-client.ts'

const PARTITIONS = 10_000
const TOPICS = 10
const RESOLUTION_MS = 5
/** S5 says 100 ms on an idle machine; tests share two cores with others, so only a stall of a whole kind is caught. */
const STALL_MS_MAX = 500
const ROUNDS = 5

let broker: Broker
let client: RawClient

beforeAll(async () => {
  const machine = { ...nodeEnv(), logger: silentLogger }
  const files = new MemoryFileSystem(machine)
  const flags = new Map([['listeners', { value: 'any://127.0.0.1:0', flag: 'listeners' }]])
  const env = { ...machine, files }
  broker = await Broker.start(env, {
    config: loadBrokerConfig({ flags }),
    directory: '/many',
    memoryFiles: files,
  })
  const options = { timeoutMs: 5000, messageBytesMax: 2 ** 27, sendHighWaterBytes: 2 ** 20 }
  client = new RawClient(
    await machine.network.connect(`tcp://127.0.0.1:${broker.listeners[0]!.port}`, options),
  )
  for (let index = 0; index < TOPICS; index++) {
    const topic = {
      name: `t${index}`,
      numPartitions: PARTITIONS / TOPICS,
      replicationFactor: 1,
      assignments: [],
      configs: [],
    }
    const { topics } = await client.call('CreateTopics', 7, { topics: [topic] })
    expect(topics[0]!.errorCode).toBe(0)
  }
})
afterAll(() => broker.close())

/** A few ticks of the measurement. */
function ticks(): Promise<void> {
  return new Promise((resolve) => nodeEnv().clock.after(4 * RESOLUTION_MS, resolve))
}

/** The longest time the event loop was away while `work` ran, in ms, in the best of some rounds. */
async function stallOf(work: () => Promise<unknown>): Promise<number> {
  const stallsMs: number[] = []
  for (let round = 0; round < ROUNDS; round++) stallsMs.push(await stallOfRound(work))
  return Math.min(...stallsMs)
}

async function stallOfRound(work: () => Promise<unknown>): Promise<number> {
  const { clock } = nodeEnv()
  let longestMs = 0
  let last = { ms: clock.monotonicMs(), cpu: process.cpuUsage() }
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(last.cpu)
    // Elapsed time includes other processes, and CPU time includes other threads.
    longestMs = Math.max(longestMs, Math.min(clock.monotonicMs() - last.ms, (user + system) / 1000))
    last = { ms: clock.monotonicMs(), cpu: process.cpuUsage() }
  }, RESOLUTION_MS)
  try {
    await work()
    await ticks()
  } finally {
    clearInterval(timer)
  }
  return longestMs
}

it('answers metadata of all', async () => {
  const stallMs = await stallOf(async () => {
    const { topics } = await client.call('Metadata', 12, { topics: null })
    expect(topics.reduce((sum, { partitions }) => sum + partitions.length, 0)).toBe(PARTITIONS)
  })
  console.log(`metadata: ${stallMs.toFixed(0)} ms`)
  expect(stallMs).toBeLessThan(STALL_MS_MAX)
})

it('answers a fetch of all, also one that waits, and lets others in meanwhile', async () => {
  const topics = Array.from({ length: TOPICS }, (_, index) => ({
    topic: `t${index}`,
    partitions: Array.from({ length: PARTITIONS / TOPICS }, (_each, partition) => ({
      partition,
      fetchOffset: 0,
      partitionMaxBytes: 1000,
    })),
  }))
  for (const maxWaitMs of [0, 50]) {
    const stallMs = await stallOf(async () => {
      const { responses } = await client.call('Fetch', 12, { maxWaitMs, minBytes: 1, topics })
      expect(responses.flatMap(({ partitions }) => partitions)).toHaveLength(PARTITIONS)
      expect(
        responses.flatMap(({ partitions }) => partitions).every(({ errorCode }) => errorCode === 0),
      ).toBe(true)
    })
    console.log(`fetch that waits ${maxWaitMs} ms: ${stallMs.toFixed(0)} ms`)
    expect(stallMs).toBeLessThan(STALL_MS_MAX)
  }
})

it('answers places, sizes and metrics of all', async () => {
  const topics = Array.from({ length: TOPICS }, (_, index) => ({
    name: `t${index}`,
    partitions: Array.from({ length: PARTITIONS / TOPICS }, (_each, partitionIndex) => ({
      partitionIndex,
      timestamp: -1,
    })),
  }))
  const stallMs = await stallOf(async () => {
    await client.call('ListOffsets', 7, { replicaId: -1, topics })
    await client.call('DescribeLogDirs', 4, { topics: null })
    expect(broker.metrics().split('\n').length).toBeGreaterThan(7 * PARTITIONS)
  })
  console.log(`places, sizes, metrics: ${stallMs.toFixed(0)} ms`)
  expect(stallMs).toBeLessThan(STALL_MS_MAX)
})
