/** Kafka's tools administer a group's offsets and decode `__consumer_offsets`. */
import { expect, test } from 'vitest'
import { Client } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { kafkaMissing, runKafkaTool } from '../kafka/kafka.ts'

test.skipIf(kafkaMissing !== null)(
  'kafka-consumer-groups resets, describes and deletes offsets',
  { timeout: 180_000 },
  async () => {
    const { bootstrap } = await BrokerProcess.forTest({
      directory: temporaryDirectory('groups'),
      settings: { 'offsets.topic.num.partitions': '1' },
    })
    await using client = new Client({ bootstrap })
    await using producer = client.producer()
    await client.admin().createTopics([{ name: 'orders', partitions: 2 }])
    await producer.sendAll(['a', 'b', 'c'].map((value) => ({ topic: 'orders', partition: 0, value })))
    const tool = async (name, ...args) => {
      const { code, out, err } = await runKafkaTool(name, [`--bootstrap-server=${bootstrap}`, ...args])
      expect(code, err).toBe(0)
      return out.replaceAll(/ +/g, ' ')
    }
    const groups = (...args) => tool('kafka-consumer-groups', '--group=billing', ...args)

    await groups('--reset-offsets', '--topic=orders', '--to-offset=1', '--execute')
    expect(await groups('--delete-offsets', '--topic=orders:1')).toContain('orders 1 Successful')
    // Group, topic, partition, committed offset, log end offset, lag.
    expect((await groups('--describe')).match(/billing orders( \d+){4}/g)).toEqual(['billing orders 0 1 3 2'])
    expect(await tool('kafka-groups', '--list')).toContain('billing Classic')

    const stored = await tool(
      'kafka-console-consumer',
      '--topic=__consumer_offsets',
      // Without a partition the tool joins a group, whose records can arrive first.
      '--partition=0',
      '--offset=earliest',
      '--max-messages=3',
      '--formatter=org.apache.kafka.tools.consumer.OffsetsMessageFormatter',
    )
    expect(stored).toContain(
      '{"group":"billing","topic":"orders","partition":0}},"value":{"version":4,"data":{"offset":1,',
    )

    await groups('--delete')
    expect((await client.admin().listGroups()).map(({ groupId }) => groupId)).not.toContain('billing')
  },
)
