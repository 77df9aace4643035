/** An embedded broker for one test file, and the command pointed at it. */
import { afterAll, beforeAll } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { runCommand } from '../support/run-command.ts'

export function useBroker() {
  let broker
  let topicCount = 0
  const fixture = {
    client: null,
    bootstrap: '',
    /** @param line - Arguments, separated by spaces. */
    millrace: (line, input = '', isTty = false) =>
      runCommand(line.split(' '), input, { MILLRACE_BOOTSTRAP: broker.bootstrap }, isTty),

    async createTopic(records = [], partitions = 1) {
      const topic = `topic-${++topicCount}`
      await fixture.client
        .admin()
        .createTopics([{ name: topic, partitions, configs: { 'retention.ms': '-1' } }])
      const producer = fixture.client.producer()
      await Promise.all(records.map((record) => producer.send({ topic, partition: 0, ...record })))
      await producer.close()
      return topic
    },

    /** All records, with bytes decoded as Latin-1, which is lossless. */
    async read(topic) {
      const decode = (bytes) => (bytes === null ? null : Buffer.from(bytes).toString('latin1'))
      const consumer = fixture.client.consumer({ topics: [topic], from: 'beginning', untilEnd: true })
      const records = []
      for await (const { partition, timestamp, key, value, headers } of consumer) {
        const pairs = headers.map((header) => [header.key, decode(header.value)])
        records.push({ partition, timestamp, key: decode(key), value: decode(value), headers: pairs })
      }
      await consumer.close()
      return records.sort((a, b) => a.partition - b.partition)
    },
  }
  beforeAll(async () => {
    broker = await startBroker()
    fixture.bootstrap = broker.bootstrap
    fixture.client = broker.client()
  })
  afterAll(async () => {
    await fixture.client.close()
    await broker.close()
  })
  return fixture
}

/** One record per character, dated 1 January 2020, 2 January, and so on. */
export const daily = (values) =>
  [...values].map((value, day) => ({ value, timestamp: Date.UTC(2020, 0, day + 1) }))
