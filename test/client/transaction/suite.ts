/** The client's transaction tests. They run unchanged against Millrace and Apache Kafka. */
import { randomUUID } from 'node:crypto'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { text, TransactionError } from '../../../src/index.ts'

/** Markers reach the partitions after the commit is acknowledged. */
const eventually = (read) => expect.poll(() => read(), { timeout: 30_000, interval: 10 })

export function transactionSuite(createClient) {
  describe.each(['auto', 1])('transaction protocol %s', (transactionProtocol) => {
    let client, admin, topic, id, producer

    const createProducer = (options = {}) =>
      client.producer({ transactionalId: id, transactionProtocol, ...options })
    const record = (value, partition = 0) => ({ topic, partition, value })
    const commit = (value, by = producer) => by.transaction((tx) => tx.send(record(value)))
    const described = async () => (await admin.describeTransactions([id]))[0]
    const groupOffsets = async () =>
      (await admin.listGroupOffsets([id]))[0].offsets.map(({ offset }) => offset)

    async function read(isolation = 'read_committed') {
      await using consumer = client.consumer({
        topics: [topic],
        from: 'beginning',
        untilEnd: true,
        isolation,
        value: text,
      })
      const values = []
      for await (const { value } of consumer) values.push(value)
      return values.sort().join('')
    }

    async function inputConsumer(values, options = {}) {
      const input = `${topic}-input`
      await admin.createTopics([{ name: input, partitions: 1 }])
      await client.producer().sendAll([...values].map((value) => ({ topic: input, value })))
      return client.consumer({
        group: id,
        topics: [input],
        from: 'beginning',
        commit: 'manual',
        isolation: 'read_committed',
        value: text,
        ...options,
      })
    }

    beforeEach(async () => {
      client = createClient()
      admin = client.admin()
      topic = randomUUID()
      id = randomUUID()
      await admin.createTopics([{ name: topic, partitions: 2, configs: { 'max.message.bytes': 1000 } }])
      producer = createProducer()
    })

    afterEach(() => client.close())

    it('shows committed records and hides open and aborted ones', async () => {
      await commit('a')
      const open = await producer.beginTransaction()
      await open.sendAll([record('X'), record('Y', 1)])
      expect(await read()).toBe('a')
      expect(await read('read_uncommitted')).toBe('XYa')
      await open.abort()
      const result = await producer.transaction((tx) => {
        tx.send(record('b'))
        tx.send(record('c', 1))
        return 42
      })
      expect(result).toBe(42)
      await eventually(read).toBe('abc')
    })

    it('bumps the epoch per commit only under KIP-890', async () => {
      for (const value of 'abc') await commit(value)
      expect((await described()).producerEpoch).toBe(transactionProtocol === 1 ? 0 : 3)
      await eventually(read).toBe('abc')
    })

    it('aborts when the callback throws', async () => {
      const failure = new Error('declined')
      const work = async (tx) => {
        await tx.send(record('X'))
        tx.send(record('Y', 1))
        throw failure
      }
      await expect(producer.transaction(work)).rejects.toBe(failure)
      await commit('a')
      await eventually(read).toBe('a')
    })

    it('loses no record after an empty commit or abort', async () => {
      await commit('a')
      await (await producer.beginTransaction()).abort()
      await commit('b')
      await producer.transaction(() => undefined)
      await commit('c')
      await eventually(read).toBe('abc')
    })

    it.each([
      ['MESSAGE_TOO_LARGE', 'Y'.repeat(2000)],
      ['CLIENT_BAD_ARGUMENT', { not: 'bytes' }],
    ])('does not commit after a failed send that was not awaited: %s', async (code, value) => {
      const work = async (tx) => {
        await tx.send(record('X'))
        tx.send(record(value, 1))
      }
      const error = await producer.transaction(work).catch((thrown) => thrown)
      expect(error).toBeInstanceOf(TransactionError)
      expect(error).toMatchObject({ kind: 'abortable', code, retriable: false, topic })
      await commit('a')
      await eventually(read).toBe('a')
    })

    it('splits an oversized batch within the transaction', async () => {
      await producer.transaction((tx) => tx.sendAll(Array(8).fill(record('a'.repeat(400)))))
      await eventually(read).toBe('a'.repeat(3200))
    })

    it.each(['commit', 'send'])('fences a zombie at its next %s', async (step) => {
      const successor = createProducer()
      const work = async (tx) => {
        await tx.send(record('X'))
        await commit('a', successor)
        if (step === 'send') await tx.send(record('Y', 1))
      }
      await expect(producer.transaction(work)).rejects.toMatchObject({
        kind: 'fatal',
        code: 'PRODUCER_FENCED',
      })
      await expect(commit('Z')).rejects.toMatchObject({ kind: 'fatal' })
      await successor.transaction((tx) => tx.send(record('b', 1)))
      await eventually(read).toBe('ab')
    })

    it('does not let an idle zombie take its ID back by aborting', async () => {
      const open = await producer.beginTransaction()
      const successor = createProducer()
      await successor.initTransactions()
      await open.abort()
      await expect(commit('X')).rejects.toMatchObject({ kind: 'fatal' })
      await commit('a', successor)
      await eventually(read).toBe('a')
    })

    it('reports a timed-out transaction as not committed', async () => {
      const work = async (tx) => {
        await tx.send(record('X'))
        await eventually(described).toMatchObject({ state: 'CompleteAbort' })
      }
      const kind = transactionProtocol === 1 ? 'fatal' : 'abortable'
      await expect(createProducer({ transactionTimeoutMs: 100 }).transaction(work)).rejects.toMatchObject({
        kind,
      })
      await commit('a')
      await eventually(read).toBe('a')
    })

    it('rejects a timeout above the maximum', async () => {
      const initializing = createProducer({ transactionTimeoutMs: 900_001 }).initTransactions()
      await expect(initializing).rejects.toMatchObject({ kind: 'fatal', code: 'INVALID_TRANSACTION_TIMEOUT' })
    })

    it('aborts the open transaction on close', async () => {
      const open = await producer.beginTransaction()
      await open.send(record('X'))
      await producer.close()
      await eventually(described).toMatchObject({ state: 'CompleteAbort' })
      await expect(open.commit()).rejects.toBeInstanceOf(TransactionError)
      await expect(commit('Y')).rejects.toMatchObject({ kind: 'fatal', code: 'CLIENT_CLOSED' })
    })

    it('commits offsets only with the transaction, and only for a current member', async () => {
      const consumer = await inputConsumer('abc')
      await consumer.records().next()
      const at = (offset) => [{ topic: `${topic}-input`, partition: 0, offset }]
      const member = consumer.groupMetadata()
      await producer.transaction((tx) => tx.sendOffsets(member, at(1)))
      const open = await producer.beginTransaction()
      await open.sendOffsets(member, at(2))
      await open.abort()
      expect(await consumer.committed()).toMatchObject([{ offset: 1 }])
      await consumer.close()
      const late = producer.transaction((tx) => tx.sendOffsets(member, at(3)))
      await expect(late).rejects.toMatchObject({
        kind: 'abortable',
        code: 'UNKNOWN_MEMBER_ID',
        retriable: true,
      })
      await producer.transaction((tx) => tx.sendOffsets(id, at(3)))
      await eventually(groupOffsets).toEqual([3])
    })

    it('transforms each record once although the handler failed', async () => {
      const consumer = await inputConsumer('abcd')
      const failing = ({ value }) => (value === 'b' ? Promise.reject(new Error('declined')) : record(value))
      await expect(consumer.transform(producer, failing)).rejects.toThrow('declined')
      const stop = new AbortController()
      const handler = ({ value }) => {
        if (value === 'd') stop.abort()
        return value === 'c' ? null : [record(value)]
      }
      await consumer.transform(producer, handler, { signal: stop.signal })
      await eventually(read).toBe('abd')
      await eventually(groupOffsets).toEqual([4])
    })

    it('commits the start position of an idle transform, which ends on close', async () => {
      const consumer = await inputConsumer('abc', { from: 'end' })
      const running = consumer.transform(producer, ({ value }) => record(value), { commitIntervalMs: 5 })
      await consumer.ready()
      await eventually(groupOffsets).toEqual([3])
      expect(() => consumer.records()).toThrow('transform is running')
      await client.close()
      await running
    })

    it('lists, describes and fences a transaction', async () => {
      const open = await producer.beginTransaction()
      await open.send(record('X', 1))
      const { producerId, ...rest } = await described()
      expect(rest).toMatchObject({
        state: 'Ongoing',
        timeoutMs: 60_000,
        partitions: [{ topic, partition: 1 }],
      })
      expect(await admin.listTransactions({ states: ['Ongoing'], producerIds: [producerId] })).toEqual([
        { transactionalId: id, producerId, state: 'Ongoing' },
      ])
      expect(await admin.describeProducers(rest.partitions)).toMatchObject([
        { producerId, transactionStartOffset: 0 },
      ])
      await admin.fenceProducers([id])
      expect(await admin.describeProducers(rest.partitions)).toMatchObject([{ transactionStartOffset: null }])
      await expect(open.commit()).rejects.toMatchObject({ kind: 'fatal' })
      await expect(admin.describeTransactions(['none'])).rejects.toMatchObject({
        code: 'TRANSACTIONAL_ID_NOT_FOUND',
      })
      await expect(admin.listTransactions({ states: ['Open'] })).rejects.toThrow("unknown state 'Open'")
    })

    it('unblocks a partition with an abort marker', async () => {
      await (await producer.beginTransaction()).send(record('X'))
      await producer.abort()
      await client.producer().send(record('a'))
      const producers = await admin.describeProducers([{ topic, partition: 0 }])
      const open = producers.find(({ transactionStartOffset }) => transactionStartOffset === 0)
      await admin.abortTransaction(open, { validateOnly: true })
      await admin.fenceProducers([id], { validateOnly: true })
      expect(await read()).toBe('')
      await admin.abortTransaction(open)
      await expect(admin.abortTransaction(open)).rejects.toMatchObject({ code: 'INVALID_TXN_STATE' })
      await eventually(read).toBe('a')
    })
  })
}
