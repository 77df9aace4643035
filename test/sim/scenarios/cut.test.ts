/** The consistent cut (src/broker/cut/), under one fault at a time. */
import { describe, expect, it, vi } from 'vitest'
import { BrokerComponents } from '../../../src/broker/broker-components.ts'
import { RawProducer, startCluster, STATE_TOPIC } from '../support/raw-transactions.ts'

const REQUIRED = { isRequired: () => true, uploads: true }
const onlyT = () => [['t']]

async function start() {
  const spy = vi.spyOn(BrokerComponents.prototype, 'createDispatcher')
  const cluster = await startCluster()
  const all = spy.mock.contexts.map(({ cuts }) => cuts)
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

  it('delays a commit until its release, but not one in other topics', async () => {
    const { cluster, cutsOf, third, producer } = await start()
    const cuts = cutsOf(third)
    await cluster.run(cuts.hold(['other'], false))
    const hold = await cluster.run(cuts.hold(['t'], false))
    await producer.write(0, 1)
    const raw = await cluster.rawClient(cluster.leader(STATE_TOPIC, 0))
    const ending = raw.call('EndTxn', 5, { ...producer.identity, committed: true })
    await cluster.pass(1000)
    expect(await producer.state()).toBe('Ongoing')
    await cluster.run(cuts.finish(hold, onlyT, REQUIRED))
    const releasedMs = cluster.simulation.nowMs
    expect(await cluster.run(ending)).toMatchObject({ errorCode: 0 })
    expect(cluster.simulation.nowMs - releasedMs).toBeLessThan(200)
  })

  it('fails if its hold has expired', async () => {
    const { cluster, cutsOf, third } = await start()
    const hold = await cluster.run(cutsOf(third).hold(null, false))
    await cluster.pass(5100)
    await expect(cluster.run(cutsOf(third).finish(hold, onlyT, REQUIRED))).rejects.toThrow(
      'Cannot take a consistent cut: the hold on commits expired',
    )
  })
})
