/** Two simulated clusters, and the mirror's instances and commands between them. */
import { expect } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { failOver } from '../../../src/mirror/fail-over.ts'
import { readRange } from '../../../src/mirror/compare-logs.ts'
import { resyncTopics } from '../../../src/mirror/resync-topics.ts'
import { returnTopics } from '../../../src/mirror/return-topics.ts'
import { runMirror } from '../../../src/mirror/run-mirror.ts'
import { partitionsOf, Side } from '../../../src/mirror/side.ts'
import { cancelSwitch, switchOver } from '../../../src/mirror/switch-over.ts'
import { verifyMirror } from '../../../src/mirror/verify-mirror.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'
import { PORT, SimCluster } from './sim-cluster.ts'

export const ALL = { topics: [], excluded: [] }
const NEVER = new AbortController().signal
const SETTINGS = {
  'transaction.state.log.num.partitions': '2',
  'offsets.topic.num.partitions': '2',
  'log.cleaner.backoff.ms': '200',
  'log.retention.check.interval.ms': '500',
  'group.initial.rebalance.delay.ms': '0',
}
const bucketOf = (id) => ({
  'remote.log.storage.system.enable': 'true',
  'remote.log.storage.url': `s3://bucket/cluster-${id}`,
  'remote.log.upload.max.delay.ms': '1000',
  'remote.log.manager.task.interval.ms': '100',
})
const codecs = new CodecSet()
const text = (bytes) => (bytes === null ? null : Buffer.from(bytes).toString())

export class MirrorWorld {
  #count = 0
  #observers = new Map()

  static async start({
    seed = 'mirror',
    brokers = 3,
    settings = {},
    hasBuckets = false,
    eventsMax = undefined,
  } = {}) {
    const replicas = {
      'default.replication.factor': `${brokers}`,
      'min.insync.replicas': `${Math.max(1, brokers - 1)}`,
    }
    const optionsOf = (id) => ({
      seed,
      brokers,
      settings: {
        ...SETTINGS,
        ...replicas,
        'cluster.id': `simulated-cluster-000${id}`,
        ...(hasBuckets && bucketOf(id)),
        ...settings,
      },
    })
    const world = new MirrorWorld()
    world.east = new SimCluster({ ...optionsOf(1), ...(eventsMax && { eventsMax }) })
    world.simulation = world.east.simulation
    world.west = new SimCluster({ ...optionsOf(2), beside: { simulation: world.simulation, prefix: 'w' } })
    return world.begun()
  }

  /** A third cluster, of one broker. */
  async startNorth() {
    const north = new SimCluster({
      seed: 'mirror',
      brokers: 1,
      settings: {
        ...SETTINGS,
        'cluster.id': 'simulated-cluster-0003',
        'default.replication.factor': '1',
        'min.insync.replicas': '1',
      },
      beside: { simulation: this.simulation, prefix: 'n' },
    })
    await north.begun()
    return north
  }

  async begun() {
    await this.east.begun()
    await this.west.begun()
    return this
  }

  run = (goal, limitMs = 120_000) => this.east.run(goal, limitMs)
  pass = (ms) => this.east.pass(ms)
  sleep = (ms) => new Promise((resolve) => this.simulation.schedule(ms, 'pause', resolve))

  /** A client that tests use to set a cluster up and to look at it. */
  side(cluster) {
    if (!this.#observers.has(cluster))
      this.#observers.set(
        cluster,
        new Side(cluster.client(`observer-${this.#count++}`, { requestTimeoutMs: 10_000 })),
      )
    return this.#observers.get(cluster)
  }

  admin = (cluster) => this.side(cluster).admin

  /** A process on a machine of its own, with a client for each cluster. */
  process(source, target, mirror = 'dr') {
    const node = this.simulation.node(`mirror-${this.#count++}`)
    const sideOf = (cluster) =>
      new Side(
        new Client(node.env, {
          bootstrap: cluster.hosts.map(({ name }) => `${name}:${PORT}`),
          ...{
            requestTimeoutMs: 5000,
            connectTimeoutMs: 500,
            bootstrapTimeoutMs: 2000,
            retryBackoffMs: 40,
            retryBackoffMaxMs: 400,
          },
        }),
      )
    const stop = new AbortController()
    const sides = { mirror, source: sideOf(source), target: sideOf(target), signal: stop.signal }
    const close = () => Promise.all([sides.source.client.close(), sides.target.client.close()])
    return { node, sides, stop, close }
  }

  /** Starts `mirror run`. */
  follow(source = this.east, target = this.west, { mirror = 'dr', ...options } = {}) {
    const { node, sides, stop, close } = this.process(source, target, mirror)
    const instance = { node, status: null, error: null }
    const running = runMirror(sides, {
      ...{
        instance: node.name,
        filter: ALL,
        isConsistent: false,
        bytesPerSecond: Infinity,
        copiesPositions: true,
      },
      stateCopiers: () => [],
      onStatus: (status) => (instance.status = status),
      ...options,
    }).catch((error) => (instance.error = error))
    instance.errors = () =>
      (instance.status?.findings ?? [])
        .filter(({ severity }) => severity === 'error')
        .map(({ code, subject }) => `${code} ${subject}`)
    instance.stop = async () => {
      stop.abort()
      await this.run(running.then(close))
      expect(instance.error).toBeNull()
    }
    return instance
  }

  /** Starts a command. @returns Its process, with the `result`. */
  begin(name, source, target, options = {}) {
    const shared = {
      filter: ALL,
      isDryRun: false,
      timeoutMs: 30_000,
      copiesPositions: true,
      stateCopiers: [],
    }
    const all = {
      ...shared,
      comparesPositions: true,
      keepsAll: false,
      isConsistent: false,
      beforeTruncation: async () => undefined,
      ...options,
    }
    const process = this.process(source, target, options.mirror)
    const commands = {
      switch: switchOver,
      failover: failOver,
      return: returnTopics,
      resync: resyncTopics,
      verify: verifyMirror,
    }
    const running =
      name === 'cancel' ? cancelSwitch(process.sides, all.filter) : commands[name](process.sides, all)
    return { ...process, result: running.finally(process.close) }
  }

  command = (name, source = this.east, target = this.west, options = {}) =>
    this.run(this.begin(name, source, target, options).result, 300_000)

  /** The codes of the findings for which a command fails. */
  refusal = (...args) =>
    this.command(...args).then(
      () => [],
      (error) => error.findings?.map(({ code }) => code) ?? Promise.reject(error),
    )

  async send(cluster, topic, values, fields = {}) {
    const producer = this.side(cluster).client.producer({ deliveryTimeoutMs: 10_000 })
    try {
      for (const value of values) await this.run(producer.send({ topic, partition: 0, value, ...fields }))
    } finally {
      await this.run(producer.close())
    }
  }

  /** What a `read_committed` consumer gets, by partition. */
  async records(cluster, topic) {
    const side = this.side(cluster)
    const [{ partitions: described }] = await side.admin.describeTopics([topic])
    await side.requests.refresh({})
    const partitions = partitionsOf(topic, described.length)
    const [starts, ends] = [
      await side.getOffsets(partitions, 'start', NEVER),
      await side.getOffsets(partitions, 'stable', NEVER),
    ]
    const result = partitions.map(() => [])
    for (const [index, partition] of partitions.entries()) {
      const range = { ...partition, startOffset: starts[index], endOffset: ends[index] }
      for await (const { batches } of readRange(side, range, NEVER))
        for (const batch of batches)
          for (const { offset, timestamp, key, value, headers } of decodeRecords(batch, codecs))
            result[index].push({
              offset,
              timestamp,
              key: text(key),
              value: text(value),
              headers: headers.map((each) => `${each.key}=${text(each.value)}`),
            })
    }
    return result
  }

  read = (cluster, topic) => this.run(this.records(cluster, topic))

  /** Partition 0 as `offset:value`. */
  values = async (cluster, topic) =>
    (await this.read(cluster, topic))[0].map(({ offset, value }) => `${offset}:${value}`)

  async position(cluster, group, topic, partition = 0) {
    const [{ offsets }] = await this.run(this.admin(cluster).listGroupOffsets([group]))
    return offsets.find((each) => each.topic === topic && each.partition === partition)?.offset ?? null
  }

  killAll(cluster, how = 'power cut') {
    for (const host of cluster.hosts) cluster.kill(host, how)
  }

  async reviveAll(cluster) {
    await this.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    await cluster.untilWhole()
  }

  /** The leader of partition 0 takes records alone, and is then replaced by a replica that lacks them. */
  async loseTail(cluster, topic, writeTail) {
    const configs = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' }
    await this.run(this.admin(cluster).alterConfigs([{ type: 'topic', name: topic, set: configs }]))
    const [first, second] = cluster.partition(topic).replicas.map((id) => cluster.host(id))
    await this.run(cluster.end(second, 'close'))
    await writeTail()
    await this.run(cluster.end(first, 'crash'))
    await this.run(cluster.revive(second))
    await this.run(() => cluster.leader(topic) === second)
    await this.run(cluster.revive(first))
    await cluster.untilWhole()
  }
}
