/** `orderByKey` and `runBatches` on Apache Kafka, with a rebalance, retries and a dead letter. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
import { until } from '../../support/cluster-processes.ts'
import { readValues } from '../../support/collect.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'

const KEY_COUNT = 40
const SLOW_KEY_COUNT = 12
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
    '%s handles each key in order, and repeats only what follows an unfinished record: %s protocol',
    async (mode, protocol) => {
      await using client = new Client({ bootstrap: kafka.bootstrap, logger: silentLogger })
      const [topic, deadLetterTopic] = [`${mode}-${protocol}`, `${mode}-${protocol}-dead`]
      await client.admin().createTopics([topic, deadLetterTopic].map((name) => ({ name, partitions: 4 })))
      const [sent, handled] = [[], []]
      const [hasFailed, busy] = [new Set(), new Set()]
      /** How often each partition has been assigned. An eager rebalance also ends the turn of a member that keeps it. */
      const turns = [0, 0, 0, 0]
      const handle = async (name, records) => {
        // Some keys of each partition fall behind, so the rebalance meets gaps.
        const isSlow = mode === 'orderByKey' && Number(records[0].value) % KEY_COUNT < SLOW_KEY_COUNT
        await sleep(isSlow && busy.size < 2 ? 200 : 10)
        if (records.some(({ value }) => value === 'poison')) throw new Error('never')
        const flaky = records.find(({ value }) => Number(value) % 211 === 0 && !hasFailed.has(value))
        if (flaky !== undefined && hasFailed.add(flaky.value)) throw new Error('once')
        busy.add(name)
        for (const { partition, offset, value } of records)
          handled.push({ turn: turns[partition], partition, offset, number: Number(value) })
      }
      const join = (name) => {
        const consumer = client.consumer({
          group: topic,
          topics: [topic],
          from: 'beginning',
          protocol,
          key: text,
          value: text,
          onAssigned: (partitions) => partitions.forEach(({ partition }) => turns[partition]++),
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
          if (runs.length === 1 && (await readValues(kafka.bootstrap[0], deadLetterTopic)).length > 0)
            runs.push(join('second'))
          return busy.size === 2
        },
        WAIT_MS,
      )
      const committedCount = async () => {
        const [{ offsets }] = await client.admin().listGroupOffsets([topic])
        return offsets.reduce((sum, { offset }) => sum + offset, 0)
      }
      await until(
        'all offsets are committed',
        async () => (await committedCount()) === sent.length + 1,
        WAIT_MS,
      )

      const byKey = (numbers) => numbers.toSorted((a, b) => (a % KEY_COUNT) - (b % KEY_COUNT))
      expect(byKey([...new Set(handled.map(({ number }) => number))])).toEqual(byKey(sent))
      // Kafka stores no list of finished records, so the next owner begins at the oldest unfinished one.
      for (const ofPartition of Map.groupBy(handled, ({ partition }) => partition).values()) {
        const finished = new Set()
        const all = ofPartition.map(({ offset }) => offset).sort((a, b) => a - b)
        for (const calls of Map.groupBy(ofPartition, ({ turn }) => turn).values()) {
          const oldest = all.find((offset) => !finished.has(offset)) ?? Infinity
          expect(calls.filter(({ offset }) => offset < oldest)).toEqual([])
          const numbers = calls.map(({ number }) => number)
          expect(byKey(numbers)).toEqual(byKey([...new Set(numbers)].sort((a, b) => a - b)))
          for (const { offset } of calls) finished.add(offset)
        }
      }
      expect(await readValues(kafka.bootstrap[0], deadLetterTopic)).toEqual(['poison'])
      await client.close()
      await Promise.all(runs)
    },
    180_000,
  )
})
