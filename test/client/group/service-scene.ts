/** Brokers and a group's members on virtual time, for the tests of a consumer that runs in a service. */
import { text } from '../../../src/index.ts'
import { simulate } from '../../../src/testing.ts'

/** @param topics - Partition counts by name. */
export async function startScene(topics, { seed = 1, brokers = 1, settings = {} } = {}) {
  const world = await simulate({
    seed,
    brokers,
    stallMs: Infinity,
    limitMs: 400_000,
    settings: { 'group.initial.rebalance.delay.ms': '0', ...settings },
  })
  const driver = world.client('driver')
  const admin = driver.admin()
  const producer = driver.producer()
  await world.run(
    admin.createTopics(Object.entries(topics).map(([name, partitions]) => ({ name, partitions }))),
  )
  return {
    world,
    admin,
    driver,
    /** On the members' machine, `a`. */
    sleep: (ms) => world.machine('a').clock.sleep(ms),
    send: (values, partition = 0, topic = 't') =>
      world.run(producer.sendAll(values.map((value) => ({ topic, partition, value })))),
    /** Each record's value is its index. */
    sendKeys: (keys, partition = 0) =>
      world.run(
        producer.sendAll(keys.map((key, index) => ({ topic: 't', partition, key, value: String(index) }))),
      ),
    member: (options = {}, client = world.client('a')) =>
      client.consumer({ group: 'g', topics: ['t'], from: 'beginning', value: text, ...options }),
    events: (event) => world.said.filter(({ fields }) => fields.event === event),
    async committed(partition = 0) {
      const [{ offsets }] = await world.run(admin.listGroupOffsets(['g']))
      return offsets.find((one) => one.partition === partition)?.offset ?? 0
    },
    read: (topic) =>
      world.run(async () => {
        const options = { topics: [topic], from: 'beginning', untilEnd: true, isolation: 'read_committed' }
        await using consumer = driver.consumer({ ...options, value: text })
        const records = []
        for await (const record of consumer) records.push(record)
        return records
      }),
    [Symbol.asyncDispose]: () => world.close(),
  }
}

export const range = (length) => Array.from({ length }, (_, index) => index)
export const repeat = (value, length) => Array.from({ length }, () => value)

/** Rejects as `fetch` does when its signal is aborted. */
export const untilAborted = (signal) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
