/** A simulated cluster and a transactional producer that sends exactly the requests a scenario names, in either protocol. */
import { expect } from 'vitest'
import { errorByCode } from '../../../src/protocol/errors.ts'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'
import { isControl, readBatchHeader } from '../../../src/records/batch-header.ts'
import { readControlRecord } from '../../../src/records/control-batch.ts'
import { splitBatches } from '../../../src/records/fetched-batches.ts'
import { SimCluster } from './sim-cluster.ts'

export const STATE_TOPIC = '__transaction_state'
export const OFFSETS_TOPIC = '__consumer_offsets'
export const nameOf = (code) => errorByCode(code).name

const RETRIABLE = /^(COORDINATOR_|NOT_COORDINATOR|CONCURRENT|NOT_LEADER|NOT_ENOUGH|OFFSET_NOT_AVAILABLE)/

/** Topic `t` has two partitions: 0 is led by the transaction coordinator, and 1 by another broker. */
export async function startCluster(settings = {}, seed = 'transactions') {
  const cluster = await SimCluster.start({
    seed,
    settings: {
      'transaction.state.log.num.partitions': '1',
      'offsets.topic.num.partitions': '1',
      'group.initial.rebalance.delay.ms': '0',
      ...settings,
    },
  })
  await cluster.untilWhole()
  for (const keyType of [0, 1])
    await cluster.call(cluster.host(1), 'FindCoordinator', 3, { key: 'id', keyType })
  const [a, b, c] = cluster.partition(STATE_TOPIC).replicas
  await cluster.createTopic('t', {
    assignments: [
      [a, b, c],
      [b, c, a],
    ],
  })
  return cluster
}

/** Repeats an attempt for as long as it returns an error that clients retry. */
export async function retried(cluster, attempt) {
  for (let count = 0; ; count++) {
    const result = await attempt()
    if (!RETRIABLE.test(String(result)) || count === 100) return result
    await cluster.pass(100)
  }
}

export async function liveLeader(cluster, topic, partition = 0) {
  await cluster.run(() => Boolean(cluster.leader(topic, partition)?.broker))
  return cluster.leader(topic, partition)
}

export class RawProducer {
  transactionalId = 'id'
  producerId = -1
  producerEpoch = -1
  sequences = [0, 0]

  /** @param protocol - 2 is that of KIP-890. */
  constructor(cluster, protocol) {
    this.cluster = cluster
    this.protocol = protocol
    this.produceVersion = protocol === 2 ? 12 : 9
    this.version = protocol === 2 ? 5 : 3
  }

  static async start(cluster, protocol, fields = {}) {
    const producer = new RawProducer(cluster, protocol)
    producer.transactionalId = fields.transactionalId ?? 'id'
    expect(await producer.init(fields)).toBe('NONE')
    return producer
  }

  get identity() {
    const { transactionalId, producerId, producerEpoch } = this
    return { transactionalId, producerId, producerEpoch }
  }

  /** A producer that keeps the present epoch and sequences, to send late requests. */
  copy() {
    return Object.assign(new RawProducer(this.cluster, this.protocol), this.identity, {
      sequences: [...this.sequences],
    })
  }

  init(fields = {}) {
    return this.#call(
      STATE_TOPIC,
      0,
      'InitProducerId',
      5,
      { transactionTimeoutMs: 60_000, ...fields },
      (response) => this.#adopt(response),
    )
  }

  end(committed) {
    return this.#call(STATE_TOPIC, 0, 'EndTxn', this.version, { committed }, (response) =>
      this.#adopt(response),
    )
  }

  add(partition, name = 't') {
    const request = {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.producerId,
      v3AndBelowProducerEpoch: this.producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [partition] }],
    }
    return this.#call(STATE_TOPIC, 0, 'AddPartitionsToTxn', 3, request, (response) =>
      nameOf(response.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode),
    )
  }

  /** @param fields - Of the batch and of the request. */
  produceRequest(index, fields = {}) {
    const builder = new BatchBuilder()
    builder.append({ key: null, value: Uint8Array.of(1), timestamp: -1 })
    const records =
      fields.records ??
      builder.seal({
        ...this.identity,
        baseSequence: this.sequences[index],
        isTransactional: true,
        ...fields,
      })
    return {
      ...this.identity,
      acks: -1,
      timeoutMs: 5000,
      topicData: [{ name: 't', partitionData: [{ index, records }] }],
      ...fields,
    }
  }

  async produce(partition, fields) {
    const error = await this.#call(
      't',
      partition,
      'Produce',
      this.produceVersion,
      this.produceRequest(partition, fields),
      produceError,
    )
    if (error === 'NONE') this.sequences[partition]++
    return error
  }

  /** Writes a record to each partition, as a correct client does. */
  async write(...partitions) {
    for (const partition of partitions) {
      if (this.protocol === 1) expect(await this.add(partition)).toBe('NONE')
      expect(await this.produce(partition)).toBe('NONE')
    }
  }

  async sendOffset(committedOffset, member = {}) {
    if (this.protocol === 1)
      await this.#call(STATE_TOPIC, 0, 'AddOffsetsToTxn', 3, { groupId: 'g' }, ({ errorCode }) =>
        nameOf(errorCode),
      )
    return this.#call(
      OFFSETS_TOPIC,
      0,
      'TxnOffsetCommit',
      this.version,
      { ...offsetRequest(committedOffset), ...member },
      ({ topics }) => nameOf(topics[0].partitions[0].errorCode),
    )
  }

  state() {
    const request = { transactionalIds: [this.transactionalId] }
    return this.#call(
      STATE_TOPIC,
      0,
      'DescribeTransactions',
      0,
      request,
      ({ transactionStates: [described] }) => described.transactionState || nameOf(described.errorCode),
    )
  }

  #call(topic, partition, api, version, fields, read) {
    return callLeader(this.cluster, topic, partition, api, version, { ...this.identity, ...fields }, read)
  }

  #adopt({ errorCode, producerId, producerEpoch }) {
    if (producerId >= 0) Object.assign(this, { producerId, producerEpoch, sequences: [0, 0] })
    return nameOf(errorCode)
  }
}

function callLeader(cluster, topic, partition, api, version, request, read) {
  return retried(cluster, async () =>
    read(await cluster.call(await liveLeader(cluster, topic, partition), api, version, request)),
  )
}

export const produceError = ({ responses }) => nameOf(responses[0].partitionResponses[0].errorCode)

export function offsetRequest(committedOffset) {
  return {
    groupId: 'g',
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: '' }] }],
  }
}

/** The offset of group `g`, or the error. */
export function fetchOffset(cluster, requireStable = true) {
  const request = { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }], requireStable }
  return callLeader(cluster, OFFSETS_TOPIC, 0, 'OffsetFetch', 7, request, ({ errorCode, topics }) => {
    const code = errorCode || topics[0].partitions[0].errorCode
    return code === 0 ? topics[0].partitions[0].committedOffset : nameOf(code)
  })
}

/** Each partition of `t`, one letter per batch: `d` for data, `C` and `A` for markers. */
export async function logs(cluster, settleMs = 300) {
  await cluster.pass(settleMs)
  const texts = []
  for (const partition of [0, 1]) {
    const request = {
      maxWaitMs: 0,
      minBytes: 0,
      topics: [{ topic: 't', partitions: [{ partition, fetchOffset: 0, partitionMaxBytes: 2 ** 20 }] }],
    }
    const read = ({ responses }) => {
      const { errorCode, records } = responses[0].partitions[0]
      return errorCode === 0 ? Array.from(splitBatches(records), letterOf).join('') : nameOf(errorCode)
    }
    texts.push(await callLeader(cluster, 't', partition, 'Fetch', 11, request, read))
  }
  return texts
}

function letterOf(batch) {
  return isControl(readBatchHeader(batch, 0).attributes) ? 'AC'[readControlRecord(batch).type] : 'd'
}
