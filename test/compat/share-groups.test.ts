/** Share groups with other clients and Kafka's tools, on one cluster of three broker processes. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Client, NOT_BEFORE_HEADER, silentLogger } from '../../src/index.ts'
import { createQueue } from '../client/queue/suite.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { kafkaMissing, runKafkaTool } from './kafka/kafka.ts'
import { cell } from './support/cell.ts'
import { goClient } from './support/go-client.ts'
import { javaClient } from './support/java-client.ts'

const CLIENTS = [
  { name: 'Java client', ...javaClient },
  { name: 'franz-go', ...goClient('franz') },
]

let cluster
let ours

beforeAll(async () => {
  cluster = await ClusterProcesses.start({
    directory: temporaryDirectory('compat-share-groups'),
    settings: {
      'offsets.topic.num.partitions': '3',
      'group.share.min.heartbeat.interval.ms': '200',
      'group.share.heartbeat.interval.ms': '200',
      // Only the failover test may move a leader: that fails acknowledgements, which the drivers report.
      'auto.leader.rebalance.enable': 'false',
      'broker.session.timeout.ms': '5000',
    },
  })
  ours = new Client({ bootstrap: [...cluster.bootstrap], logger: silentLogger })
})
afterAll(async () => {
  await ours?.close()
  await cluster?.kill()
})

describe.each(CLIENTS)('$name', (client) => {
  let driver
  afterAll(() => driver?.end())

  async function join({ name }, implicit = false) {
    driver ??= client.open({ bootstrap: cluster.bootstrap, protocol: 'classic' })
    await driver.do('share_join', { group: name, topic: name, implicit })
    onTestFinished(() => driver.do('share_leave', {}))
  }
  const work = async (count) => [...(await driver.do('share_work', { count }))].sort()

  cell(client, 'acknowledgements', async () => {
    const jobs = await createQueue(ours, ['accept', 'release', 'reject', 'retry'], { deliveryLimit: 3 })
    await join(jobs)
    expect(await work(7)).toEqual([
      'accept 1',
      'reject 1',
      'release 1',
      'release 2',
      'release 3',
      'retry 1',
      'retry 2',
    ])
    await jobs.emptied()
  })

  cell(client, 'lock renewal', async () => {
    const jobs = await createQueue(ours, ['renew', 'accept'])
    await join(jobs)
    expect(await work(2)).toEqual(['accept 1', 'renew 1'])
    await jobs.emptied()
  })

  cell(client, 'delays and dead letters', async () => {
    const deadLetterTopic = `dead-${CLIENTS.indexOf(client)}`
    await ours.admin().createTopics([{ name: deadLetterTopic }])
    const jobs = await createQueue(ours, [], {
      deadLetterTopic,
      delays: true,
      retryBackoffMs: 100,
      deliveryLimit: 2,
    })
    const headers = { [NOT_BEFORE_HEADER]: String(Date.now() + 3_600_000) }
    const records = [{ value: 'later', headers }, { value: 'release' }, { value: 'reject' }]
    await ours.producer().sendAll(records.map((record) => ({ topic: jobs.name, ...record })))
    await join(jobs)
    expect(await work(3)).toEqual(['reject 1', 'release 1', 'release 2'])
    await until('only the delayed record is left', async () => (await jobs.describe()).depth === 1)
    expect(await jobs.describe()).toMatchObject({ delayed: 1, inFlight: 0 })
    const letters = await ours.admin().listDeadLetters(jobs.name)
    const summaries = letters.map(
      ({ value, origin, deliveryCount }) => `${value} ${origin.offset} ${deliveryCount}`,
    )
    expect(new Set(summaries)).toEqual(new Set(['reject 2 1', 'release 1 2']))
  })

  cell(client, 'leader failover', async () => {
    const jobs = await createQueue(ours, ['a', 'b'])
    await inSync(cluster.bootstrap, jobs.name)
    await join(jobs, true)
    expect(await work(2)).toEqual(['a 1', 'b 1'])
    const [{ partitions }] = await ours.admin().describeTopics([jobs.name])
    const leader = cluster.broker(partitions[0].leader)
    await leader.kill()
    await ours.producer().send({ topic: jobs.name, value: 'c' })
    expect(await work(1)).toEqual(['c 1'])
    await leader.restart()
    await inSync(cluster.bootstrap, jobs.name)
    await jobs.emptied()
  })
})

it.skipIf(kafkaMissing !== null)("Kafka's console share consumer and kafka-share-groups work", async () => {
  const jobs = await createQueue(ours, ['a', 'b', 'c'])
  const { name } = jobs
  const tool = async (program, ...args) => {
    const { code, out, err } = await runKafkaTool(program, [
      `--bootstrap-server=${cluster.bootstrap[0]}`,
      ...args,
    ])
    expect(code, out + err).toBe(0)
    return out.replaceAll(/ +/g, ' ')
  }
  const groups = (...args) => tool('kafka-share-groups', `--group=${name}`, ...args)

  expect(
    await tool('kafka-console-share-consumer', `--group=${name}`, `--topic=${name}`, '--max-messages=3'),
  ).toBe('a\nb\nc\n')
  await until('the consumer has left', async () => (await jobs.describe()).state === 'Empty', 60_000)
  await jobs.emptied()
  expect(await tool('kafka-share-groups', '--list', '--state')).toContain(`${name} Empty`)
  await groups('--reset-offsets', `--topic=${name}`, '--to-earliest', '--execute')
  // Group, topic, partition, start offset, lag.
  expect(await groups('--describe')).toContain(`${name} ${name} 0 0 3`)
  expect(await groups('--delete-offsets', `--topic=${name}`)).toContain(`${name} Successful`)
  expect(await groups('--delete')).toContain('was successful')
  await expect(jobs.describe()).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
})
