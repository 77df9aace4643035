/** A broker process with a heap of 256 MB, its users, and the check that no request of theirs costs more than its size warrants. */
import { readFileSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../src/bytes/uuid.ts'
import { nodeEnv } from '../../src/env/node/index.ts'
import { Prng } from '../../src/env/sim/prng.ts'
import { apis, clientApiList } from '../../src/protocol/apis.ts'
import { encodeRequest } from '../../src/protocol/frame.ts'
import {
  acl,
  AUTHORIZER,
  createTopics,
  errorsOf,
  logIn,
  PASSWORD,
  saslSettings,
} from '../broker/authorization/support.ts'
import { forVersion } from '../compat/differential/wire.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { RawClient, versionsOf } from '../support/raw-client.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { mutationsOf, oversize, PREFIX, TOPIC } from './oversized-requests.ts'

const MIB = 1024 * 1024
/** Several times what was measured, so that only a cost that is not linear exceeds it. */
const cpuMsMax = (bytes, itemCount) => 1500 + bytes * 0.0005 + itemCount * 0.1
const responseBytesMax = (bytes) => MIB + 100 * bytes

export const frameOf = (api, version, body) =>
  encodeRequest(api, version, 1, 'limits', forVersion(apis[api].request.shape, version, body))

export async function startSmallBroker(settings = {}, variables = ['NODE_OPTIONS=--max-old-space-size=256']) {
  const broker = await BrokerProcess.forTest({
    directory: temporaryDirectory('limits'),
    prefix: ['env', ...variables],
    settings: {
      ...AUTHORIZER,
      ...saslSettings(['nobody', 'tenant', 'other']),
      'group.initial.rebalance.delay.ms': '0',
      'connection.failed.authentication.delay.ms': '0',
      'log.durability': 'os',
      ...settings,
    },
  })
  const { network } = nodeEnv()
  const bounds = { timeoutMs: 30_000, messageBytesMax: 128 * MIB, sendHighWaterBytes: MIB }
  const connect = async (user) => {
    const raw = new RawClient(await network.connect(`tcp://${broker.bootstrap}`, bounds))
    onTestFinished(() => raw.close())
    return logIn(raw, { user })
  }
  const admin = await connect('admin')
  const grants = (user, prefix) =>
    ['TOPIC', 'GROUP', 'TRANSACTIONAL_ID'].map((type) => acl(user, `ALL ${type} ${prefix}*`))
  await admin('CreateAcls', { creations: [...grants('tenant', PREFIX), ...grants('other', 'other-')] })
  const ids = await createTopics(admin, [TOPIC, 'other-topic'])
  for (const keyType of [0, 1]) await admin('FindCoordinator', { keyType, coordinatorKeys: ['any'] })
  await expect
    .poll(async () => errorsOf([await admin('ListGroups'), await admin('ListTransactions')]), {
      timeout: 30_000,
    })
    .toEqual([])
  const other = await connect('other')
  let serial = 0
  const proc = (file) => readFileSync(`/proc/${broker.pid}/${file}`, 'utf8')
  return {
    broker,
    admin,
    connect,
    async budgetBytes(budget) {
      const headers = { authorization: `Basic ${btoa(`admin:${PASSWORD}`)}` }
      const text = await (await fetch(`http://${broker.bootstrap}/metrics`, { headers })).text()
      return Number(
        new RegExp(`^millrace_memory_budget_used_bytes{budget="${budget}"} (.*)`, 'm').exec(text)[1],
      )
    },
    topicId: ids[TOPIC],
    async restoreTopic() {
      const topicId = (await createTopics(admin, [TOPIC]))[TOPIC]
      if (topicId !== ZERO_UUID) this.topicId = topicId
    },
    /** Of the main thread. */
    cpuMs: () => Number(proc('schedstat').split(' ')[0]) / 1e6,
    /** Another user can still create state. */
    async expectOtherServed() {
      const topics = [{ topicId: ids['other-topic'], partitions: [{}] }]
      expect(errorsOf(await other('OffsetCommit', { groupId: `other-${serial++ % 50}`, topics }))).toEqual([])
    },
    expectHealthy(residentMiBMax = 800) {
      expect(broker.log.filter((line) => line.includes('request_failed')).slice(0, 3)).toEqual([])
      expect(Number(/VmHWM:\s+(\d+)/.exec(proc('status'))[1]) / 1024).toBeLessThan(residentMiBMax)
    },
  }
}

const PRODUCER_APIS = ['AddPartitionsToTxn', 'AddOffsetsToTxn', 'EndTxn', 'TxnOffsetCommit']

/** Creates the state that lets a request get further than "not found", and returns the fields that refer to it. */
async function prepare(call, api, { groupId, topicId }) {
  if (['OffsetFetch', 'OffsetDelete', 'DescribeGroups', 'DeleteGroups'].includes(api)) {
    await call('OffsetCommit', {
      groupId,
      topics: [{ topicId, partitions: [{ committedMetadata: 'm'.repeat(4096) }] }],
    })
  } else if (['SyncGroup', 'Heartbeat', 'LeaveGroup'].includes(api)) {
    const join = { groupId, sessionTimeoutMs: 6000, protocolType: groupId, protocols: [{ name: groupId }] }
    const { memberId, generationId } = await call('JoinGroup', join, 3)
    return { memberId, generationId }
  } else if (PRODUCER_APIS.includes(api)) {
    const { producerId, producerEpoch } = await call('InitProducerId', {
      transactionalId: groupId,
      transactionTimeoutMs: 1000,
    })
    return {
      producerId,
      producerEpoch,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
    }
  } else if (/^(ShareFetch|ShareAcknowledge|ShareGroupDescribe|DescribeShareGroupOffsets)$/.test(api)) {
    await call('ShareGroupHeartbeat', { groupId, memberId: 'm', subscribedTopicNames: [TOPIC] })
    await call('ShareFetch', { groupId, memberId: 'm', topics: [{ topicId, partitions: [{}] }] })
    return { shareSessionEpoch: 1 }
  }
  return {}
}

/** @param coverage - `every version`, or `one version` of each mutation, chosen by the seed. */
export async function sendOversizedRequests(seed, user, coverage) {
  const host = await startSmallBroker({ 'max.partitions.per.user': '100' })
  const random = new Prng(seed, user)
  const pick = (choices) => choices[random.below(choices.length)]
  let call = await host.connect(user)
  let serial = 0
  for (const { name, request } of clientApiList) {
    const cases = new Map()
    for (const version of versionsOf(name)) {
      for (const mutation of mutationsOf(request.shape, version)) {
        const title = `${name} ${mutation.path.join('.')} ${mutation.kind}`
        cases.set(title, [...(cases.get(title) ?? []), { version, mutation }])
      }
    }
    for (const [title, variants] of cases) {
      for (const { version, mutation } of coverage === 'every version' ? variants : [pick(variants)]) {
        const sizes = {
          count: random.below(100) === 0 ? 120_000 : random.below(10) === 0 ? 9000 : 2500,
          length: mutation.kind === 'huge over many' ? 32_000 : pick([255, 4096, 17_000, 32_000]),
          topicId: host.topicId,
          groupId: `${PREFIX}${serial++}`,
        }
        if (call.raw.isClosed) call = await host.connect(user)
        const known = await prepare(call, name, sizes)
        const oversized = oversize(request.shape, version, mutation, sizes)
        const body = { ...oversized, ...known, [mutation.path[0]]: oversized[mutation.path[0]] }
        const frame = frameOf(name, version, body)
        const bytes = frame.reduce((sum, { length }) => sum + length, 0)
        const startMs = host.cpuMs()
        call.raw.send(frame)
        // Closing the connection is a valid outcome.
        const [response] = await Promise.all([call.raw.receive().catch(() => []), host.expectOtherServed()])
        const cpuMs = Math.round(host.cpuMs() - startMs)
        const label = `${title} v${version}, ${bytes} bytes`
        expect(cpuMs, `ms of CPU for ${label}`).toBeLessThan(cpuMsMax(bytes, sizes.count))
        expect(response.length, `the response to ${label}`).toBeLessThan(responseBytesMax(bytes))
        // A failed login closes the connection after its response.
        if (name.startsWith('Sasl')) call = await host.connect(user)
      }
    }
    if (name === 'DeleteTopics') await host.restoreTopic()
  }
  expect(serial).toBeGreaterThan(400)
  host.expectHealthy()
}
