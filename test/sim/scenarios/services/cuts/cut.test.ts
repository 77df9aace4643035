/** The consistent cut (src/services/cuts/), under one fault at a time. */
import { describe, expect, it, vi } from 'vitest'
import { BrokerComponents } from '../../../../../src/server/broker-components.ts'
import { BackupClient } from '../../../../../src/client/backup/backup-client.ts'
import { MarkStep } from '../../../../../src/protocol/messages/cut.ts'
import { RawProducer, startCluster, STATE_TOPIC } from '../../../support/raw-transactions.ts'

const REQUIRED = { isRequired: () => true, uploads: true }
const onlyT = () => [['t']]

function isolate(cluster, id) {
  const { name } = cluster.host(id)
  for (const other of cluster.hosts.filter((host) => host.id !== id)) {
    cluster.simulation.network.cut(name, other.name)
    cluster.simulation.network.cut(other.name, name)
  }
}

async function start(settings) {
  const spy = vi.spyOn(BrokerComponents.prototype, 'createDispatcher')
  const cluster = await startCluster(settings)
  const all = spy.mock.contexts.map(({ parts }) => parts.cuts)
  const ids = spy.mock.contexts.map(({ partitions }) => partitions)
  spy.mockRestore()
  const cutsOf = (id) => all[ids.indexOf(cluster.host(id).broker.view.partitions)]
  const [coordinator, second, third] = cluster.partition(STATE_TOPIC).replicas
  const producer = await RawProducer.start(cluster, 2)
  return { cluster, cutsOf, coordinator, second, third, producer }
}

describe('A cut', () => {
  it('ends at the high watermark, and lists the open and aborted transactions above the stable offset', async () => {
    const { cluster, cutsOf, coordinator, third, producer } = await start()
    const open = await RawProducer.start(cluster, 2, { transactionalId: 'open' })
    await open.write(0)
    for (const isCommit of [true, false]) {
      await producer.write(0, 1)
      await producer.end(isCommit)
    }
    await cluster.pass(300)
    const marks = []
    cutsOf(coordinator).onMarked = (_, mark) => marks.push(mark)
    const cut = await cluster.run(cutsOf(third).take(onlyT, REQUIRED))
    const dropped = [
      { producerId: producer.producerId, firstOffset: 3, lastOffset: 4 },
      { producerId: open.producerId, firstOffset: 0, lastOffset: 4 },
    ]
    expect(cut.partitions).toMatchObject([
      { partition: 0, leaderId: coordinator, stableOffset: 0, endOffset: 5, dropped },
      { partition: 1, stableOffset: 4, endOffset: 4, dropped: [] },
    ])
    expect(marks).toMatchObject([{ cutId: cut.id, isValid: true, dropped }])
    await cluster.pass(61_000)
    marks[0].renew()
    expect(marks[0].isValid).toBe(false)
  })

  it('T7: delays a commit until its release, regardless of holds on other topics', async () => {
    const { cluster, cutsOf, third, producer } = await start()
    const cuts = cutsOf(third)
    await cluster.run(cuts.hold(['other'], false))
    const hold = await cluster.run(cuts.hold(['t'], false))
    await producer.write(0, 1)
    const raw = await cluster.rawClient(cluster.leader(STATE_TOPIC, 0))
    const ending = raw.call('EndTxn', 5, { ...producer.identity, committed: true })
    await cluster.pass(1000)
    expect(await producer.state(), 'T7').toBe('Ongoing')
    await cluster.run(cuts.finish(hold, onlyT, REQUIRED))
    const releasedMs = cluster.simulation.nowMs
    expect(await cluster.run(ending)).toMatchObject({ errorCode: 0 })
    expect(cluster.simulation.nowMs - releasedMs).toBeLessThan(200)
  })

  it('T7: fails if its hold has expired', async () => {
    const { cluster, cutsOf, third } = await start()
    const hold = await cluster.run(cutsOf(third).hold(null, false))
    await cluster.pass(5100)
    await expect(cluster.run(cutsOf(third).finish(hold, onlyT, REQUIRED))).rejects.toThrow(
      'Cannot take a consistent cut: the hold on commits expired',
    )
  })

  it('T7: fails if a commit has not reached all of its partitions, and then delays no commit', async () => {
    const { cluster, cutsOf, coordinator, third, producer } = await start()
    await cluster.createTopic('lonely', { assignments: [[third]], configs: { 'min.insync.replicas': '1' } })
    await producer.write(0)
    await producer.add(0, 'lonely')
    cluster.kill(cluster.host(third), 'crash')
    await producer.end(true)
    await cluster.pass(4000)
    const startMs = cluster.simulation.nowMs
    await expect(cluster.run(cutsOf(coordinator).take(onlyT, REQUIRED)), 'T7').rejects.toThrow(
      'cannot finish its commit',
    )
    const other = await RawProducer.start(cluster, 2, { transactionalId: 'other' })
    await other.write(0)
    expect(await other.end(true)).toBe('NONE')
    expect(cluster.simulation.nowMs - startMs).toBeLessThan(1000)
  })

  it('leaves out an unavailable partition only if it is not required', async () => {
    const { cluster, cutsOf, coordinator, third } = await start()
    await cluster.createTopic('lonely', { assignments: [[third]], configs: { 'min.insync.replicas': '1' } })
    cluster.kill(cluster.host(third), 'crash')
    await cluster.pass(4000)
    const take = (options) => cluster.run(cutsOf(coordinator).take(() => [['lonely'], ['t']], options))
    await expect(take(REQUIRED)).rejects.toThrow('lonely-0 is unavailable: it has no leader')
    expect((await take({ isRequired: (topic) => topic === 't', uploads: true })).partitions).toHaveLength(2)
  })

  it('T7: fails if a successor of the coordinator has committed meanwhile', async () => {
    const { cluster, cutsOf, coordinator, producer } = await start()
    const cuts = cutsOf(coordinator)
    await producer.write(1)
    const hold = await cluster.run(cuts.hold(null, false))
    isolate(cluster, coordinator)
    await cluster.run(() => cluster.partition(STATE_TOPIC).leader !== coordinator)
    expect(await producer.end(true)).toBe('NONE')
    await expect(cluster.run(cuts.finish(hold, () => [], REQUIRED)), 'T7').rejects.toThrow(
      `${STATE_TOPIC}-0 is unavailable`,
    )
  })

  it('T7: takes no offset from a leader that may have been replaced', async () => {
    // One of them is the controller. It resigns after 3 s, which the session must exceed.
    for (const id of [1, 2, 3]) {
      const { cluster, cutsOf } = await start({
        'broker.session.timeout.ms': '3100',
      })
      await cluster.createTopic('led', { assignments: [[id, 1 + (id % 3), 1 + ((id + 1) % 3)]] })
      isolate(cluster, id)
      await cluster.run(() => cluster.partition('led').leader !== id)
      const partitions = [{ topicId: cluster.image.topicsByName.get('led').id, partition: 0 }]
      const request = { cutId: 'cut', step: MarkStep.MARK, uploads: false, owner: 'me', partitions }
      expect(cutsOf(id).participant.markPartitions(request).marks, 'T7').toEqual([])
    }
  })

  it('delays commits for a bounded share of the time, and lets none time out meanwhile', async () => {
    const { cluster, cutsOf, third } = await start()
    const producer = await RawProducer.start(cluster, 2, { transactionTimeoutMs: 1000 })
    const { simulation } = cluster
    const endMs = simulation.nowMs + 30_000
    const holdAgain = () => {
      cutsOf(third)
        .hold(['t'], false)
        .catch(() => undefined)
      if (simulation.nowMs < endMs) simulation.schedule(500, 'another hold', holdAgain)
    }
    holdAgain()
    let delayedMs = 0
    while (simulation.nowMs < endMs) {
      await producer.write(0)
      const startMs = simulation.nowMs
      expect(await producer.end(true)).toBe('NONE')
      if (simulation.nowMs - startMs > 200) delayedMs += simulation.nowMs - startMs
      await cluster.pass(300)
    }
    expect(delayedMs).toBeGreaterThan(5000)
    expect(delayedMs).toBeLessThan(13_000)
    await cluster.run(cutsOf(third).take(onlyT, REQUIRED))
  })

  it('T8: keeps a tombstone while it is pinned, and reports a pin that a new leader lacks', async () => {
    const { cluster } = await start({ 'log.cleaner.backoff.ms': '200' })
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '1024',
      'min.cleanable.dirty.ratio': '0',
      'delete.retention.ms': '1',
    }
    await cluster.createTopic('state', { configs })
    const client = cluster.client('backup')
    const [backups, producer] = [new BackupClient(client), client.producer()]
    const send = (key, value) => cluster.run(producer.send({ topic: 'state', key, value }))
    const take = () =>
      cluster.run(backups.takeCut({ topics: async () => ['state'], positions: async () => null }))
    const keys = async () => {
      const found = []
      for await (const { key } of client.consumer({ topics: ['state'], from: 'beginning', untilEnd: true }))
        found.push(key[0])
      return String.fromCharCode(...found)
    }
    // Each new pin lets the cleaner make another pass, and the log is never without one.
    let cut = await take()
    for (const key of 'dabcef') {
      await send(key, key === 'd' ? null : 'x'.repeat(1024))
      const previous = cut
      cut = await take()
      await cluster.run(backups.releaseCut(previous))
      await cluster.pass(3000)
    }
    expect(await cluster.run(keys()), 'T8').toBe('dabcef')
    await cluster.run(backups.releaseCut(cut))
    await send('g', 'x'.repeat(1024))
    await cluster.pass(3000)
    expect(await cluster.run(keys())).toBe('abcefg')
    cut = await take()
    expect(await cluster.run(backups.renewCut(cut))).toEqual([])
    await cluster.restart(cluster.leader('state'), 'close')
    expect(await cluster.run(backups.renewCut(cut)), 'T8').toEqual(cut.ranges)
  })
})
