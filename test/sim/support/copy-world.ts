/** Two simulated clusters with different defaults, every kind of state in one, and the comparison of a copy (docs/development/faults.md CP1). */
import { createHash } from 'node:crypto'
import { gunzipSync, gzipSync } from 'node:zlib'
import { expect } from 'vitest'
import { stateCopiers } from '../../../src/transfer/state/copiers.ts'
import { KINDS } from '../../../src/transfer/state/kinds.ts'
import { MirrorWorld } from './mirror-world.ts'
import { SimCluster } from './sim-cluster.ts'

const DAY_MS = 86_400_000
export const TOPICS = ['jobs', 'orders', 'table']
const SHARED = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS;User:root',
  'offsets.topic.num.partitions': 1,
  'transaction.state.log.num.partitions': 1,
  'log.retention.check.interval.ms': 1000,
}
const BUCKET = {
  'remote.log.storage.system.enable': true,
  'remote.log.storage.url': 's3://bucket/cluster',
  'remote.log.upload.max.delay.ms': 2000,
  'remote.log.manager.task.interval.ms': 200,
  'remote.log.restore.point.retention.ms': DAY_MS,
}
const EAST = { 'log.retention.ms': -1, 'log.cleanup.policy': 'compact' }
const WEST = {
  'log.retention.hours': 1,
  'log.retention.bytes': 1,
  'log.message.timestamp.type': 'LogAppendTime',
  'default.replication.factor': 1,
  'min.insync.replicas': 1,
}
const COMPARED_CONFIGS = [
  'cleanup.policy',
  'retention.ms',
  'retention.bytes',
  'max.message.bytes',
  'message.timestamp.type',
  'segment.ms',
]

export const copiers = (options = {}) => stateCopiers({ skip: [], registry: null, ...options })
export const schemaOf = (...names) =>
  JSON.stringify({
    type: 'record',
    name: 'Order',
    fields: names.map((name) => ({ name, type: 'long', default: 0 })),
  })
export const grant = (user, resourceName, more = {}) => ({
  principal: `User:${user}`,
  operation: 'READ',
  resourceType: 'TOPIC',
  resourceName,
  ...more,
})

export class CopyWorld extends MirrorWorld {
  faultCount = 0
  notes = []
  reporter = { note: async (text) => void this.notes.push(text), progress: () => ({ advance() {} }) }

  static async filled({ seed = 'copies', brokers = 1, hasBucket = false, settings = {}, target = {} } = {}) {
    const world = new CopyWorld()
    const optionsOf = (id, own) => ({
      seed,
      brokers,
      settings: {
        ...SHARED,
        ...(hasBucket && BUCKET),
        'cluster.id': `simulated-cluster-000${id}`,
        'default.replication.factor': brokers,
        'min.insync.replicas': Math.max(1, brokers - 1),
        ...own,
        ...settings,
      },
    })
    world.east = new SimCluster(optionsOf(1, EAST))
    world.simulation = world.east.simulation
    await world.east.begun()
    await world.run(world.#fill(hasBucket))
    world.west = new SimCluster({
      ...optionsOf(2, { ...WEST, ...target.settings }),
      brokers: target.brokers ?? brokers,
      beside: { simulation: world.simulation, prefix: 'w' },
    })
    await world.west.begun()
    return world
  }

  client = (cluster) => this.side(cluster).client

  async #fill(hasBucket) {
    const client = this.client(this.east)
    const admin = client.admin()
    const nowMs = Math.floor(this.side(this.east).clock.wallTimeMs())
    const configs = {
      'cleanup.policy': 'delete',
      'segment.ms': 999_999,
      ...(hasBucket && { 'remote.storage.enable': true }),
    }
    if (hasBucket) await this.sleep(3000)
    await admin.alterConfigs([{ type: 'broker', name: '', set: { 'message.max.bytes': '5000000' } }])
    await admin.createTopics(
      TOPICS.map((name) => ({ name, partitions: 2, configs: name === 'table' ? {} : configs })),
    )
    const value = await client
      .schemas()
      .serde({ subject: 'orders-value', schema: schemaOf('account', 'cents') })
    const writer = client.producer({ value, transactionalId: 'writer' })
    for (const [account, end] of ['commit', 'abort', 'commit'].entries()) {
      const transaction = await writer.beginTransaction()
      await transaction.sendAll(
        [0, 1].map((partition) => ({
          topic: 'orders',
          partition,
          value: { account, cents: 1999 },
          timestamp: nowMs - 30 * DAY_MS,
        })),
      )
      await transaction[end]()
    }
    await writer.close()
    await admin.alterGroupOffsets('billing', [{ topic: 'orders', partition: 0, offset: 4, metadata: 'm' }])
    await admin.configureQueue('workers', { from: 'beginning', delays: true })
    const jobs = ['trimmed', 'later', 'done', 'done'].map((job) => ({
      topic: 'jobs',
      partition: 0,
      value: job,
      timestamp: nowMs - 30 * DAY_MS,
      headers: job === 'later' ? { 'millrace-not-before': `${nowMs + DAY_MS}` } : {},
    }))
    await client.producer().sendAll([...jobs, { topic: 'table', key: 'k', value: 'v' }])
    await admin.deleteRecords([{ topic: 'jobs', partition: 0, before: 1 }])
    expect(await this.work(this.east)).toEqual(['done', 'done'])
    for (const [user, topic] of [
      ['alice', 'orders'],
      ['bob', 'jobs'],
      ['carol', 'table'],
    ]) {
      await admin.setUser(user, { password: user, mechanism: 'SCRAM-SHA-256' })
      await admin.createAcls([grant(user, topic)])
      await admin.alterQuotas({ user }, { producerByteRate: 1000, controllerMutationRate: 3 })
      await client.keys().put(`config/${user}`, 'on')
    }
    await admin.alterQuotas({ ip: '192.0.2.1' }, { connectionCreationRate: 5 })
  }

  /** The jobs that a worker gets within a few seconds. */
  async work(cluster) {
    const jobs = []
    const queue = this.client(cluster).queue({ group: 'workers', topics: ['jobs'] })
    const running = queue.run(({ value }) => void jobs.push(Buffer.from(value).toString()))
    await queue.ready()
    await this.sleep(3000)
    await Promise.all([queue.close(), running])
    return jobs
  }

  /** By kind. */
  async stateOf(cluster) {
    const state = {}
    for (const kind of KINDS)
      state[kind.name] = (await this.run(kind.list(this.client(cluster), {})))
        .map((item) => `${kind.idOf(item)} ${kind.digestOf(item)}`)
        .sort()
    return state
  }

  /** All that applications and operators see. */
  async viewOf(cluster) {
    const admin = this.admin(cluster)
    const view = await this.stateOf(cluster)
    for (const { name, replicationFactor } of await this.run(admin.listTopics())) {
      const [{ configs }] = await this.run(
        admin.describeConfigs([{ type: 'topic', name }], { keys: COMPARED_CONFIGS }),
      )
      view[`topic ${name}`] = {
        replicationFactor,
        configs: configs.map((one) => `${one.name}=${one.value}`),
        records: await this.read(cluster, name),
      }
    }
    view.decoded = await this.run(this.decode(cluster))
    return view
  }

  async decode(cluster) {
    const client = this.client(cluster)
    const consumer = client.consumer({
      topics: ['orders'],
      from: 'beginning',
      untilEnd: true,
      isolation: 'read_committed',
      value: await client.schemas().deserializer(),
      onDeserializeError: 'skip',
    })
    const values = []
    for await (const { value } of consumer) values.push(JSON.stringify(value))
    await consumer.close()
    return values.sort()
  }

  /** Runs `work` while one broker after another loses its power. A failure is followed by another attempt, as by an operator. */
  async underFaults(clusters, work) {
    const { random } = this.simulation.env('faults')
    let isDone = false
    const disturb = async () => {
      for (let left = 4; left > 0 && !isDone; left--) {
        await this.sleep(random.below(60))
        const cluster = clusters[random.below(clusters.length)]
        const host = cluster.hosts[random.below(cluster.hosts.length)]
        cluster.kill(host, 'power cut')
        this.faultCount++
        await this.sleep(random.below(3000))
        await cluster.revive(host)
      }
    }
    const attempts = async () => {
      for (let attempt = 1; ; attempt++) {
        try {
          return await work(attempt)
        } catch (error) {
          if (attempt === 10 || typeof error.code !== 'string') throw error
          await this.sleep(2000)
        }
      }
    }
    const [result] = await this.run(
      Promise.all([attempts().finally(() => (isDone = true)), disturb()]),
      600_000,
    )
    for (const cluster of clusters) await cluster.untilWhole()
    return result
  }
}

/** A backup's directory without real I/O, which a simulation cannot wait for. */
export function memoryDirectory(files = new Map()) {
  const collect = async (chunks) => {
    const all = []
    for await (const chunk of chunks) all.push(chunk)
    return Buffer.concat(all)
  }
  const through = (convert) =>
    async function* (chunks) {
      yield convert(await collect(chunks))
    }
  return {
    path: 'memory',
    stat: async (name) => (name === '' ? 'directory' : (files.get(name)?.length ?? null)),
    async *read(name) {
      yield files.get(name)
    },
    create: async () => [...files.keys()],
    write: async (name, chunks) => void files.set(name, await collect(chunks)),
    sync: async () => undefined,
    discard: async () => files.clear(),
    gzip: through(gzipSync),
    gunzip: through(gunzipSync),
    sha256: () => createHash('sha256'),
  }
}
