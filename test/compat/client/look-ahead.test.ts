/** `orderByKey` and `runBatches` on Apache Kafka, with a rebalance, retries and a dead letter. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
import { until } from '../../support/cluster-processes.ts'
import { readValues } from '../../support/collect.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'

const KEY_COUNT = 40
const WAIT_MS = 60_000
const CASES = ['orderByKey', 'runBatches'].flatMap((mode) => [
  [mode, 'consumer'],
  [mode, 'classic'],
])

describe.skipIf(kafkaMissing !== null)('on Apache Kafka', () => {
  let kafka
  beforeAll(async () => {
    kafka = await startKafka({})
  }, 180_000)
  afterAll(() => kafka.stop())

  it.each(CASES)(
    '%s handles each key once and in order through a rebalance: %s protocol',
    async (mode, protocol) => {
      await using client = new Client({ bootstrap: kafka.bootstrap, logger: silentLogger })
      const [topic, deadLetterTopic] = [`${mode}-${protocol}`, `${mode}-${protocol}-dead`]
      await client.admin().createTopics([topic, deadLetterTopic].map((name) => ({ name, partitions: 4 })))
      const [sent, handled] = [[], []]
      const [hasFailed, busy] = [new Set(), new Set()]
      const handle = async (name, records) => {
        await sleep(records[0].key === 'key-0' ? 30 : 10)
        if (records.some(({ value }) => value === 'poison')) throw new Error('never')
        const flaky = records.find(({ value }) => Number(value) % 211 === 0 && !hasFailed.has(value))
        if (flaky !== undefined && hasFailed.add(flaky.value)) throw new Error('once')
        busy.add(name)
        for (const { value } of records) handled.push(Number(value))
      }
      const join = (name) => {
        const consumer = client.consumer({
          group: topic,
          topics: [topic],
          from: 'beginning',
          protocol,
          key: text,
          value: text,
        })
        const options = { deliveryLimit: 3, retryBackoffMs: 20, deadLetterTopic }
        return mode === 'runBatches'
          ? consumer.runBatches((records) => handle(name, records), { ...options, recordsMax: 50 })
          : consumer.run((record) => handle(name, [record]), {
              ...options,
              orderByKey: true,
              concurrency: 20,
            })
      }
      const producer = client.producer({ compression: 'gzip' })
      await producer.send({ topic, key: 'key-1', value: 'poison' })
      const runs = [join('first')]
      // Records keep arriving until the second member has some, so the rebalance meets unfinished ones.
      await until(
        'both members handle records',
        async () => {
          const numbers = Array.from({ length: 50 }, () => sent.push(sent.length) - 1)
          await producer.sendAll(
            numbers.map((n) => ({ topic, key: `key-${n % KEY_COUNT}`, value: String(n) })),
          )
          if (busy.size === 1 && runs.length === 1) runs.push(join('second'))
          return busy.size === 2
        },
        WAIT_MS,
      )
      await until('all records are handled', () => new Set(handled).size === sent.length, WAIT_MS)

      const byKey = (numbers) => numbers.toSorted((a, b) => (a % KEY_COUNT) - (b % KEY_COUNT))
      expect(byKey(handled)).toEqual(byKey(sent))
      const committedCount = async () => {
        const [{ offsets }] = await client.admin().listGroupOffsets([topic])
        return offsets.reduce((sum, { offset }) => sum + offset, 0)
      }
      await until(
        'all offsets are committed',
        async () => (await committedCount()) === sent.length + 1,
        WAIT_MS,
      )
      expect(await readValues(kafka.bootstrap[0], deadLetterTopic)).toEqual(['poison'])
      await client.close()
      await Promise.all(runs)
    },
    180_000,
  )
})
