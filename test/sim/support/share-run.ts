/** One seeded run: workers consume a share group while brokers crash, stall and lose their links, until nothing is left. */
import { Prng } from '../../../src/env/sim/prng.ts'
import { RawClient } from '../../support/raw-client.ts'
import {
  ACCEPT,
  acknowledgementsOf,
  batchOf,
  DEAD_LETTERS,
  DEAD_TOPIC,
  describeOffsets,
  GROUP,
  LOCK_MS,
  nameOf,
  OFFSETS_TOPIC,
  RawMember,
  readTopic,
  recordsIn,
  REJECT,
  RELEASE,
  RENEW,
  startShareCluster,
  TOPIC,
  trim,
  wallMs,
} from './raw-share.ts'
import { findViolations, type Delivery } from './share-history.ts'
import { PORT, SESSION_MS } from './sim-cluster.ts'

const PARTITIONS = [0, 1]
const WORKER_COUNT = 6
const FAULT_PHASE_MS = 20_000
const DRAIN_MS = 120_000
const DELIVERY_COUNT_LIMIT = 4
const BOUNDS = { timeoutMs: 500, messageBytesMax: 2 ** 27, sendHighWaterBytes: 2 ** 20 }
/** Errors after which an acknowledgement has certainly had no effect. */
const REJECTED = /^(INVALID_|SHARE_SESSION)/

/**
 * @param hasJobs - With keys, cancellations, a trim, and at times no dead-letter topic.
 * @param keyConcurrency - The limit for each key; 0 puts keys in order.
 * @returns The violated invariants, and counts that show what the run exercised.
 */
export async function runShareGroup(seed: number, hasJobs = false, keyConcurrency = 0) {
  const random = new Prng(seed, 'share run')
  const drops = hasJobs && seed % 2 === 0
  const configs = {
    ...(drops ? {} : DEAD_LETTERS),
    ...(hasJobs && keyConcurrency === 0 ? { 'share.key.order.enable': 'true' } : {}),
    ...(keyConcurrency > 0 ? { 'share.key.concurrency': String(keyConcurrency) } : {}),
    'share.delivery.count.limit': String(DELIVERY_COUNT_LIMIT),
    'share.not.before.enable': 'true',
    'share.retry.backoff.ms': random.pick(['0', '100']),
    'share.partition.max.record.locks': '100',
  }
  const cluster = await startShareCluster({ brokers: 3, seed, partitions: PARTITIONS.length, configs })
  await cluster.createTopic(DEAD_TOPIC)
  await new RawMember(cluster, 'founder').heartbeat(0, [TOPIC])
  const run = new Run(cluster, random, hasJobs)
  const tasks = Array.from({ length: WORKER_COUNT }, (_, index) =>
    run.work(`w${index}`, index % PARTITIONS.length),
  )
  await cluster.run(
    Promise.all([
      run.injectFaults(),
      ...(hasJobs ? PARTITIONS.map((index) => run.cancel(index)) : []),
      ...PARTITIONS.map((index) => run.produce(index)),
    ]),
    DRAIN_MS,
  )
  await cluster.untilWhole()
  await cluster.pass(1000)

  const wallOffsetMs = wallMs(cluster) - cluster.simulation.nowMs
  const records = []
  for (const partition of PARTITIONS) {
    for (const { offset, key, value, headers } of await readTopic(cluster, TOPIC, partition))
      records.push({
        partition,
        offset,
        key,
        value,
        notBeforeMs: Number(headers['millrace-not-before'] ?? 0) - wallOffsetMs - 1,
      })
  }
  const trimOffset = hasJobs ? Math.floor(0.9 * records.filter(({ partition }) => partition === 0).length) : 0
  if (hasJobs) await trim(cluster, trimOffset)
  const isDrained = await drain(cluster)
  run.isOver = true
  await cluster.run(Promise.all(tasks))
  const counts = []
  for (const index of PARTITIONS) counts.push(await describeOffsets(cluster, index))
  const deadLetters = await readTopic(cluster, DEAD_TOPIC)
  const { deliveries, shutdowns } = run
  const violations = findViolations({
    deliveries,
    shutdowns,
    counts,
    cancellations: run.cancellations,
    mayBeLost: ({ partition, offset }) => drops || (partition === 0 && offset < trimOffset),
    records,
    deadLetters,
    deliveryCountLimit: DELIVERY_COUNT_LIMIT,
    keyConcurrency,
  })
  if (!isDrained) violations.push('Q1: records remain unfinished long after the last fault')
  for (const { error } of cluster.ended) violations.push(`A broker stopped: ${error.stack}`)
  for (const { fields } of cluster.saidSince(0, ['error']))
    if (fields.event === 'network.request_failed') violations.push(`A request failed: ${fields.error?.stack}`)
  for (const held of cluster.held) violations.push(`A stopped broker left ${JSON.stringify(held)}`)
  const redeliveryCount = deliveries.filter(({ deliveryCount }) => deliveryCount > 1).length
  const failedCount = deadLetters.length + counts[0].droppedCount + counts[1].droppedCount
  const cancelled = hasJobs ? { cancelledCount: run.cancellations.length } : {}
  return { violations, recordCount: records.length, failedCount, redeliveryCount, ...cancelled }
}

async function drain(cluster) {
  for (const endMs = cluster.simulation.nowMs + DRAIN_MS; cluster.simulation.nowMs < endMs;) {
    await cluster.pass(1000)
    const lags = []
    for (const index of PARTITIONS) lags.push((await describeOffsets(cluster, index)).lag)
    if (lags.every((lag) => lag === 0)) return true
  }
  return false
}

class Run {
  deliveries: Delivery[] = []
  shutdowns = []
  cancellations = []
  hasJobs
  isOver = false
  cluster
  random
  topicId
  #faultsEndMs

  constructor(cluster, random, hasJobs) {
    this.hasJobs = hasJobs
    this.cluster = cluster
    this.random = random
    this.topicId = cluster.image.topicsByName.get(TOPIC).id
    this.#faultsEndMs = this.nowMs + FAULT_PHASE_MS
  }

  get nowMs() {
    return this.cluster.simulation.nowMs
  }

  sleep(ms) {
    return new Promise((resolve) =>
      this.cluster.simulation.schedule(ms, 'a pause of the test', () => resolve(null)),
    )
  }

  /** Null if the call fails or is slow. */
  orNull(call, timeoutMs = 1500) {
    return Promise.race([call.catch(() => null), this.sleep(timeoutMs)])
  }

  /** Clients have stale metadata: they ask any broker, including one that is cut off. */
  async connect(name, index) {
    const image = this.random.pick(this.cluster.hosts).broker?.image
    const leaderId = image?.topicsByName.get(TOPIC)?.partitions[index].leader ?? null
    const { network } = this.cluster.simulation.env(name)
    const connection =
      leaderId === null ? null : await this.orNull(network.connect(`tcp://b${leaderId}:${PORT}`, BOUNDS))
    return connection === null ? null : new RawClient(connection)
  }

  async produce(index) {
    const { cluster, random } = this
    let client = null
    for (let count = 0; this.nowMs < this.#faultsEndMs; await this.sleep(random.between(20, 300))) {
      client ??= await this.connect('producer', index)
      if (client === null) continue
      const records = Array.from({ length: 1 + random.below(8) }, () => ({
        value: `${random.chance(0.1) ? 'poison' : random.chance(0.02) ? 'fatal' : 'job'} ${count++}`,
        key: this.hasJobs ? random.pick([null, ...'abcdefgh']) : null,
        headers: random.chance(0.1)
          ? { 'millrace-not-before': Math.floor(wallMs(cluster)) + random.below(3000) }
          : {},
      }))
      const topicData = [{ name: TOPIC, partitionData: [{ index, records: batchOf(cluster, records) }] }]
      const response = await this.orNull(
        client.call('Produce', 9, { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }),
      )
      if (response?.responses[0].partitionResponses[0].errorCode === 0) continue
      client.close()
      client = null
    }
  }

  async cancel(partition) {
    const queue = { groupId: GROUP, topicName: TOPIC, partition }
    for (; this.nowMs < this.#faultsEndMs; await this.sleep(this.random.between(50, 400))) {
      const client = await this.connect('operator', partition)
      if (client === null) continue
      const page = await this.orNull(
        client.call('ListJobs', 0, { ...queue, fromOffset: 0, states: 15, limit: 100 }),
      )
      if (page?.jobs.length > 0) {
        const { offset } = this.random.pick(page.jobs)
        const response = await this.orNull(client.call('CancelJob', 0, { ...queue, offset }))
        this.cancellations.push({
          partition,
          offset,
          confirmedMs: response?.errorCode === 0 ? this.nowMs : Infinity,
        })
      }
      client.close()
    }
  }

  async work(name, index) {
    for (let incarnation = 0; !this.isOver; incarnation++)
      await new Worker(this, name, `${name}-${incarnation}`, index).run()
  }

  async injectFaults() {
    const { cluster, random } = this
    const { network } = cluster.simulation
    while (this.nowMs < this.#faultsEndMs) {
      await this.sleep(random.between(300, 2500))
      const topic = random.pick([TOPIC, TOPIC, OFFSETS_TOPIC, DEAD_TOPIC])
      const host = (cluster.hasImage ? cluster.leader(topic) : null) ?? random.pick(cluster.hosts)
      const others = cluster.hosts.filter((each) => each !== host).map((each) => each.name)
      const fault = random.pick([
        'crash',
        'power cut',
        'close',
        'outage',
        'pause',
        'isolate',
        'isolate',
        'one way',
        'reset',
      ])
      const victims = fault === 'outage' ? cluster.hosts : [host]
      const shutdown = [this.nowMs, Infinity]
      if (fault === 'close') this.shutdowns.push(shutdown)
      if (fault === 'pause') host.node.pause()
      else if (fault === 'isolate') network.partition([host.name], others)
      else if (fault === 'one way') network.cut(random.pick(others), host.name)
      else if (fault === 'reset') network.reset(host.name, random.pick(others))
      else for (const victim of victims) await cluster.end(victim, fault === 'outage' ? 'power cut' : fault)
      shutdown[1] = this.nowMs
      await this.sleep(random.between(50, 3 * SESSION_MS))
      network.heal()
      for (const victim of victims) {
        if (!victim.node.isUp) void cluster.revive(victim)
        else if (victim.node.isPaused) victim.node.resume()
      }
    }
  }
}

/** A member that handles records slowly, renews, fails, and dies at random or of a fatal record. It keeps its locks when it changes brokers. */
class Worker {
  #run
  #machine
  #memberId
  #index
  #clients = []
  #client = null
  #epoch = 0
  #held: (Delivery & { isPoison: boolean; isFatal: boolean })[] = []

  constructor(run, machine, memberId, index) {
    this.#run = run
    this.#machine = machine
    this.#memberId = memberId
    this.#index = index
  }

  async run() {
    const run = this.#run
    while (!run.isOver && !run.random.chance(0.005) && !this.#held.some(({ isFatal }) => isFatal)) {
      if (this.#client === null) await this.#openSession()
      else await this.#request()
      await run.sleep(run.random.chance(0.01) ? 1.5 * LOCK_MS : run.random.between(1, 200))
    }
    for (const delivery of run.deliveries)
      if (delivery.memberId === this.#memberId)
        delivery.lockedUntilMs = Math.min(delivery.lockedUntilMs, run.nowMs)
    for (const client of this.#clients) client.close()
  }

  /** An unresponsive connection stays open, since closing it would release the locks. */
  async #openSession() {
    this.#client = await this.#run.connect(this.#machine, this.#index)
    if (this.#client === null) return
    this.#clients.push(this.#client)
    this.#epoch = 0
    await this.#call('ShareFetch', { maxWaitMs: 0, minBytes: 0, maxRecords: 0, batchSize: 0, topics: [] })
  }

  async #call(api, fields) {
    const session = { groupId: GROUP, memberId: this.#memberId, shareSessionEpoch: this.#epoch++ }
    const response = await this.#run.orNull(this.#client.call(api, 2, { ...session, ...fields }))
    if (response?.errorCode !== 0 || response.responses[0]?.partitions[0].errorCode > 0) this.#client = null
    return response
  }

  async #request() {
    const run = this.#run
    const { random } = run
    const isFetch = this.#held.length < 10 && random.chance(0.7)
    const acks = this.#decide(isFetch)
    const sentMs = run.nowMs
    const batches = acks.map(({ delivery: { offset }, type }) => [offset, offset, type])
    const partitions = [{ partitionIndex: this.#index, acknowledgementBatches: acknowledgementsOf(batches) }]
    const topics = [{ topicId: run.topicId, partitions }]
    const limits = {
      maxWaitMs: 200,
      minBytes: 1,
      maxRecords: 1 + random.below(6),
      batchSize: 1,
      shareAcquireMode: random.below(2),
    }
    const response = await (isFetch
      ? this.#call('ShareFetch', { ...limits, topics })
      : this.#call('ShareAcknowledge', { isRenewAck: true, topics }))
    const result = response?.responses[0]?.partitions[0]
    const code = response?.errorCode || (isFetch ? result?.acknowledgeErrorCode : result?.errorCode)
    for (const ack of acks) this.#conclude(ack, code === undefined ? 'unknown' : nameOf(code), sentMs)
    if (!isFetch || result === undefined) return
    const values = new Map(recordsIn(result.records).map(({ offset, value }) => [offset, value]))
    for (const { firstOffset, lastOffset, deliveryCount } of result.acquiredRecords) {
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        const isPoison = values.get(offset).startsWith('poison')
        const times = { requestedMs: sentMs, receivedMs: run.nowMs, lockedUntilMs: sentMs + LOCK_MS }
        const delivery = {
          partition: this.#index,
          offset,
          deliveryCount,
          memberId: this.#memberId,
          isPoison,
          isFatal: values.get(offset).startsWith('fatal'),
          ...times,
        }
        run.deliveries.push(delivery)
        this.#held = [...this.#held.filter((each) => each.offset !== offset), delivery]
      }
    }
  }

  /** Chooses acknowledgements. A member stops relying on a lock when it sends one that is not a renewal. */
  #decide(isFetch) {
    const { random, nowMs } = this.#run
    const acks = this.#held
      .filter(() => random.chance(0.6))
      .map((delivery) => {
        const types = delivery.isPoison ? [RELEASE, RELEASE, REJECT] : [ACCEPT, ACCEPT, ACCEPT, RELEASE]
        const type = !isFetch && random.chance(0.5) ? RENEW : random.pick(types)
        return { delivery, type, lockedUntilMs: delivery.lockedUntilMs }
      })
      .sort((a, b) => a.delivery.offset - b.delivery.offset)
    for (const { delivery, type } of acks) {
      if (type === RENEW) continue
      delivery.hasVerdict = true
      delivery.lockedUntilMs = Math.min(delivery.lockedUntilMs, nowMs)
      this.#held = this.#held.filter((each) => each !== delivery)
    }
    return acks
  }

  #conclude({ delivery, type, lockedUntilMs }, outcome, sentMs) {
    const { nowMs, shutdowns } = this.#run
    const isInTime =
      outcome === 'NONE' &&
      nowMs < lockedUntilMs &&
      !shutdowns.some(([, endMs]) => endMs > delivery.requestedMs)
    if (type === RENEW && isInTime) delivery.lockedUntilMs = sentMs + LOCK_MS
    if (type !== ACCEPT || REJECTED.test(outcome)) return
    delivery.mayBeAccepted = true
    delivery.wasAcceptedInTime = isInTime
    if (outcome === 'NONE') delivery.acceptanceConfirmedMs = nowMs
  }
}
