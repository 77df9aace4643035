/** A simulated job that copies numbers from `input` to `output` exactly once. */
import { expect } from 'vitest'
import { json } from '../../../src/index.ts'
import { simulate } from '../../../src/testing.ts'

export const SESSION_MS = 3000
const PARTITIONS = 3

export async function startJob({ seed = 1, brokers = 3, transactionProtocol = 'auto' } = {}) {
  const world = await simulate({
    seed,
    brokers,
    limitMs: 180_000,
    stallMs: Infinity,
    settings: {
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 3,
      'group.consumer.session.timeout.ms': SESSION_MS,
      'group.consumer.heartbeat.interval.ms': 500,
    },
  })
  const client = world.client('driver')
  const admin = client.admin()
  const source = client.producer({ value: json() })
  await world.run(
    admin.createTopics(
      ['input', 'output'].map((name) => ({ name, partitions: PARTITIONS, replicationFactor: brokers })),
    ),
  )
  const inputs = []

  const job = {
    world,
    admin,
    brokerNames: world.brokers.map(({ name }) => name),
    [Symbol.asyncDispose]: () => world.close(),

    feed(count) {
      const values = Array.from({ length: count }, (_, index) => inputs.length + index)
      inputs.push(...values)
      return source.sendAll(values.map((value) => ({ topic: 'input', partition: value % PARTITIONS, value })))
    },

    producer: (name, options = {}) =>
      world.client(name).producer({ transactionalId: name, transactionProtocol, value: json(), ...options }),

    /** Runs a worker until it fails. `onRecord` may delay it. */
    async work(name, onRecord = () => undefined, options = {}) {
      await using consumer = world.client(name).consumer({
        group: 'job',
        topics: ['input'],
        from: 'beginning',
        commit: 'manual',
        isolation: 'read_committed',
        value: json(),
      })
      await using producer = job.producer(name, options)
      await consumer.transform(producer, async ({ value }) => {
        await onRecord(value)
        return { topic: 'output', key: String(value), value }
      })
    },

    async output(isolation = 'read_committed') {
      await world.clock.advance(1000)
      return world.run(async () => {
        await using consumer = client.consumer({
          topics: ['output'],
          from: 'beginning',
          untilEnd: true,
          isolation,
          value: json(),
        })
        const values = []
        for await (const { value } of consumer) values.push(value)
        return values.sort((a, b) => a - b)
      })
    },

    /** Waits until all input is committed and no transaction is open. */
    async expectExactOutput() {
      await world.run(async () => {
        for (;;) {
          await world.machine('driver').clock.sleep(1000)
          const [{ offsets }] = await admin.listGroupOffsets(['job'])
          const open = await admin.listTransactions({ states: ['Ongoing', 'PrepareCommit', 'PrepareAbort'] })
          if (open.length === 0 && offsets.reduce((sum, { offset }) => sum + offset, 0) === inputs.length)
            return
        }
      })
      expect(await job.output(), 'T1: each input is in the output exactly once').toEqual(inputs)
    },
  }
  return job
}
