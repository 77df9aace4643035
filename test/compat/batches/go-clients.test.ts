/** Sarama and kafka-go write batch headers, and read compacted logs, differently from the other clients. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Client, text } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { until } from '../../support/cluster-processes.ts'
import { storedBatches } from '../../support/stored-batches.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { CODECS } from '../support/driver.ts'
import { goClient } from '../support/go-client.ts'

const TEN_DAYS_MS = 10 * 86_400_000

describe.skipIf(goClient('kafkago').missing !== null)('batches of Go clients', { timeout: 90_000 }, () => {
  let broker
  let client
  let topicCount = 0

  beforeAll(async () => {
    const settings = { 'log.retention.check.interval.ms': '100', 'log.cleaner.backoff.ms': '100' }
    broker = await BrokerProcess.start({ directory: temporaryDirectory('go-batches'), settings })
    client = new Client({ bootstrap: broker.bootstrap })
  }, 60_000)
  afterAll(async () => {
    await client.close()
    await broker.kill()
  })

  function open(name) {
    const driver = goClient(name).open({ bootstrap: [broker.bootstrap], protocol: 'classic' })
    onTestFinished(() => driver.end())
    return driver
  }

  async function createTopic(configs = {}) {
    const name = `topic-${++topicCount}`
    await client.admin().createTopics([{ name, partitions: 1, configs }])
    return name
  }

  async function valuesIn(topic) {
    await using consumer = client.consumer({
      topics: [topic],
      from: 'beginning',
      untilEnd: true,
      value: text,
    })
    const values = []
    for await (const { value } of consumer) values.push(value)
    return values
  }

  /** The second deletion of an expired record proves that a whole retention pass has run since the call. */
  async function retentionPass() {
    const topic = await createTopic()
    await using producer = client.producer()
    for (let pass = 1; pass <= 2; pass++) {
      await producer.send({ topic, value: 'expired', timestamp: Date.now() - TEN_DAYS_MS })
      await until('retention deletes an expired record', async () => {
        const [range] = await client.admin().listOffsetRanges([{ topic, partition: 0 }])
        return range.startOffset === pass
      })
    }
  }

  it.each(CODECS)(
    "retention keeps a batch of kafka-go's Conn whose last record is old (%s)",
    async (codec) => {
      const topic = await createTopic()
      const records = [
        { partition: 0, value: 'new', timestamp: Date.now() },
        { partition: 0, value: 'old', timestamp: Date.now() - TEN_DAYS_MS },
      ]

      await open('kafkago').do('produce', { topic, codec, idempotent: false, lowLevel: true, records })
      await retentionPass()

      expect(await valuesIn(topic)).toEqual(['new', 'old'])
    },
  )

  it.each(CODECS)(
    'Sarama 1.43, which leaves maxTimestamp unset, finds its records by time (%s)',
    async (codec) => {
      const topic = await createTopic()
      const sarama = open('sarama-1.43')
      const startMs = Date.now() - 60_000
      const records = [0, 1, 2].map((index) => ({
        partition: 0,
        value: `v${index}`,
        timestamp: startMs + 1000 * index,
      }))
      await sarama.do('produce', { topic, codec, idempotent: false, records })

      const read = await sarama.do('read', { topic, partition: 0, from: { time: startMs + 500 }, count: 1 })

      expect(read).toEqual([{ partition: 0, offset: 1, value: 'v1' }])
    },
  )

  // kafka-go panics at the second empty batch in a row, or at the third at the start of a response.
  it('kafka-go reads a compacted topic in which an idempotent producer updated one key 20 times', async () => {
    const topic = await createTopic({
      'cleanup.policy': 'compact',
      'segment.ms': 100,
      'min.cleanable.dirty.ratio': 0,
    })
    await using producer = client.producer()
    await using other = client.producer()
    await other.send({ topic, key: 'first', value: 'first' })
    for (let update = 0; update < 20; update++) await producer.send({ topic, key: 'user', value: 'outdated' })
    await other.send({ topic, key: 'user', value: 'current' })
    let fillerCount = 0
    await until('compaction removes the outdated values', async () => {
      await other.send({ topic, key: `filler-${fillerCount++}`, value: 'filler' })
      const batches = await storedBatches(broker.directory, topic)
      return batches.some(({ header }) => header.baseOffset === 20 && header.recordCount === 0)
    })
    // Empties the tail cache, so that the records come from the compacted segments.
    await broker.stop()
    await broker.restart()

    const kafkaGo = open('kafkago')
    const read = (offset, count) => kafkaGo.do('read', { topic, partition: 0, from: { offset }, count })

    const current = { partition: 0, offset: 21, value: 'current' }
    expect(await read(0, 2)).toEqual([{ partition: 0, offset: 0, value: 'first' }, current])
    expect(await read(1, 1)).toEqual([current])
  })
})
