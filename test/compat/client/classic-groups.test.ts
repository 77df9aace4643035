/** Millrace's group consumer on brokers that serve only the classic protocol, beside Java and kafkajs members. */
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
import { until } from '../../support/cluster-processes.ts'
import { kafka3Missing, kafkaMissing, startKafka } from '../kafka/kafka.ts'
import { javaClient } from '../support/java-client.ts'

const PARTITIONS = [0, 1, 2, 3]
const WAIT_MS = 60_000
const BROKERS = [
  { version: '3.9', missing: kafka3Missing, settings: {} },
  { version: '4.3', missing: kafkaMissing, settings: { 'group.coordinator.rebalance.protocols': 'classic' } },
] as const

for (const { version, missing, settings } of BROKERS) {
  describe.skipIf(missing !== null)(`on Apache Kafka ${version} without the consumer protocol`, () => {
    let kafka
    let client: Client
    let topicCount = 0
    beforeAll(async () => {
      kafka = await startKafka({ version, settings })
      client = new Client({ bootstrap: kafka.bootstrap, logger: silentLogger })
    }, 180_000)
    afterAll(async () => {
      await client.close()
      await kafka.stop()
    })

    /** The topic's name is also that of its group. */
    async function createTopic(): Promise<string> {
      const name = `topic-${++topicCount}`
      await client.admin().createTopics([{ name, partitions: PARTITIONS.length }])
      return name
    }

    const send = (topic, value) =>
      client.producer().sendAll(PARTITIONS.map((partition) => ({ topic, partition, value })))

    function joinOurs(topic, options = {}) {
      const seen = []
      const consumer = client.consumer({
        group: topic,
        topics: [topic],
        from: 'beginning',
        value: text,
        ...options,
      })
      const running = consumer.run(({ partition, value }) => void seen.push(`${value} ${partition}`))
      return {
        seen,
        owned: () => consumer.assignment.map(({ partition }) => partition),
        leave: () => Promise.all([consumer.close(), running]),
      }
    }

    async function joinJava(topic, assignor) {
      const settings = {
        bootstrap: kafka.bootstrap,
        protocol: 'classic',
        assignor: `org.apache.kafka.clients.consumer.${assignor}`,
      } as const
      const driver = javaClient.open(settings)
      await driver.do('join', { group: topic, topic })
      const seen = []
      let owned = []
      const stop = new AbortController()
      const polling = (async () => {
        while (!stop.signal.aborted) {
          const records = await driver.do('take', { count: 1, ms: 100 })
          seen.push(...records.map(({ partition, value }) => `${value} ${partition}`))
          if (records.length > 0) await driver.do('commit', {})
          owned = await driver.do('owned', { count: 0, ms: 0 })
        }
        await driver.end()
      })()
      return { seen, owned: () => owned, leave: () => (stop.abort(), polling) }
    }

    async function joinKafkajs(topic) {
      const consumer = new Kafka({ brokers: [...kafka.bootstrap], logLevel: logLevel.NOTHING }).consumer({
        groupId: topic,
        heartbeatInterval: 300,
        maxWaitTimeInMs: 100,
      })
      onTestFinished(() => consumer.disconnect())
      const seen = []
      let owned = []
      consumer.on(
        consumer.events.GROUP_JOIN,
        ({ payload }) => (owned = payload.memberAssignment[topic] ?? []),
      )
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({
        eachMessage: async ({ partition, message }) =>
          void seen.push(`${String(message.value)} ${partition}`),
      })
      return { seen, owned: () => owned, leave: () => consumer.disconnect() }
    }

    /** The first member is the group's leader. Every record must reach one member, once. */
    async function shareAndHandOver(topic, joinFirst, joinSecond, assignor): Promise<void> {
      const members = [await joinFirst()]
      const expected = []
      const deliver = async (value, present): Promise<void> => {
        const isSettled = () =>
          present.every((one) => one.owned().length === PARTITIONS.length / present.length)
        await until(`${present.length} members have equal shares`, isSettled, WAIT_MS)
        expect(present.flatMap((one) => one.owned()).sort()).toEqual(PARTITIONS)
        await send(topic, value)
        expected.push(...PARTITIONS.map((partition) => `${value} ${partition}`))
        await until(
          'all records have arrived',
          () => members.flatMap(({ seen }) => seen).length >= expected.length,
          WAIT_MS,
        )
      }
      await deliver('alone', members)
      members.push(await joinSecond())
      await deliver('shared', members)
      expect(await client.admin().describeGroups([topic])).toMatchObject([{ kind: 'classic', assignor }])
      await members[0].leave()
      await deliver('handed over', [members[1]])
      await members[1].leave()
      expect(members.flatMap(({ seen }) => seen).sort()).toEqual(expected.sort())
    }

    const PEERS = [
      {
        peer: 'Java with range',
        selected: 'range',
        join: (topic) => joinJava(topic, 'RangeAssignor'),
        missing: javaClient.missing,
      },
      {
        peer: 'Java with cooperative-sticky',
        selected: 'cooperative-sticky',
        options: { assignor: 'cooperative-sticky' },
        join: (topic) => joinJava(topic, 'CooperativeStickyAssignor'),
        missing: javaClient.missing,
      },
      { peer: 'kafkajs', selected: 'RoundRobinAssigner', join: joinKafkajs, missing: null },
    ]
    for (const { peer, selected, options, join, missing: peerMissing } of PEERS) {
      it.skipIf(peerMissing !== null).each(['leader', 'follower'])(
        `shares a group with ${peer}, as its %s`,
        async (role) => {
          const topic = await createTopic()
          const joins = [() => joinOurs(topic, options), () => join(topic)]
          if (role === 'follower') joins.reverse()
          await shareAndHandOver(topic, joins[0], joins[1], selected)
        },
      )
    }

    it('commits the offsets of transform in its transactions', async () => {
      const [input, output] = [await createTopic(), await createTopic()]
      await send(input, 'x')
      const consumer = client.consumer({
        group: input,
        topics: [input],
        from: 'beginning',
        commit: 'manual',
        isolation: 'read_committed',
      })
      const producer = client.producer({ transactionalId: input })
      const stop = new AbortController()
      const running = consumer.transform(
        producer,
        ({ partition, value }) => ({ topic: output, partition, value }),
        { signal: stop.signal },
      )
      const reader = joinOurs(output, { isolation: 'read_committed' })
      await until('the output is committed', () => reader.seen.length === PARTITIONS.length, WAIT_MS)
      stop.abort()
      await running
      expect((await consumer.committed()).map(({ offset }) => offset)).toEqual([1, 1, 1, 1])
    })

    it("fails with protocol: 'consumer'", async () => {
      const consumer = client.consumer({
        group: 'strict',
        topics: [await createTopic()],
        protocol: 'consumer',
      })
      await expect(consumer.ready()).rejects.toMatchObject({ code: expect.stringContaining('UNSUPPORTED') })
    })
  })
}
