/** Transactions with other clients, on one shared cluster of three broker processes. */
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished } from 'vitest'
import { Client } from '../../src/index.ts'
import { webSocketSocketFactory } from '../../src/kafkajs.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { KafkajsDriver } from './drivers/kafkajs.ts'
import { cell } from './support/cell.ts'
import { goClient } from './support/go-client.ts'
import { readValues, request } from './support/inspect.ts'
import { javaClient } from './support/java-client.ts'
import { librdkafkaClient } from './support/librdkafka-client.ts'

const CLIENTS = [
  { name: 'Java client, group.protocol=classic', ...javaClient },
  { name: 'Java client, group.protocol=consumer', protocol: 'consumer', ...javaClient },
  { name: 'librdkafka', ...librdkafkaClient() },
  { name: 'franz-go', ...goClient('franz') },
  { name: 'Sarama', ...goClient('sarama') },
  { name: 'kafkajs', missing: null, sendsEndTxnOnce: true, open: (settings) => new KafkajsDriver(settings) },
  {
    name: 'kafkajs over WebSocket',
    missing: null,
    sendsEndTxnOnce: true,
    open: (settings) => new KafkajsDriver(settings, webSocketSocketFactory()),
  },
]
const PARTITIONS = [0, 1, 2]

let cluster
let ours
let topicCount = 0

beforeAll(async () => {
  cluster = await ClusterProcesses.start({
    directory: temporaryDirectory('compat-transactions'),
    settings: {
      'group.initial.rebalance.delay.ms': '0',
      'group.consumer.heartbeat.interval.ms': '500',
      'offsets.topic.num.partitions': '3',
      'transaction.state.log.num.partitions': '3',
    },
  })
  ours = new Client({ bootstrap: [...cluster.bootstrap] })
})
afterAll(async () => {
  await ours?.close()
  await cluster?.kill()
})

async function createTopic(partitions = PARTITIONS.length) {
  const name = `topic-${++topicCount}`
  await ours.admin().createTopics([{ name, partitions, replicationFactor: 3 }])
  await inSync(cluster.bootstrap, name)
  return name
}

/** Opens a transaction with one record in every partition. */
const send = (driver, topic, value) =>
  driver.do('txn_send', { topic, records: PARTITIONS.map((partition) => ({ partition, value })) })

const inEveryPartition = (...values) => PARTITIONS.flatMap(() => values)

/** Polls, because markers are written after EndTxn has returned. */
const expectCommitted = (topic, values) =>
  expect.poll(() => readValues(ours, topic), { timeout: 30_000, interval: 200 }).toEqual(values)

/** Until every live broker names a new coordinator, and that one has loaded the transaction. */
async function failedOver(id, deadNodeId) {
  const live = cluster.bootstrap.filter((_, index) => cluster.nodeIds[index] !== deadNodeId)
  await until('the new coordinator has loaded', async () => {
    for (const address of live) {
      const { errorCode, nodeId } = await request(address, 'FindCoordinator', 2, { key: id, keyType: 1 })
      if (errorCode !== 0 || nodeId === deadNodeId) return false
      const { transactionStates } = await request(cluster.bootstrap[nodeId - 1], 'DescribeTransactions', 0, {
        transactionalIds: [id],
      })
      if (transactionStates[0].errorCode !== 0) return false
    }
    return true
  })
}

for (const client of CLIENTS) {
  describe(client.name, { timeout: 120_000 }, () => {
    let driver
    const open = () =>
      client.open({
        bootstrap: cluster.bootstrap,
        protocol: client.protocol ?? 'classic',
        readCommitted: true,
      })

    beforeAll(() => {
      driver = open()
    })
    afterAll(() => driver?.end())
    afterEach(({ task }) => {
      if (task.result?.state === 'fail')
        console.error([...driver.log.slice(-15), ...cluster.complaints.slice(-15)].join('\n'))
    })

    cell(client, 'commit and abort', async () => {
      const topic = await createTopic()
      await driver.do('txn_init', { id: topic })
      await send(driver, topic, 'first')
      await driver.do('txn_end', { commit: true })
      await send(driver, topic, 'aborted')
      await driver.do('txn_end', { commit: false })
      await send(driver, topic, 'last')

      expect(await readValues(ours, topic, 'read_uncommitted')).toEqual(
        inEveryPartition('first', 'aborted', 'last'),
      )
      expect(await readValues(ours, topic)).toEqual(inEveryPartition('first'))
      await driver.do('txn_end', { commit: true })

      await expectCommitted(topic, inEveryPartition('first', 'last'))
      const read = await driver.do('read', { topic, partition: 1, from: { offset: 0 }, count: 2 })
      expect(read.map(({ value }) => value)).toEqual(['first', 'last'])
    })

    cell(client, 'fencing', async () => {
      const topic = await createTopic()
      const zombie = open()
      onTestFinished(() => zombie.end())
      await zombie.do('txn_init', { id: topic })
      await send(zombie, topic, 'zombie')

      await driver.do('txn_init', { id: topic })
      await send(driver, topic, 'successor')
      await expect(zombie.do('txn_end', { commit: true })).rejects.toThrow(/fence|old epoch/i)
      await driver.do('txn_end', { commit: true })

      await expectCommitted(topic, inEveryPartition('successor'))
    })

    cell(client, 'offsets', async () => {
      const [topic, target] = [await createTopic(1), await createTopic(1)]
      await using producer = ours.producer()
      await producer.sendAll([...'abcdef'].map((value) => ({ topic, value })))

      for (const commit of [true, false, true])
        await driver.do('txn_copy', { id: topic, group: topic, topic, target, count: 2, commit })

      await expectCommitted(target, [...'abcd'])
      expect(await readValues(ours, target, 'read_uncommitted')).toEqual([...'abcdcd'])
    })

    cell(client, 'coordinator failover', async () => {
      const topic = await createTopic()
      await driver.do('txn_init', { id: topic })
      await send(driver, topic, 'before')
      await inSync(cluster.bootstrap, '__transaction_state')
      const { nodeId } = await request(cluster.bootstrap[0], 'FindCoordinator', 2, { key: topic, keyType: 1 })

      await cluster.broker(nodeId).kill()
      onTestFinished(async () => {
        await cluster.broker(nodeId).restart()
        await inSync(cluster.bootstrap, topic)
      })
      // kafkajs fails the commit even on a retriable error, such as COORDINATOR_LOAD_IN_PROGRESS.
      if (client.sendsEndTxnOnce) await failedOver(topic, nodeId)
      await driver.do('txn_end', { commit: true })
      await send(driver, topic, 'after')
      await driver.do('txn_end', { commit: true })

      await expectCommitted(topic, inEveryPartition('before', 'after'))
    })
  })
}
