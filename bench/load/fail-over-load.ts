/**
 * The load generator for fail-over: an open loop, one record a batch, with the product's producer and its defaults, that
 * notes the longest time between two acknowledgements. Afterwards a new consumer reads the topic: every record that was
 * acknowledged must be there, none twice, in the order in which they were sent.
 */
import { Client, type Producer } from '../../src/index.ts'
import { patternedBytes } from '../core/pattern.ts'
import { Pace } from '../core/pace.ts'
import { awaitInSync, createTopic, deleteTopic, leaderOf, type TopicSpec } from './topics.ts'

export interface FailOverWork {
  readonly recordBytes: number
  readonly records: number
  readonly ratePerSecond: number
}

export interface FailOverSetup {
  /** The broker that leads the topic's only partition. */
  readonly leader: number
  /** That broker's `broker.session.timeout.ms`. */
  readonly sessionTimeoutMs: number
}

export interface FailOverResult {
  /** Longest time without an acknowledgement, in ms. */
  readonly gapMs: number
  readonly work: string
}

/** Reading back is given this long, in ms. */
const READ_MS_MAX = 30_000

/** @param bootstrap - Of the cluster; the scheme chooses the transport. */
export async function failOverLoad(bootstrap: string): Promise<{
  prepare(wanted: { spec: TopicSpec; isController: boolean }): Promise<FailOverSetup>
  run(work: FailOverWork): Promise<FailOverResult>
  remove(): Promise<void>
}> {
  const client = new Client({ bootstrap })
  await client.connect()
  let spec: TopicSpec | null = null
  let producer: Producer | null = null
  return {
    prepare: async ({ spec: wanted, isController }) => {
      spec = wanted
      const { leaderId: controller, voters } = await client.admin().describeQuorum()
      const ids = voters.map(({ nodeId }) => nodeId)
      const leader = ids.find((id) => (id === controller) === isController)!
      await createTopic(client, { ...wanted, assignments: [[leader, ...ids.filter((id) => id !== leader)]] })
      producer = client.producer({ batchBytesMax: 1 })
      await producer.send({ topic: wanted.topic, partition: 0, value: null })
      const actual = await leaderOf(client, wanted.topic)
      if (actual !== leader)
        throw new Error(`Cannot prepare a failover: broker ${actual} leads, expected ${leader}`)
      return { leader, sessionTimeoutMs: await readSessionTimeoutMs(client, leader) }
    },
    run: async (work) => {
      const gapMs = await produce(producer!, spec!.topic, work)
      await readBack(client, spec!.topic, work.records)
      const told = `${work.records} records of ${work.recordBytes} bytes acknowledged and read, each once and in order`
      return { gapMs, work: told }
    },
    /** Waits until the broker that went is in sync again, so that the next measurement begins as this one did. */
    remove: async () => {
      await awaitInSync(client, spec!)
      await producer!.close()
      await deleteTopic(client, spec!.topic)
    },
  }
}

async function readSessionTimeoutMs(client: Client, broker: number): Promise<number> {
  const [described] = await client.admin().describeConfigs([{ type: 'broker', name: String(broker) }])
  return Number(described!.configs.find(({ name }) => name === 'broker.session.timeout.ms')!.value)
}

/** @returns The longest time without an acknowledgement, in ms. */
async function produce(
  producer: Producer,
  topic: string,
  { recordBytes, records, ratePerSecond }: FailOverWork,
): Promise<number> {
  const source = patternedBytes(recordBytes)
  const pace = await Pace.start(ratePerSecond)
  let lastMs = pace.startMs
  let gapMs = 0
  const sending: Promise<void>[] = []
  await pace.run(records, (index) => {
    const value = Buffer.from(source)
    value.writeUInt32BE(index)
    sending.push(
      producer.send({ topic, partition: 0, value }).then(() => {
        const nowMs = performance.now()
        gapMs = Math.max(gapMs, nowMs - lastMs)
        lastMs = nowMs
      }),
    )
  })
  await Promise.all(sending)
  return gapMs
}

/** @throws {Error} If a record is missing, repeated or out of order. */
async function readBack(client: Client, topic: string, count: number): Promise<void> {
  const consumer = client.consumer({ topics: [topic], from: 'beginning' })
  const late = new AbortController()
  const timer = setTimeout(() => late.abort(), READ_MS_MAX)
  let expected = 0
  try {
    for await (const { records } of consumer.batches({ signal: late.signal })) {
      for (const { value } of records) {
        if (value === null) continue // written to open the producer's connection
        const index = new DataView(value.buffer, value.byteOffset).getUint32(0)
        if (index !== expected)
          throw new Error(`Cannot read back after a failover: record ${index}, expected ${expected}`)
        expected++
      }
      if (expected === count) return
    }
    throw new Error(`Cannot read back after a failover: ${expected} records came, expected ${count}`)
  } finally {
    clearTimeout(timer)
    await consumer.close()
  }
}
