/** A share group member on the raw protocol, so that a test decides every request. */
import { errorByCode } from '../../../src/protocol/errors.ts'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { splitBatches } from '../../../src/records/fetched-batches.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'
import { SimCluster } from './sim-cluster.ts'

export const GROUP = 'workers'
export const TOPIC = 'jobs'
export const DEAD_TOPIC = 'jobs.dead'
export const OFFSETS_TOPIC = '__consumer_offsets'
export const LOCK_MS = 2000
export const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4]
export const DEAD_LETTERS = { 'errors.deadletterqueue.topic.name': DEAD_TOPIC }

const encode = (text) => new TextEncoder().encode(text)
const decode = (bytes) => (bytes === null ? null : new TextDecoder().decode(bytes))
export const nameOf = (code) => errorByCode(code).name

/** A cluster with the topic, and the group configured to start at its beginning. */
export async function startShareCluster({
  brokers = 1,
  seed = 'share',
  partitions = 1,
  configs = {},
  settings = {},
} = {}) {
  const cluster = await SimCluster.start({
    brokers,
    seed,
    settings: {
      'default.replication.factor': String(brokers),
      'min.insync.replicas': String(Math.min(2, brokers)),
      'offsets.topic.num.partitions': '1',
      'group.share.record.lock.duration.ms': String(LOCK_MS),
      ...settings,
    },
  })
  await cluster.createTopic(TOPIC, { partitions })
  await cluster.call(cluster.host(1), 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: [GROUP] })
  const error = await configure(cluster, { 'share.auto.offset.reset': 'earliest', ...configs })
  if (error !== 'NONE') throw new Error(`Cannot configure the group: ${error}`)
  await cluster.untilWhole()
  return cluster
}

export async function configure(cluster, configs) {
  const changes = Object.entries<string>(configs).map(([name, value]) => ({
    name,
    value,
    configOperation: 0,
  }))
  const resources = [{ resourceType: 32, resourceName: GROUP, configs: changes }]
  const { responses } = await cluster.call(cluster.host(1), 'IncrementalAlterConfigs', 1, {
    resources,
    validateOnly: false,
  })
  return nameOf(responses[0].errorCode)
}

export async function leaderOf(cluster, topic, index = 0) {
  await cluster.run(() => Boolean(cluster.leader(topic, index)?.broker))
  return cluster.leader(topic, index)
}

/** Repeats a request until a coordinator that has loaded handles it. */
export async function callCoordinator(cluster, api, version, body) {
  for (;;) {
    const response = await cluster.call(await leaderOf(cluster, OFFSETS_TOPIC), api, version, body)
    const code = response.errorCode ?? (response.groups ?? response.results)?.[0].errorCode ?? 0
    if (!/COORDINATOR/.test(nameOf(code))) return response
    await cluster.pass(50)
  }
}

export async function describeOffsets(cluster, index = 0) {
  const groups = [{ groupId: GROUP, topics: [{ topicName: TOPIC, partitions: [index] }] }]
  return (await callCoordinator(cluster, 'DescribeShareGroupOffsets', 1, { groups })).groups[0].topics[0]
    .partitions[0]
}

/** @param records - Values, or objects with `value`, `key` and `headers`. */
export function batchOf(cluster, records, sealOptions = {}) {
  const builder = new BatchBuilder()
  for (const each of records) {
    const { value, key = null, headers = {} } = typeof each === 'string' ? { value: each } : each
    builder.append({
      key: key === null ? null : encode(key),
      value: encode(value),
      timestamp: Math.floor(wallMs(cluster)),
      headers: Object.entries(headers).map(([name, text]) => ({ key: name, value: encode(String(text)) })),
    })
  }
  return builder.seal(sealOptions)
}

export function wallMs(cluster) {
  return cluster.simulation.env('raw').clock.wallTimeMs()
}

/** Appends one batch. A number stands for that many records. */
export async function produce(cluster, records, { index = 0, sealOptions = {} } = {}) {
  const values =
    typeof records === 'number' ? Array.from({ length: records }, (_, at) => `job ${at}`) : records
  const topicData = [
    { name: TOPIC, partitionData: [{ index, records: batchOf(cluster, values, sealOptions) }] },
  ]
  const request = { transactionalId: null, acks: -1, timeoutMs: 5000, topicData }
  const { responses } = await cluster.call(await leaderOf(cluster, TOPIC, index), 'Produce', 9, request)
  const { errorCode } = responses[0].partitionResponses[0]
  if (errorCode !== 0) throw new Error(`Cannot produce: ${nameOf(errorCode)}`)
}

export async function trim(cluster, offset) {
  const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, offset }] }]
  await cluster.call(await leaderOf(cluster, TOPIC), 'DeleteRecords', 2, { topics, timeoutMs: 5000 })
}

export function recordsIn(bytes, codecs = new CodecSet()) {
  return [...splitBatches(bytes)].flatMap((batch) =>
    Array.from(decodeRecords(batch, codecs), ({ offset, key, value, headers }) => ({
      offset,
      key: decode(key),
      value: decode(value),
      headers: Object.fromEntries(headers.map((header) => [header.key, decode(header.value)])),
    })),
  )
}

export async function readTopic(cluster, topic, index = 0) {
  const partitions = [{ partition: index, fetchOffset: 0, partitionMaxBytes: 2 ** 26 }]
  const records = []
  for (;;) {
    const request = { maxWaitMs: 0, minBytes: 0, topics: [{ topic, partitions }], forgottenTopicsData: [] }
    const { responses } = await cluster.call(await leaderOf(cluster, topic, index), 'Fetch', 12, request)
    const read = recordsIn(responses[0].partitions[0].records ?? new Uint8Array())
    if (read.length === 0) return records
    records.push(...read)
    partitions[0].fetchOffset = read.at(-1).offset + 1
  }
}

/** `[first, last, ...types]` for each batch. */
export function acknowledgementsOf(batches) {
  return batches.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => ({
    firstOffset,
    lastOffset,
    acknowledgeTypes,
  }))
}

export class RawMember {
  cluster
  memberId
  client
  sessionEpoch = 0
  /** The last response to a fetch. */
  response

  constructor(cluster, memberId) {
    this.cluster = cluster
    this.memberId = memberId
  }

  /** Joins the group and opens a session at the leader of partition 0. */
  static async join(cluster, memberId) {
    const member = new RawMember(cluster, memberId)
    await member.heartbeat(0, [TOPIC])
    await member.connect()
    return member
  }

  heartbeat(memberEpoch, subscribedTopicNames = null, groupId = GROUP) {
    const request = { groupId, memberId: this.memberId, memberEpoch, subscribedTopicNames }
    return callCoordinator(this.cluster, 'ShareGroupHeartbeat', 1, request)
  }

  async connect(host = null) {
    this.client = await this.cluster.rawClient(host ?? (await leaderOf(this.cluster, TOPIC)), this.memberId)
    this.sessionEpoch = 0
    await this.fetch({ topics: [] })
  }

  topics(batches = []) {
    const topicId = this.cluster.image.topicsByName.get(TOPIC).id
    return [
      { topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: acknowledgementsOf(batches) }] },
    ]
  }

  send(api, fields) {
    const session = { groupId: GROUP, memberId: this.memberId, shareSessionEpoch: this.sessionEpoch++ }
    return this.client.call(api, 2, { ...session, ...fields })
  }

  /** Does not run the simulation. @returns The acquired ranges, as `first-last#deliveryCount`. */
  async startFetch({ acks = [], ...fields } = {}) {
    const defaults = { maxWaitMs: 0, minBytes: 1, maxRecords: 500, batchSize: 500, shareAcquireMode: 1 }
    this.response = await this.send('ShareFetch', { ...defaults, topics: this.topics(acks), ...fields })
    return (this.partition?.acquiredRecords ?? [])
      .map(({ firstOffset, lastOffset, deliveryCount }) => `${firstOffset}-${lastOffset}#${deliveryCount}`)
      .join(' ')
  }

  fetch(fields = {}) {
    return this.cluster.run(this.startFetch(fields), 200_000)
  }

  get partition() {
    return this.response.responses[0]?.partitions[0]
  }

  /** @returns The error of the request or of its partition. */
  async acknowledge(batches, fields = {}) {
    const isRenewAck = batches.some((batch) => batch.slice(2).includes(RENEW))
    const call = this.send('ShareAcknowledge', { isRenewAck, topics: this.topics(batches), ...fields })
    const response = await this.cluster.run(call)
    return nameOf(response.errorCode || response.responses[0].partitions[0].errorCode)
  }
}
