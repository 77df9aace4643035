/** kafka-transactions against a broker process with one open and one hanging transaction. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { batch, someRecords, TRANSACTIONAL } from '../differential/batches.ts'
import { kafkaMissing, runKafkaTool } from '../kafka/kafka.ts'
import { readValues, request } from '../support/inspect.ts'

const HANGING_PRODUCER_ID = 777_777

describe.skipIf(kafkaMissing !== null)('kafka-transactions', { timeout: 240_000 }, () => {
  let broker, client, transaction

  beforeAll(async () => {
    broker = await BrokerProcess.start({
      directory: temporaryDirectory('transaction-tool'),
      settings: {
        'transaction.partition.verification.enable': 'false',
        'transaction.state.log.num.partitions': '3',
      },
    })
    client = new Client({ bootstrap: broker.bootstrap })
    await client.admin().createTopics(['open', 'hanging'].map((name) => ({ name, partitions: 1 })))
    // Both are hours old, but the coordinator knows only the first.
    const [{ timestamp }] = someRecords(1)
    transaction = await client
      .producer({ transactionalId: 'billing', transactionTimeoutMs: 900_000 })
      .beginTransaction()
    await transaction.send({ topic: 'open', value: 'uncommitted', timestamp })
    const records = batch(someRecords(1), {
      attributes: TRANSACTIONAL,
      producerId: HANGING_PRODUCER_ID,
      producerEpoch: 0,
      sequence: 0,
    })
    const { responses } = await request(broker.bootstrap, 'Produce', 9, {
      transactionalId: 'lost',
      acks: -1,
      timeoutMs: 30_000,
      topicData: [{ name: 'hanging', partitionData: [{ index: 0, records }] }],
    })
    expect(responses[0].partitionResponses[0].errorCode).toBe(0)
    await using producer = client.producer()
    await producer.sendAll(['open', 'hanging'].map((topic) => ({ topic, value: 'blocked' })))
  })
  afterAll(async () => {
    await client?.close()
    await broker?.kill()
  })

  /** The rows of the table that the tool prints. */
  async function run(flags) {
    const { code, out, err } = await runKafkaTool('org.apache.kafka.tools.TransactionsCommand', [
      '--bootstrap-server',
      broker.bootstrap,
      ...flags.split(' '),
    ])
    expect(code, `${out}${err}`).toBe(0)
    const [header, ...rows] = out
      .trim()
      .split('\n')
      .map((line) => line.trim().split(/\s+/))
    return rows.map((row) => Object.fromEntries(header.map((name, index) => [name, row[index]])))
  }

  it('finds and aborts the hanging transaction', async () => {
    expect(await readValues(client, 'hanging')).toEqual([])
    expect(await run('find-hanging --broker-id 1')).toMatchObject([
      { Topic: 'hanging', Partition: '0', ProducerId: String(HANGING_PRODUCER_ID), StartOffset: '0' },
    ])

    await run('abort --topic hanging --partition 0 --start-offset 0')

    expect(await readValues(client, 'hanging')).toEqual(['blocked'])
    expect(await run('find-hanging --broker-id 1')).toEqual([])
  })

  it('lists, describes and terminates the open transaction', async () => {
    const listed = await run('list')
    expect(listed).toMatchObject([{ TransactionalId: 'billing', TransactionState: 'Ongoing' }])
    const { ProducerId } = listed[0]
    expect(await run('describe --transactional-id billing')).toMatchObject([
      { ProducerId, TransactionTimeoutMs: '900000', TopicPartitions: 'open-0' },
    ])
    expect(await run('describe-producers --topic open --partition 0')).toContainEqual(
      expect.objectContaining({ ProducerId, CurrentTransactionStartOffset: '0' }),
    )

    await run('forceTerminateTransaction --transactionalId billing')

    await expect.poll(() => readValues(client, 'open'), { timeout: 30_000 }).toEqual(['blocked'])
    await expect(transaction.commit()).rejects.toMatchObject({ kind: 'fatal' })
  })
})
