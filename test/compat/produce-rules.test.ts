/** The expected results in test/broker/support/produce-cases.ts are those of Apache Kafka. */
import { expect, it } from 'vitest'
import { nodeEnv } from '../../src/env/node/index.ts'
import { loadCodec } from '../../src/records/compression/codec-set.ts'
import { kafkaCases, runCase, TOPICS } from '../broker/support/produce-cases.ts'
import { RawClient } from '../support/raw-client.ts'
import { kafkaMissing, startKafka } from './kafka/kafka.ts'

it.skipIf(kafkaMissing !== null)('Kafka validates produced records as Millrace does', async () => {
  const kafka = await startKafka()
  const options = { timeoutMs: 60_000, messageBytesMax: 2 ** 24, sendHighWaterBytes: 2 ** 20 }
  const client = new RawClient(await nodeEnv().network.connect(`tcp://${kafka.bootstrap[0]}`, options))
  const now = Date.now()
  for (const [name, settings] of Object.entries(TOPICS)) {
    const configs = Object.entries(settings).map(([key, value]) => ({ name: key, value }))
    const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs }]
    await client.call('CreateTopics', 7, { topics, timeoutMs: 60_000 })
    // Kafka responds before the partition has a leader.
    await expect
      .poll(() => runCase(client, now, ['', name, [{}], {}], null), { timeout: 60_000 })
      .toMatch(/^(max|append)/)
  }
  for (const codec of [
    null,
    ...(await Promise.all(['gzip', 'snappy', 'lz4', 'zstd'].map((name) => loadCodec(name)))),
  ]) {
    for (const row of kafkaCases(now)) {
      expect.soft(await runCase(client, now, row, codec), `${row[0]}, ${codec?.name}`).toBe(row[4])
    }
  }
  client.close()
  await kafka.stop()
})
