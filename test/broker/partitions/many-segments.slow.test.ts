/** Writers that begin segments faster than the disk takes what is saved beside each. */
import { expect, it } from 'vitest'
import { makeBatch, produceRequest } from '../support/batches.ts'
import { nameOf, SimBroker } from '../support/sim-broker.ts'

it('A partition goes on after a request whose batches begin 11,000 segments', async () => {
  const host = await SimBroker.start()
  await host.createTopic('t', 1, { 'segment.bytes': '1024' })
  const batch = makeBatch({ values: ['x'.repeat(1000)] })
  const partitionData = Array.from({ length: 11_000 }, () => ({ index: 0, records: batch.slice() }))
  const request = produceRequest({ name: 't' }, batch, { timeoutMs: 500_000 })
  const topicData = [{ ...request.topicData[0]!, partitionData }]
  const { responses } = await host.call('Produce', 9, { ...request, topicData })
  const errors = new Set(responses[0]!.partitionResponses.map(({ errorCode }) => nameOf(errorCode)))
  expect([...errors]).toEqual(['NONE'])
})
