import { afterAll, beforeAll, expect, it } from 'vitest'
import { silentLogger } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { transactionSuite } from './suite.ts'

let broker
beforeAll(async () => {
  broker = await startBroker({ listens: false })
})
afterAll(() => broker.close())

transactionSuite(() => broker.client({ logger: silentLogger, retryBackoffMs: 5 }))

it.each([
  [{ transactionalId: '' }, 'expected a name'],
  [{ transactionTimeoutMs: 5 }, 'transactionalId is undefined'],
  [{ transactionalId: 'a', acks: 1 }, "need acks: 'all'"],
  [{ transactionalId: 'a', transactionTimeoutMs: 0 }, 'transactionTimeoutMs'],
  [{ transactionalId: 'a', transactionProtocol: 3 }, "expected 'auto' or 1"],
])('rejects the options %j', (options, message) => {
  expect(() => broker.client().producer(options)).toThrow(message)
})

it('rejects calls that do not fit the state of the transaction', async () => {
  await using client = broker.client({ logger: silentLogger })
  const record = { topic: 'misuse', value: 'a' }
  const producer = client.producer({ transactionalId: 'misuse' })
  await expect(client.producer().beginTransaction()).rejects.toThrow('no transactionalId')
  await expect(producer.send(record)).rejects.toThrow('outside a transaction')
  await expect(producer.transaction((tx) => tx.sendOffsets(null, []))).rejects.toThrow('groupMetadata()')
  const tx = await producer.beginTransaction()
  await expect(producer.transaction(() => undefined)).rejects.toThrow('already open')
  await tx.send(record)
  await Promise.all([tx.commit(), tx.commit()])
  await expect(tx.send(record)).rejects.toThrow('already committed')
  await expect(tx.abort()).rejects.toThrow('already committed')
  const consumer = client.consumer({ group: 'misuse', topics: ['misuse'] })
  await expect(consumer.transform(producer, () => null)).rejects.toThrow("commit: 'manual'")
})
