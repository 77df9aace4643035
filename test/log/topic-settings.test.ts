/** Topic settings and cluster state reach the logs of a broker. */
import { expect, it } from 'vitest'
import { makeBatch, produceRequest } from '../broker/support/batches.ts'
import { SimBroker } from '../broker/support/sim-broker.ts'

async function logWith(configs) {
  const host = await SimBroker.start({ seed: 'topic settings' })
  await host.createTopic('t', 1, configs)
  for (const value of ['a', 'b', 'c'])
    await host.call('Produce', 9, produceRequest({ name: 't', partition: 0 }, makeBatch({ values: [value] })))
  await host.run(new Promise<void>((resolve) => host.node.env.clock.after(2000, resolve)))
  return { host, log: host.broker.view.logs.get('t', 0) }
}

it.each([
  ['', 0],
  ['delete', 3],
])('cleanup.policy="%s" leaves the log start offset at %i', async (policy, startOffset) => {
  const { host, log } = await logWith({
    'cleanup.policy': policy,
    'retention.ms': '1',
    'retention.bytes': '1',
  })
  await host.run(host.broker.view.logs.maintenance.applyRetention())
  expect([log.logStartOffset, log.logEndOffset, log.config.isCompacted]).toEqual([startOffset, 3, false])
})

it('passes on the flush and segment settings', async () => {
  const { log } = await logWith({
    'flush.messages': '2',
    'flush.ms': '5',
    'segment.jitter.ms': '7',
    'segment.index.bytes': '4',
  })
  expect(log.config).toMatchObject({ flushMessages: 2, flushMs: 5, segmentJitterMs: 7 })
  expect(log.segmentCount).toBe(3)
})

it('a new cluster stops auditing the timestamps of new batches', async () => {
  const { log } = await logWith({})
  expect(log.timestamps.trustedFromOffset).toBeLessThanOrEqual(3)
})
