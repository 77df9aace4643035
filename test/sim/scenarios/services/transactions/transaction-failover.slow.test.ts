/** Sweeps over the moment at which a transaction coordinator dies, and over the whole range of producer epochs. */
import { expect, it } from 'vitest'
import {
  fetchOffset,
  liveLeader,
  logs,
  RawProducer,
  startCluster,
  STATE_TOPIC,
} from '../../../support/raw-transactions.ts'

const EVENTS_PER_STEP = 4

it.each([1, 2])(
  'TX-10: a commit of protocol %i is atomic whenever its coordinator dies',
  async (protocol) => {
    const cluster = await startCluster()
    const { simulation } = cluster
    const outcomes = []
    let committedOffset = -1
    for (let step = 0, hasCompleted = false; !hasCompleted; step++) {
      const producer = await RawProducer.start(cluster, protocol)
      await producer.write(0, 1)
      await producer.sendOffset(step)
      const host = await liveLeader(cluster, STATE_TOPIC)
      const commitCount = () => /outcome="committed"} (\d+)/.exec(host.broker.metrics())[1]
      const countBefore = commitCount()
      const client = await cluster.rawClient(host)
      let isAcknowledged = false
      client.call('EndTxn', producer.version, { ...producer.identity, committed: true }).then(
        ({ errorCode }) => (isAcknowledged = errorCode === 0),
        () => undefined,
      )
      const lastEvent = simulation.eventCount + step * EVENTS_PER_STEP
      await cluster.run(() => simulation.eventCount >= lastEvent)
      hasCompleted = commitCount() !== countBefore
      await cluster.restart(host, step % 2 === 0 ? 'crash' : 'power cut')
      await cluster.untilWhole()
      const isCommitted = (await producer.state()).endsWith('Commit')
      expect(isCommitted || !isAcknowledged).toBe(true)
      await RawProducer.start(cluster, protocol)
      outcomes.push(isCommitted ? 'dC+' : 'dA+')
      if (isCommitted) committedOffset = step
      for (const log of await logs(cluster)) expect(log).toMatch(new RegExp(`^${outcomes.join('')}$`))
      expect(await fetchOffset(cluster)).toBe(committedOffset)
    }
    expect(new Set(outcomes).size).toBe(2)
  },
)

it('TX-12: a commit at the last epoch continues under a new producer id', async () => {
  const cluster = await startCluster()
  await RawProducer.start(cluster, 2)
  const clients = []
  // 254 * 129 = 32,766 bumps, of which the producer below makes the last.
  while (clients.length < 254) clients.push(await cluster.rawClient(cluster.leader(STATE_TOPIC)))
  const bump = (client) =>
    client.call('InitProducerId', 5, { transactionalId: 'id', transactionTimeoutMs: 1000 })
  for (let round = 0; round < 129; round++)
    await cluster.run(Promise.all(clients.slice(round === 0 ? 1 : 0).map(bump)))
  const producer = await RawProducer.start(cluster, 2)
  expect(producer.producerEpoch).toBe(32_766)
  await producer.write(0, 1)
  const [retry, late] = [producer.copy(), producer.copy()]
  expect([await producer.end(true), producer.producerEpoch]).toEqual(['NONE', 0])
  cluster.kill(cluster.leader(STATE_TOPIC), 'crash')
  expect([await retry.end(true), retry.identity]).toEqual(['NONE', producer.identity])
  expect(await late.produce(1)).toBe('INVALID_PRODUCER_ID_MAPPING')
  await producer.write(0, 1)
  await producer.end(false)
  for (const log of await logs(cluster)) expect(log).toMatch(/^dC+dA$/)
})
