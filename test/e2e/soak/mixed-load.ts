/** A steady load on most features. It keeps creating connections, producers, groups and topics, which a broker must forget again. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:https'
import { setTimeout as pause } from 'node:timers/promises'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { Client } from '../../../src/index.ts'
import { securityMode } from '../../support/security-mode.ts'

const RETAINED = { 'retention.ms': 600_000, 'segment.ms': 120_000 }
const CODECS = ['none', 'lz4', 'snappy', 'gzip']
const padding = (bytes) => randomBytes(bytes / 2).toString('hex')

export class MixedLoad {
  /** By activity: how often it succeeded, and the messages of its failures. */
  tallies = {}
  /** Records that were acknowledged and have not been read. */
  unread = new Set()
  /** Records of aborted transactions that were read, and readers that failed. */
  violations = []
  #read = new Set()
  #writers = []
  #isStopped = false
  #bootstrap
  #client

  constructor(bootstrap) {
    this.#bootstrap = bootstrap
    this.#client = this.#connect()
  }

  async start() {
    const admin = this.#client.admin()
    await admin.createTopics([
      { name: 'events', partitions: 6, configs: RETAINED },
      { name: 'inbox', partitions: 1, configs: RETAINED },
      { name: 'jobs', partitions: 3, configs: RETAINED },
      { name: 'table', partitions: 1, configs: { 'cleanup.policy': 'compact', 'segment.ms': 60_000 } },
    ])
    await admin.createQueue('jobs', { retryBackoffMs: 200, deliveryLimit: 10 })
    this.#startReaders()
    this.#startWriters()
    this.#repeat('HTTP', 3000, (n) => this.#postAndFollow(n))
    this.#repeat('short-lived client', 10_000, (n) => this.#useNewTopic(n))
    this.#repeat('kafkajs', 10_000, (n) => this.#sendWithKafkaJs(n))
  }

  async stopWriters() {
    this.#isStopped = true
    await Promise.all(this.#writers)
  }

  async close() {
    this.#isStopped = true
    await this.#client.close()
  }

  #connect(scheme = '') {
    return new Client({ bootstrap: this.#bootstrap.map((each) => scheme + each), ...securityMode.client })
  }

  #repeat(name, pauseMs, step) {
    const tally = (this.tallies[name] = { count: 0, failures: [] })
    const loop = async () => {
      for (let n = 0; !this.#isStopped; n++) {
        await step(n).then(
          () => tally.count++,
          (error) => tally.failures.push(error.message),
        )
        await pause(pauseMs)
      }
    }
    this.#writers.push(loop())
  }

  #acknowledge(key) {
    if (!this.#read.delete(key)) this.unread.add(key)
  }

  #receive(record) {
    const key = String(record.key)
    if (key.startsWith('aborted')) this.violations.push(`Read ${key}`)
    if (!this.unread.delete(key)) this.#read.add(key)
  }

  #startReaders() {
    const onFailure = (error) => this.violations.push(`A reader failed: ${error.message}`)
    this.#client
      .consumer({ group: 'readers', topics: ['events'], from: 'beginning', isolation: 'read_committed' })
      .run((record) => this.#receive(record))
      .catch(onFailure)
    const work = (job) => {
      if (job.offset % 5 === 0 && job.deliveryCount === 1) throw new Error('The first attempt fails')
      this.#receive(job)
    }
    this.#client
      .queue({ group: 'jobs', topics: ['jobs'] })
      .run(work, { onError: () => undefined })
      .catch(onFailure)
  }

  #startWriters() {
    const client = this.#client
    const producers = CODECS.map((compression) => client.producer({ compression }))
    const send = async (n, topic, key, options) => {
      await producers[n % CODECS.length].send({ topic, key, value: padding(1024) }, options)
      if (topic !== 'table') this.#acknowledge(key)
    }
    const times = (length, step) => Promise.all(Array.from({ length }, (_, index) => step(index)))
    this.#repeat('produce', 1000, (n) => times(200, (i) => send(n, 'events', `event ${n}.${i}`)))
    this.#repeat('compacted', 2000, (n) => times(50, (i) => send(n, 'table', `row ${(n * 50 + i) % 1000}`)))
    this.#repeat('jobs', 2000, (n) =>
      times(20, (i) => send(n, 'jobs', `job ${n}.${i}`, i === 0 ? { notBefore: Date.now() + 5000 } : {})),
    )
    const transactional = client.producer({ transactionalId: 'soak' })
    const rollback = new Error('The transaction is rolled back')
    this.#repeat('transaction', 2000, async (n) => {
      const key = `${n % 4 === 0 ? 'aborted' : 'committed'} ${n}`
      try {
        await transactional.transaction(async (tx) => {
          await tx.send({ topic: 'events', key, value: '' })
          if (n % 4 === 0) throw rollback
        })
        this.#acknowledge(key)
      } catch (error) {
        if (error !== rollback) throw error
      }
    })
    this.#repeat('lock', 2000, (n) =>
      client.lock('soak', ({ signal, token }) =>
        client.keys().put(`key/${n % 10}`, padding(65_536), { signal, token }),
      ),
    )
  }

  /** Through the last broker, which is never restarted. */
  async #postAndFollow(n) {
    const { username, password } = securityMode.client.sasl
    const open = async (path, body) => {
      const sent = request(`https://${this.#bootstrap.at(-1)}${path}`, {
        ...securityMode.tls,
        method: body === undefined ? 'GET' : 'POST',
        headers: { 'Content-Type': 'application/json' },
        auth: `${username}:${password}`,
        signal: AbortSignal.timeout(60_000),
        agent: false,
      })
      const [response] = await once(sent.on('error', () => undefined).end(body), 'response')
      if (response.statusCode >= 300) throw new Error(`HTTP ${response.resume().statusCode} from ${path}`)
      return response
    }
    if (n % 5 === 0) await (await open('/metrics')).toArray()
    const stream = await open(`/topics/inbox/events?key=user-${n}`)
    try {
      await (await open(`/topics/inbox?key=user-${n}`, '"hello"')).toArray()
      for await (const chunk of stream) if (chunk.includes('hello')) return
      throw new Error('The stream ended without the record')
    } finally {
      stream.destroy()
    }
  }

  async #useNewTopic(n) {
    const client = this.#connect(n % 2 === 0 ? '' : 'wss://')
    const topic = `temporary-${n}`
    try {
      await client.admin().createTopics([{ name: topic, partitions: 1 }], { ifNotExists: true })
      await client.producer().send({ topic, value: 'once' })
      const stop = new AbortController()
      await client
        .consumer({ group: topic, topics: [topic], from: 'beginning' })
        .run(() => stop.abort(), { signal: stop.signal })
    } finally {
      await client.close()
      await this.#client.admin().deleteTopics([topic])
    }
  }

  async #sendWithKafkaJs(n) {
    const kafka = new Kafka({
      ...securityMode.kafkajs,
      brokers: this.#bootstrap,
      logLevel: logLevel.NOTHING,
      connectionTimeout: 10_000,
    })
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    try {
      await producer.connect()
      await producer.send({ topic: 'events', messages: [{ key: `kafkajs ${n}`, value: '' }] })
      this.#acknowledge(`kafkajs ${n}`)
    } finally {
      await producer.disconnect()
    }
  }
}
