/** kafkajs, in the process of the test. Of codecs it brings gzip alone and takes the others as plug-ins: here, ours. */
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { inspect } from 'node:util'
import kafkajs, {
  Kafka,
  logLevel,
  Partitioners,
  type Admin,
  type Consumer,
  type ISocketFactory,
  type KafkaConfig,
  type Producer,
  type SASLOptions,
  type Transaction,
} from 'kafkajs'
import { loadCodec } from '../../../src/records/compression/codec-set.ts'
import type { Security, Settings } from '../support/driver.ts'
import { byPartition, Inbox, LocalDriver, waitFor, type Handlers } from '../support/local-driver.ts'

const { CompressionCodecs, CompressionTypes } = kafkajs
const { version } = createRequire(import.meta.url)('kafkajs/package.json') as { version: string }

/** What a batch may inflate to, in bytes. */
const BATCH_BYTES_MAX = 16 * 1024 * 1024
const TYPES = {
  none: CompressionTypes.None,
  gzip: CompressionTypes.GZIP,
  snappy: CompressionTypes.Snappy,
  lz4: CompressionTypes.LZ4,
  zstd: CompressionTypes.ZSTD,
}
/** Its types know the ids alone. */
const plugIns: Record<number, unknown> = CompressionCodecs
for (const name of ['snappy', 'lz4', 'zstd'] as const) {
  const codec = await loadCodec(name)
  plugIns[TYPES[name]] = () => ({
    compress: async ({ buffer }: { buffer: Buffer }) => Buffer.from(codec.compress(buffer)),
    decompress: async (bytes: Buffer) => Buffer.from(codec.decompress(bytes, BATCH_BYTES_MAX)),
  })
}

/** A consumer that is closed waits for the fetch under way, which the broker holds back for as long as it is let. */
const QUICK = { maxWaitTimeInMs: 100 }
/** Often enough to last through a change of leader. */
const RETRY = { initialRetryTime: 50, maxRetryTime: 500, retries: 40 }

function securityConfig(security: Security): KafkaConfig {
  const { address, caFile, identityFile, mechanism, username, password, token } = security
  // The default threshold of 10 s is longer than the sessions in the tests.
  const config: KafkaConfig = {
    brokers: [address],
    connectionTimeout: 10_000,
    reauthenticationThreshold: 1500,
  }
  const identity = identityFile === undefined ? undefined : readFileSync(identityFile)
  if (caFile !== undefined) config.ssl = { ca: readFileSync(caFile), key: identity, cert: identity }
  if (token !== undefined)
    config.sasl = { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: token }) }
  else if (mechanism !== undefined)
    config.sasl = { mechanism: mechanism.toLowerCase(), username, password } as SASLOptions
  return config
}

export class KafkajsDriver extends LocalDriver {
  readonly #config: KafkaConfig
  #kafka: Kafka
  #admin: Admin
  #transactional: Producer | null = null
  #transaction: Transaction | null = null
  readonly #producers = new Map<boolean, Producer>()
  #isAdminConnected = false
  #consumer: Consumer | null = null
  #inbox = new Inbox()
  #owned: readonly number[] = []
  #topic = ''
  readonly #autoCommit: boolean

  /** @param socketFactory - Undefined: kafkajs's own, over TCP. */
  constructor({ bootstrap }: Settings, socketFactory?: ISocketFactory, { autoCommit = false } = {}) {
    super()
    this.#autoCommit = autoCommit
    this.#config = {
      brokers: [...bootstrap],
      logLevel: logLevel.WARN,
      logCreator: () => (entry) => this.log.push(JSON.stringify(entry.log)),
      retry: RETRY,
      ...(socketFactory === undefined ? {} : { socketFactory }),
    }
    this.#kafka = new Kafka(this.#config)
    this.#admin = this.#kafka.admin()
  }

  protected readonly handlers: Handlers = {
    connect: async () => {
      const { brokers } = await (await this.#connectedAdmin()).describeCluster()
      return { version, brokers: brokers.map(({ nodeId }) => nodeId) }
    },
    create_topic: async ({ topic, partitions: numPartitions, replicas: replicationFactor }) => {
      const admin = await this.#connectedAdmin()
      await admin.createTopics({ topics: [{ topic, numPartitions, replicationFactor }] })
      return null
    },
    describe_topic: async ({ topic }) => {
      const admin = await this.#connectedAdmin()
      if (!(await admin.listTopics()).includes(topic)) return null
      return (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0]!.partitions.length
    },
    delete_topic: async ({ topic }) => {
      await (await this.#connectedAdmin()).deleteTopics({ topics: [topic] })
      return null
    },
    produce: async ({ topic, codec, idempotent, records }) => {
      const producer = await this.#producer(idempotent)
      const offsets = records.map((): number | null => null)
      const dropped: number[] = []
      // A request for each partition: of one to several leaders it forgets, when one of them dies, what the others took.
      const sends = Array.from(byPartition(records), async ([partition, indexes]) => {
        const messages = indexes.map((index) => ({ partition, value: records[index]!.value }))
        const [answer] = await producer.send({ topic, messages, compression: TYPES[codec] })
        if (answer === undefined) {
          dropped.push(partition)
          return
        }
        const base = Number(answer.baseOffset)
        for (const [at, index] of indexes.entries()) offsets[index] = base < 0 ? -1 : base + at
      })
      for (const result of await Promise.allSettled(sends))
        if (result.status === 'rejected') this.log.push(inspect(result.reason))
      // When two brokers die together, kafkajs can give a third the ID of one of them, also on Kafka. That producer never again
      // sends the third broker's records, and its sends resolve without a result.
      if (dropped.length > 0) {
        this.log.push(`Replacing the producer, which dropped the records of partitions ${dropped.join()}`)
        this.#producers.delete(idempotent)
        await producer.disconnect()
      }
      return offsets
    },
    read: async ({ topic, partition, from, count }) => {
      const consumer = this.#kafka.consumer({ groupId: `reader-${randomUUID()}`, ...QUICK })
      const inbox = new Inbox()
      const offset =
        'offset' in from ? String(from.offset) : await this.#offsetAt(topic, partition, from.time)
      await this.#run(consumer, topic, (record) => {
        if (record.partition === partition) inbox.push(record)
      })
      consumer.seek({ topic, partition, offset })
      const records = await inbox.take(count, 30_000)
      await consumer.disconnect()
      return records
    },
    join: async ({ group, topic }) => {
      this.#inbox = new Inbox()
      this.#topic = topic
      const consumer = this.#kafka.consumer({
        ...{ groupId: group, heartbeatInterval: 500, sessionTimeout: 10_000, rebalanceTimeout: 10_000 },
        ...QUICK,
        retry: { ...RETRY, restartOnFailure: async () => true },
      })
      consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
        this.#owned = payload.memberAssignment[topic] ?? []
      })
      this.#consumer = consumer
      await this.#run(consumer, topic, (record) => this.#inbox.push(record))
      return null
    },
    owned: async ({ count, ms }) => {
      await waitFor(() => this.#owned.length === count, ms)
      return this.#owned
    },
    take: ({ count, ms }) => this.#inbox.take(count, ms),
    commit: async () => {
      const offsets = Array.from(this.#inbox.taken, ([partition, offset]) => ({
        ...{ topic: this.#topic, partition, offset: String(offset) },
      }))
      await this.#consumer!.commitOffsets(offsets)
      return null
    },
    secure: async ({ security }) => {
      await this.end()
      this.#producers.clear()
      this.#kafka = new Kafka({ ...this.#config, ...securityConfig(security) })
      this.#admin = this.#kafka.admin()
      this.#isAdminConnected = false
      return null
    },
    txn_init: async ({ id }) => {
      await this.#transactional?.disconnect()
      this.#transactional = this.#kafka.producer({
        createPartitioner: Partitioners.DefaultPartitioner,
        transactionalId: id,
        maxInFlightRequests: 1,
        retry: RETRY,
      })
      await this.#transactional.connect()
      // kafkajs sends InitProducerId when its first transaction begins.
      this.#transaction = await this.#transactional.transaction()
      return null
    },
    txn_send: async ({ topic, records }) => {
      this.#transaction ??= await this.#transactional!.transaction()
      await this.#transaction.send({
        topic,
        messages: records.map(({ partition, value }) => ({ partition, value })),
      })
      return null
    },
    txn_end: async ({ commit }) => {
      await (commit ? this.#transaction!.commit() : this.#transaction!.abort())
      this.#transaction = null
      return null
    },
    txn_copy: async ({ id, group, topic, target, count, commit }) => {
      await this.do('txn_init', { id })
      await this.do('join', { group, topic })
      await this.do('txn_send', { topic: target, records: await this.#inbox.take(count, 30_000) })
      const partitions = Array.from(this.#inbox.taken, ([partition, offset]) => ({
        partition,
        offset: String(offset),
      }))
      await this.#transaction!.sendOffsets({ consumerGroupId: group, topics: [{ topic, partitions }] })
      await this.do('txn_end', { commit })
      return this.do('leave', {})
    },
    leave: async () => {
      await this.#consumer?.disconnect()
      this.#consumer = null
      return null
    },
  }

  async end(): Promise<void> {
    await this.#consumer?.disconnect()
    await Promise.all(Array.from(this.#producers.values(), (producer) => producer.disconnect()))
    await this.#transactional?.disconnect()
    await this.#admin.disconnect()
  }

  async #run(
    consumer: Consumer,
    topic: string,
    onRecord: (record: { partition: number; offset: number; value: string }) => void,
  ): Promise<void> {
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      autoCommit: this.#autoCommit,
      eachMessage: async ({ partition, message: { offset, value } }) =>
        onRecord({ partition, offset: Number(offset), value: value!.toString() }),
    })
  }

  async #offsetAt(topic: string, partition: number, time: number): Promise<string> {
    const found = await (await this.#connectedAdmin()).fetchTopicOffsetsByTimestamp(topic, time)
    return found.find((each) => each.partition === partition)!.offset
  }

  async #connectedAdmin(): Promise<Admin> {
    if (!this.#isAdminConnected) await this.#admin.connect()
    this.#isAdminConnected = true
    return this.#admin
  }

  async #producer(idempotent: boolean): Promise<Producer> {
    const known = this.#producers.get(idempotent)
    if (known !== undefined) return known
    const createPartitioner = Partitioners.DefaultPartitioner
    const producer = this.#kafka.producer({
      createPartitioner,
      idempotent,
      maxInFlightRequests: 1,
      retry: RETRY,
    })
    this.#producers.set(idempotent, producer)
    try {
      await producer.connect()
    } catch (error) {
      // kafkajs does not repeat a failed connect, so the next call needs a new producer.
      this.#producers.delete(idempotent)
      await producer.disconnect()
      throw error
    }
    return producer
  }
}
