/** The transaction coordinator in a cluster of three, with late, repeated and invalid requests (docs/development/faults.md TX-6 to TX-17). */
import { describe, expect, it } from 'vitest'
import { buildEndTransactionMarker } from '../../../../../src/records/control-batch.ts'
import { GatewayCluster } from '../../../support/gateway.ts'
import {
  fetchOffset,
  logs,
  nameOf,
  offsetRequest,
  OFFSETS_TOPIC,
  produceError,
  RawProducer,
  startCluster,
  STATE_TOPIC,
} from '../../../support/raw-transactions.ts'

it('verifies partitions only while the run-time setting says so', async () => {
  const cluster = await startCluster()
  const admin = cluster.client('admin').admin()
  const setVerification = async (value) => {
    const set = { 'transaction.partition.verification.enable': value }
    await cluster.run(admin.alterConfigs([{ type: 'broker', name: '', set }]))
    await cluster.pass(200)
  }
  const producer = await RawProducer.start(cluster, 1)
  expect(await producer.produce(0)).toBe('INVALID_TXN_STATE')
  await setVerification(false)
  expect(await producer.produce(0)).toBe('NONE')
  await setVerification(null)
  expect(await producer.produce(1)).toBe('INVALID_TXN_STATE')
})

describe.each([1, 2])('Transaction protocol %i', (protocol) => {
  it('T1, T2: commits and aborts records and offsets, with one marker for each partition', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, protocol)
    for (const [offset, isCommit] of [
      [5, true],
      [9, false],
    ]) {
      await producer.write(0, 1, 1)
      expect(await producer.sendOffset(offset)).toBe('NONE')
      expect(await fetchOffset(cluster)).toBe('UNSTABLE_OFFSET_COMMIT')
      expect(await fetchOffset(cluster, false)).toBe(isCommit ? -1 : 5)
      expect(await producer.end(isCommit)).toBe('NONE')
    }
    expect(await logs(cluster)).toEqual(['dCdA', 'ddCddA'])
    expect(await fetchOffset(cluster)).toBe(5)
    expect(producer.producerEpoch).toBe(protocol === 2 ? 2 : 0)
    const metrics = cluster.leader('t').broker.metrics()
    expect(metrics).toContain('millrace_transactions_total{outcome="committed"} 1\n')
    expect(metrics).toContain('millrace_transactional_ids{state="CompleteAbort"} 1\n')
  })

  it('TX-7: fences a zombie, also in a partition that has not seen the new epoch', async () => {
    const cluster = await startCluster()
    const zombie = await RawProducer.start(cluster, protocol)
    await zombie.write(0)
    const successor = await RawProducer.start(cluster, protocol)
    await successor.write(0)
    expect(await successor.add(1)).toBe('NONE')
    for (const partition of [0, 1]) expect(await zombie.produce(partition)).toBe('INVALID_PRODUCER_EPOCH')
    expect(await zombie.sendOffset(1)).toBe('INVALID_PRODUCER_EPOCH')
    for (const isCommit of [true, false]) expect(await zombie.end(isCommit)).toBe('PRODUCER_FENCED')
    expect(await zombie.init()).toBe('PRODUCER_FENCED')
    const third = await RawProducer.start(cluster, protocol, { transactionalId: 'other' })
    expect(await successor.produce(1, { transactionalId: third.transactionalId })).toBe(
      'INVALID_PRODUCER_ID_MAPPING',
    )
    expect(await successor.end(true)).toBe('NONE')
    expect(await logs(cluster)).toEqual(['dAdC', 'C'])
  })

  it('TX-8: rejects a write that arrives after the abort', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, protocol)
    await producer.write(1)
    const late = producer.copy()
    await producer.end(false)
    await cluster.pass(100)
    for (const partition of [0, 1])
      expect(await late.produce(partition)).toBe(
        protocol === 2 ? 'INVALID_PRODUCER_EPOCH' : 'INVALID_TXN_STATE',
      )
    expect(await logs(cluster)).toEqual(['', 'dA'])
  })

  it('TX-14: a commit that races with the timeout has the outcome that it reports', async () => {
    const cluster = await startCluster()
    const outcomes = []
    for (let delayMs = 80; delayMs <= 104; delayMs += 2) {
      const producer = await RawProducer.start(cluster, protocol, { transactionTimeoutMs: 100 })
      const startMs = cluster.simulation.nowMs
      await producer.write(0, 1)
      await cluster.pass(startMs + delayMs - cluster.simulation.nowMs)
      outcomes.push((await producer.end(true)) === 'NONE' ? 'dC' : 'dA')
    }
    expect(new Set(outcomes).size).toBe(2)
    expect(await logs(cluster)).toEqual([outcomes.join(''), outcomes.join('')])
  })

  it('P2: does not let a batch overtake one that could not be verified', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, protocol)
    await producer.add(1)
    cluster.kill(cluster.leader(STATE_TOPIC), 'crash')
    const first = await cluster.call(
      cluster.leader('t', 1),
      'Produce',
      producer.produceVersion,
      producer.produceRequest(1),
    )
    expect(produceError(first)).toBe('NOT_ENOUGH_REPLICAS')
    expect(await producer.produce(1, { baseSequence: 1 })).toBe('OUT_OF_ORDER_SEQUENCE_NUMBER')
    await producer.write(1, 1)
  })
})

describe('The transaction coordinator', () => {
  it('TX-6: expires an idle id, but not one with an open transaction, and not because the clock jumps', async () => {
    const cluster = await startCluster({
      'transactional.id.expiration.ms': '3000',
      'transaction.remove.expired.transaction.cleanup.interval.ms': '100',
    })
    const idle = await RawProducer.start(cluster, 2, { transactionalId: 'idle' })
    const open = await RawProducer.start(cluster, 2)
    await open.write(1)
    cluster.leader(STATE_TOPIC).node.time.jumpWall(3_600_000)
    await cluster.pass(1000)
    expect(await idle.state()).toBe('Empty')
    await cluster.pass(3000)
    expect(await idle.produce(0)).toBe('INVALID_PRODUCER_ID_MAPPING')
    expect(await open.end(true)).toBe('NONE')
    expect(await idle.init()).toBe('NONE')
    expect(idle.producerId).toBeGreaterThan(open.producerId)
    expect(await logs(cluster)).toEqual(['', 'dC'])
  })

  it('TX-8: discards a confirmation that the marker has overtaken', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, 1)
    await producer.write(1)
    await producer.end(true)
    await producer.add(1)
    const [coordinator, leader] = [cluster.leader(STATE_TOPIC), cluster.leader('t', 1)]
    const [writer, ender] = [await cluster.rawClient(leader), await cluster.rawClient(coordinator)]
    cluster.simulation.network.clog(coordinator.name, leader.name, 200)
    const write = writer.call('Produce', 9, producer.produceRequest(1))
    await cluster.pass(20)
    const ended = ender.call('EndTxn', 3, { ...producer.identity, committed: false })
    expect(await sendAbortMarker(cluster, producer, cluster.partition(STATE_TOPIC).leaderEpoch)).toBe('NONE')
    expect(produceError(await cluster.run(write))).toBe('INVALID_TXN_STATE')
    await cluster.run(ended)
    expect(await logs(cluster)).toEqual(['', 'dCAA'])
  })

  it('TX-9: recognizes a repeated EndTxn, and keeps a late one from ending the next transaction', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, 2)
    await producer.write(0)
    const [retry, late] = [producer.copy(), producer.copy()]
    await producer.end(true)
    expect(await retry.end(false)).toBe('INVALID_TXN_STATE')
    expect(await retry.end(true)).toBe('NONE')
    expect(retry.identity).toEqual(producer.identity)
    await producer.write(0)
    for (const isCommit of [true, false]) expect(await late.end(isCommit)).toBe('PRODUCER_FENCED')
    await producer.write(1)
    await producer.end(false)
    expect(await logs(cluster)).toEqual(['dCdA', 'dA'])
  })

  it('TX-10: retries the marker of a partition under its minimum ISR, and skips a deleted topic', async () => {
    const cluster = await startCluster()
    const admin = cluster.client('admin').admin()
    await cluster.createTopic('deleted')
    const { replicas } = cluster.partition('t')
    await cluster.createTopic('strict', { assignments: [replicas], configs: { 'min.insync.replicas': '3' } })
    const producer = await RawProducer.start(cluster, 2)
    await producer.write(0)
    for (const topic of ['deleted', 'strict']) expect(await producer.add(0, topic)).toBe('NONE')
    await cluster.run(admin.deleteTopics(['deleted']))
    await cluster.run(cluster.end(cluster.host(replicas[2]), 'close'))
    expect(await producer.end(true)).toBe('NONE')
    expect(await logs(cluster, 2000)).toEqual(['dC', ''])
    expect(await producer.state()).toBe('PrepareCommit')
    await cluster.run(cluster.revive(cluster.host(replicas[2])))
    await cluster.pass(3000)
    expect(await producer.state()).toBe('CompleteCommit')
  })

  it('TX-10: sends no marker for a decision that a failover can still lose', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, 2, { transactionTimeoutMs: 6000 })
    await producer.write(0, 1)
    const coordinator = cluster.leader(STATE_TOPIC)
    // This partition can commit a marker while its broker is isolated.
    await cluster.createTopic('local', { assignments: [[coordinator.id]] })
    await producer.add(0, 'local')
    const { leaderEpoch } = cluster.partition(STATE_TOPIC)
    const client = await cluster.rawClient(coordinator)
    isolate(cluster, coordinator)
    const ended = client.call('EndTxn', 5, { ...producer.identity, committed: true })
    await cluster.pass(500)
    expect(coordinator.broker.metrics()).toContain('current_offset{partition="0",topic="local"} 0\n')
    expect(nameOf((await cluster.run(ended)).errorCode)).toMatch(/COORDINATOR/)
    cluster.simulation.network.heal()
    expect(await logs(cluster, 5000)).toEqual(['dA', 'dA'])
    expect(await producer.end(false)).toBe('NONE')
    expect(await sendAbortMarker(cluster, producer, leaderEpoch)).toBe('TRANSACTION_COORDINATOR_FENCED')
  })

  it('TX-11: keeps the partitions and the timeout of open transactions through a failover', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, 2)
    const abandoned = await RawProducer.start(cluster, 2, {
      transactionalId: 'b',
      transactionTimeoutMs: 8000,
    })
    await producer.write(0, 1)
    await abandoned.write(1)
    expect(cluster.leader('t', 1).broker.metrics()).toContain(
      'stable_offset_lag{partition="1",topic="t"} 2\n',
    )
    cluster.kill(cluster.leader(STATE_TOPIC), 'power cut')
    expect(await producer.end(true)).toBe('NONE')
    expect(await logs(cluster, 7000)).toEqual(['dC', 'ddCA'])
    expect(cluster.leader(STATE_TOPIC).broker.metrics()).toContain('millrace_transaction_timeouts_total 1\n')
  })

  it('TX-13: leaves one valid epoch after concurrent and repeated InitProducerId requests', async () => {
    const cluster = await startCluster()
    const producer = new RawProducer(cluster, 2)
    await producer.state()
    const clients = []
    while (clients.length < 10) clients.push(await cluster.rawClient(cluster.leader(STATE_TOPIC)))
    const initAll = () =>
      cluster.run(
        Promise.all(
          clients.map((client) =>
            client.call('InitProducerId', 5, { ...producer.identity, transactionTimeoutMs: 1000 }),
          ),
        ),
      )
    const instances = await initAll()
    expect(instances.map(({ producerEpoch }) => producerEpoch).sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
    Object.assign(producer, { producerId: instances[0].producerId, producerEpoch: 9 })
    expect((await initAll()).map(({ producerEpoch }) => producerEpoch)).toEqual(Array(10).fill(10))
    cluster.kill(cluster.leader(STATE_TOPIC), 'crash')
    expect(await producer.add(0)).toBe('PRODUCER_FENCED')
    expect([await producer.init(), producer.producerEpoch]).toEqual(['NONE', 10])
  })

  it('TX-15: keeps offsets pending through a failover, and lets the later record win', async () => {
    const cluster = await startCluster()
    const [first, second] = [
      await RawProducer.start(cluster, 1),
      await RawProducer.start(cluster, 2, { transactionalId: 'b' }),
    ]
    async function expectThroughFailover(stable, latest) {
      await cluster.pass(1500)
      const read = async () => [await fetchOffset(cluster), await fetchOffset(cluster, false)]
      expect(await read()).toEqual([stable, latest])
      await cluster.restart(cluster.leader(OFFSETS_TOPIC), 'crash')
      await cluster.untilWhole()
      expect(await read()).toEqual([stable, latest])
    }
    await first.sendOffset(1)
    await second.sendOffset(2)
    await second.end(true)
    await expectThroughFailover('UNSTABLE_OFFSET_COMMIT', 2)
    await first.end(true)
    await expectThroughFailover(2, 2)
    await first.sendOffset(3)
    await cluster.call(cluster.leader(OFFSETS_TOPIC), 'OffsetCommit', 8, offsetRequest(4))
    await first.end(true)
    await second.sendOffset(5)
    await second.end(false)
    await expectThroughFailover(4, 4)
  })

  it('G7: does not expire an offset that a transaction is replacing', async () => {
    const cluster = await startCluster({
      'offsets.retention.minutes': '1',
      'offsets.retention.check.interval.ms': '61000',
    })
    const producer = await RawProducer.start(cluster, 2, { transactionTimeoutMs: 100_000 })
    await cluster.call(cluster.leader(OFFSETS_TOPIC), 'OffsetCommit', 8, offsetRequest(1))
    await producer.sendOffset(2)
    await cluster.pass(62_000)
    await producer.end(true)
    await cluster.pass(100)
    expect(await fetchOffset(cluster)).toBe(2)
  })

  it.each(['classic', 'consumer'])(
    'TX-15: rejects the offsets of a stale member of a %s group',
    async (kind) => {
      const cluster = await startCluster()
      const producer = await RawProducer.start(cluster, 2)
      const common = { groupId: 'g', rebalanceTimeoutMs: 30_000 }
      const host = cluster.leader(OFFSETS_TOPIC)
      const joined = await (kind === 'classic'
        ? cluster.call(host, 'JoinGroup', 3, {
            ...common,
            memberId: '',
            sessionTimeoutMs: 30_000,
            protocolType: 'test',
            protocols: [{ name: 'p', metadata: new Uint8Array() }],
          })
        : cluster.call(host, 'ConsumerGroupHeartbeat', 1, {
            ...common,
            memberId: 'm',
            memberEpoch: 0,
            subscribedTopicNames: ['t'],
            topicPartitions: [],
          }))
      const { memberId, generationId = joined.memberEpoch } = joined
      expect(await producer.sendOffset(1, { memberId, generationId })).toBe('NONE')
      expect(await producer.sendOffset(2, { memberId, generationId: generationId - 1 })).toBe(
        'ILLEGAL_GENERATION',
      )
      expect(await producer.sendOffset(3, { memberId: 'gone', generationId })).toBe('UNKNOWN_MEMBER_ID')
      await producer.end(true)
      await cluster.pass(100)
      expect(await fetchOffset(cluster)).toBe(1)
    },
  )

  it('TX-17: rejects invalid requests and leaves no partition blocked', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, 1)
    for (const transactionTimeoutMs of [0, 900_001])
      expect(await producer.init({ transactionTimeoutMs })).toBe('INVALID_TRANSACTION_TIMEOUT')
    expect(await producer.end(true)).toBe('INVALID_TXN_STATE')
    expect(await producer.add(0, STATE_TOPIC)).toBe('INVALID_TOPIC_EXCEPTION')
    expect(await producer.add(7)).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    await producer.write(1)
    expect(await producer.produce(0)).toBe('INVALID_TXN_STATE')
    const marker = buildEndTransactionMarker({
      ...producer.identity,
      verdict: 'abort',
      coordinatorEpoch: 9,
      timestampMs: 1,
    })
    for (const [fields, error] of [
      [{ acks: 1 }, 'INVALID_REQUIRED_ACKS'],
      [{ transactionalId: null }, 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'],
      [{ isTransactional: false }, 'INVALID_TXN_STATE'],
      [{ producerId: -1 }, 'INVALID_RECORD'],
      [{ producerId: 777 }, 'INVALID_PRODUCER_ID_MAPPING'],
      [{ producerEpoch: 5 }, 'INVALID_PRODUCER_EPOCH'],
      [{ producerEpoch: 5, baseSequence: 0, isTransactional: false }, 'INVALID_TXN_STATE'],
      [{ records: marker }, 'INVALID_RECORD'],
    ])
      expect(await producer.produce(1, fields), JSON.stringify(fields)).toBe(error)
    expect(await producer.end(true)).toBe('NONE')
    expect(await logs(cluster)).toEqual(['', 'dC'])
  })

  it('serves the ids of all coordinators through one WebSocket address', async () => {
    const cluster = await GatewayCluster.start({ settings: { 'transaction.state.log.num.partitions': '3' } })
    const client = await cluster.webSocket(cluster.host(1))
    const call = (...request) => cluster.run(client.call(...request))
    const transactionalIds = ['a', 'b', 'c']
    await call('FindCoordinator', 3, { key: 'a', keyType: 1 })
    await cluster.pass(100)
    for (const transactionalId of transactionalIds)
      await call('InitProducerId', 5, { transactionalId, transactionTimeoutMs: 1000 })
    for (const { transactionStates } of [
      await call('DescribeTransactions', 0, { transactionalIds }),
      await call('ListTransactions', 2, { stateFilters: [], producerIdFilters: [] }),
    ])
      expect(
        transactionStates.map((each) => `${each.transactionalId} ${each.transactionState}`).sort(),
      ).toEqual(['a Empty', 'b Empty', 'c Empty'])
  })
})

function isolate(cluster, { name }) {
  cluster.simulation.network.partition(
    [name],
    cluster.hosts.map((host) => host.name).filter((other) => other !== name),
  )
}

async function sendAbortMarker(cluster, producer, coordinatorEpoch) {
  const marker = {
    ...producer.identity,
    transactionResult: false,
    coordinatorEpoch,
    topics: [{ name: 't', partitionIndexes: [1] }],
  }
  const { markers } = await cluster.call(cluster.leader('t', 1), 'WriteTxnMarkers', 1, { markers: [marker] })
  return nameOf(markers[0].topics[0].partitions[0].errorCode)
}
