/** Order per key, the counts of lost jobs, listing and cancelling, on the raw protocol. */
import { describe, expect, it } from 'vitest'
import { JOB_STATES } from '../../../../../src/protocol/messages/queue-jobs.ts'
import {
  ACCEPT,
  callCoordinator,
  configure,
  describeOffsets,
  GROUP,
  leaderOf,
  LOCK_MS,
  nameOf,
  produce,
  RawMember,
  REJECT,
  RELEASE,
  RENEW,
  startShareCluster,
  TOPIC,
  trim,
  wallMs,
} from '../../../support/raw-share.ts'

const ORDER = { 'share.key.order.enable': 'true' }
const DELAYS = { 'share.not.before.enable': 'true' }
const keyed = (keys) => [...keys].map((key) => ({ key: key === '-' ? null : key, value: key }))

async function start(configs = {}, brokers = 1) {
  const cluster = await startShareCluster({ brokers, configs })
  const a = await RawMember.join(cluster, 'a')
  const call = async (api, fields) =>
    cluster.call(await leaderOf(cluster, TOPIC), api, 0, {
      groupId: GROUP,
      topicName: TOPIC,
      partition: 0,
      ...fields,
    })
  return {
    cluster,
    a,
    later: (ms, key = null) => ({
      key,
      value: '',
      headers: { 'millrace-not-before': Math.floor(wallMs(cluster) + ms) },
    }),
    cancel: async (offset) => nameOf((await call('CancelJob', { offset })).errorCode),
    list: (fields = {}) => call('ListJobs', { fromOffset: 0, states: 15, limit: 100, ...fields }),
    async restart() {
      await cluster.restart(await leaderOf(cluster, TOPIC), 'power cut')
      await cluster.untilWhole()
      await describeOffsets(cluster)
      await a.connect()
    },
  }
}

describe('order per key', () => {
  it('Q7: holds a key through a retry and a failover, and a failure frees it', async () => {
    const { cluster, a, restart } = await start({ ...ORDER, 'share.retry.backoff.ms': '20000' }, 3)
    await produce(cluster, keyed('xxyy--'))
    expect(await a.fetch()).toBe('0-0#1 2-2#1 4-5#1')
    expect(
      await a.fetch({
        acks: [
          [0, 0, RELEASE],
          [4, 5, ACCEPT],
        ],
      }),
    ).toBe('')
    await restart()
    expect(await a.fetch({ maxWaitMs: 300 })).toBe('')
    expect(await a.fetch({ acks: [[2, 2, REJECT]] })).toBe('3-3#1')
    expect(await a.fetch({ acks: [[3, 3, ACCEPT]], maxWaitMs: 30_000 })).toBe('0-0#2')
    expect(await a.fetch({ acks: [[0, 0, ACCEPT]] })).toBe('1-1#1')
  })

  it('Q7: puts a job that becomes due behind the one that has started', async () => {
    const { cluster, a, later } = await start({ ...ORDER, ...DELAYS })
    await produce(cluster, [later(300, 'x'), ...keyed('xx')])
    expect(await a.fetch()).toBe('1-1#1')
    expect(await a.fetch({ maxWaitMs: 600 })).toBe('')
    expect(await a.fetch({ acks: [[1, 1, RELEASE]] })).toBe('1-1#2')
    expect(await a.fetch({ acks: [[1, 1, ACCEPT]] })).toBe('0-0#1')
  })

  it('keeps the order of many jobs with one due time, through a restart', async () => {
    const { cluster, a, later, restart } = await start({ ...ORDER, ...DELAYS })
    await produce(
      cluster,
      Array.from({ length: 3000 }, (_, at) => later(1000, `k${at % 300}`)),
    )
    await a.fetch()
    await restart()
    await cluster.pass(1000)
    await produce(
      cluster,
      Array.from({ length: 300 }, (_, at) => ({ key: `k${at}`, value: '' })),
    )
    const offsets = []
    while ((await a.fetch({ maxWaitMs: 500 })) !== '') {
      const batches = a.partition.acquiredRecords.map((each) => [each.firstOffset, each.lastOffset, ACCEPT])
      for (const [first, last] of batches) for (let at = first; at <= last; at++) offsets.push(at)
      await a.acknowledge(batches)
    }
    expect(offsets).toHaveLength(3300)
    const byKey = (x, y) => (x % 300) - (y % 300)
    expect(offsets.toSorted(byKey)).toEqual(offsets.toSorted((x, y) => byKey(x, y) || x - y))
  })

  it('reports a hot key, and follows a change of the setting', async () => {
    const { cluster, a } = await start(ORDER)
    await produce(cluster, keyed(`y${'x'.repeat(10_050)}z`))
    expect(await a.fetch()).toBe('0-1#1')
    expect(await describeOffsets(cluster)).toMatchObject({
      blockedCount: 9998,
      hotKeyOffset: 1,
      hotKeyCount: 9999,
    })
    await configure(cluster, { 'share.key.order.enable': 'false' })
    expect(await a.fetch({ maxRecords: 1 })).toBe('2-2#1')
    await configure(cluster, ORDER)
    expect(await a.fetch({ acks: [[1, 1, ACCEPT]] })).toBe('10051-10051#1')
    expect(await a.fetch({ acks: [[2, 2, ACCEPT]] })).toBe('3-3#1')
  })

  it('refuses more partitions on every broker, for that topic only, until it is turned off', async () => {
    const { cluster } = await start(ORDER, 3)
    await cluster.createTopic('other')
    const grow = async (host, name) => {
      const request = {
        topics: [{ name, count: 2, assignments: null }],
        timeoutMs: 5000,
        validateOnly: false,
      }
      return nameOf((await cluster.call(host, 'CreatePartitions', 3, request)).results[0].errorCode)
    }
    for (const host of cluster.hosts) expect(await grow(host, TOPIC)).toBe('POLICY_VIOLATION')
    expect(await grow(cluster.host(1), 'other')).toBe('NONE')
    await configure(cluster, { 'share.key.order.enable': 'false' })
    expect(await grow(cluster.host(1), TOPIC)).toBe('NONE')
  })
})

it('Q8: counts each lost job once, with and without a worker, through restarts', async () => {
  const { cluster, a, later, cancel, restart } = await start(DELAYS)
  await produce(cluster, ['fails', ...Array(3000).fill(later(86_400_000))])
  await a.fetch()
  await a.acknowledge([[0, 0, REJECT]])
  await produce(cluster, 10)
  for (const offset of [2700, 3005]) expect(await cancel(offset)).toBe('NONE')
  for (const [offset, expiredCount, lag] of [
    [2101, 2100, 908],
    [3010, 3007, 1],
  ]) {
    const expected = { droppedCount: 1, cancelledCount: 2, expiredCount, lag }
    await restart()
    await trim(cluster, offset)
    expect(await describeOffsets(cluster)).toMatchObject(expected)
    await a.fetch({ maxRecords: Number(lag === 1), maxWaitMs: 1500 })
    await restart()
    expect(await describeOffsets(cluster)).toMatchObject(expected)
  }
})

describe('jobs', () => {
  it('are listed by state in pages, also before the first fetch', async () => {
    const { cluster, a, later, list } = await start(DELAYS)
    await produce(cluster, ['done', 'runs', later(60_000), 'w'.repeat(2000)])
    const statesOf = ({ jobs }) => jobs.map(({ offset, state }) => `${offset}:${state}`).join(' ')
    expect(statesOf(await list())).toBe('0:1 1:1 2:2 3:1')
    await a.fetch({ maxRecords: 2 })
    await a.acknowledge([[0, 0, ACCEPT]])
    expect(await list({ limit: 1 })).toMatchObject({
      nextOffset: 2,
      jobs: [{ offset: 1, memberId: 'a', deliveryCount: 1 }],
    })
    expect(statesOf(await list({ fromOffset: 2 }))).toBe('2:2 3:1')
    expect(await list({ states: JOB_STATES.waiting })).toMatchObject({
      nextOffset: -1,
      jobs: [{ valueBytes: 2000, value: new Uint8Array(1024).fill(119) }],
    })
    expect(nameOf((await list({ limit: 0 })).errorCode)).toBe('INVALID_REQUEST')
    expect(nameOf((await list({ groupId: 'absent' })).errorCode)).toBe('GROUP_ID_NOT_FOUND')
  })

  it('Q9: stay cancelled wherever they wait, through a restart and in a copy', async () => {
    const { cluster, a, later, cancel, restart } = await start(DELAYS)
    const job = later(30_000)
    await produce(cluster, ['runs', ...Array(2100).fill(job)])
    await a.fetch()
    await produce(cluster, [job, job, 'now', 'now'])
    expect(await cancel(0)).toBe('INVALID_RECORD_STATE')
    await a.acknowledge([[0, 0, ACCEPT]])
    for (const offset of [1, 2050, 2102, 2104]) expect(await cancel(offset)).toBe('NONE')
    for (const offset of [-1, 0, 1, 2050, 2104, 2105])
      expect(await cancel(offset)).toBe('OFFSET_OUT_OF_RANGE')
    await restart()
    const { groups } = await callCoordinator(cluster, 'DescribeShareGroupOffsets', 1, {
      groups: [{ groupId: GROUP, topics: null, includeDelivery: true }],
    })
    await a.heartbeat(-1)
    expect(await callCoordinator(cluster, 'AlterShareGroupOffsets', 0, groups[0])).toMatchObject({
      storesDelivery: true,
    })
    expect(await a.fetch()).toBe('2103-2103#1')
    await a.acknowledge([[2103, 2103, ACCEPT]])
    await restart()
    await a.fetch()
    await cluster.pass(30_800)
    expect(await a.fetch({ maxRecords: 1999 })).toBe('2-2000#1')
    expect(await a.fetch({ acks: [[2, 2000, ACCEPT]] })).toBe('2001-2049#1 2051-2101#1')
    await a.acknowledge([
      [2001, 2049, ACCEPT],
      [2051, 2101, ACCEPT],
    ])
    expect(await describeOffsets(cluster)).toMatchObject({ startOffset: 2105, lag: 0, cancelledCount: 4 })
  })
})

it('keeps the locks that a member renews after its connection ended, and releases the others', async () => {
  const { cluster, a } = await start({ 'share.retry.backoff.ms': '60000' })
  const b = await RawMember.join(cluster, 'b')
  await produce(cluster, 2)
  a.sessionEpoch = 0
  await a.fetch({ reconnectMs: LOCK_MS / 4 })
  a.client.close()
  expect(await b.fetch({ maxWaitMs: 200 })).toBe('')
  await a.connect()
  expect(await a.acknowledge([[0, 0, RENEW]])).toBe('NONE')
  expect(await b.fetch({ maxWaitMs: LOCK_MS / 2 })).toBe('1-1#2')
})
