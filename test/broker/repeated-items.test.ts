/**
 * Requests that name one thing many times, which costs their sender next to nothing: they cost the broker no more than if they
 * had named it once (docs/development/faults.md X2).
 */
import { beforeAll, describe, expect, it } from 'vitest'
import { fetchRequest, makeBatch, produceRequest } from './support/batches.ts'
import { nameOf, SimBroker } from './support/sim-broker.ts'

const TIMES = 100
const again = <T>(item: T): T[] => new Array<T>(TIMES).fill(item)

let host: SimBroker
beforeAll(async () => {
  host = await SimBroker.start()
  await host.createTopic('t', 2)
  await host.call('Produce', 9, produceRequest({ name: 't' }, makeBatch()))
})

describe('What a request names many times', () => {
  it('is answered once by Metadata', async () => {
    const { topics } = await host.call('Metadata', 12, {
      topics: [...again({ name: 't' }), { name: 'none' }],
    })
    expect(topics.map(({ name }) => name)).toEqual(['t', 'none'])
    const topicId = topics[0]!.topicId
    const byId = await host.call('Metadata', 12, { topics: again({ name: null, topicId }) })
    expect(byId.topics.map(({ name }) => name)).toEqual(['t'])
  })

  it('is answered once by DescribeConfigs, with all that was asked', async () => {
    const retention = { resourceType: 2, resourceName: 't', configurationKeys: ['retention.ms'] }
    const { results } = await host.call('DescribeConfigs', 4, {
      resources: [...again(retention), { ...retention, configurationKeys: ['segment.ms'] }],
    })
    expect(results).toHaveLength(1)
    const names = results[0]!.configs.map(({ name }) => name)
    expect(names).toEqual(expect.arrayContaining(['retention.ms', 'segment.ms']))
  })

  it('is refused by ListOffsets, as in Kafka', async () => {
    const ask = (partitionIndex: number) => ({ partitionIndex, currentLeaderEpoch: -1, timestamp: 0 })
    const { topics } = await host.call('ListOffsets', 7, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name: 't', partitions: [...again(ask(0)), ask(1)] }],
    })
    const errors = topics[0]!.partitions.map(({ errorCode }) => nameOf(errorCode))
    expect(errors).toEqual(['INVALID_REQUEST', 'NONE'])
  })

  it('is looked at once by Fetch, also without a session', async () => {
    const { topics, ...request } = fetchRequest({ name: 't' }, { offset: 0 })
    const [topic] = topics
    const { responses } = await host.call('Fetch', 12, {
      ...request,
      ...{ sessionId: 0, sessionEpoch: -1 },
      topics: [{ ...topic!, partitions: again(topic!.partitions[0]!) }],
    })
    expect(responses.flatMap(({ partitions }) => partitions)).toHaveLength(1)
  })

  it('is deleted from once by DeleteRecords, up to the last offset: 10,001 deletions at once stopped the broker', async () => {
    const partitions = Array.from({ length: 11_000 }, (_, index) => ({
      partitionIndex: 0,
      offset: index % 2,
    }))
    const { topics } = await host.call('DeleteRecords', 2, {
      topics: [{ name: 't', partitions }],
      timeoutMs: 1000,
    })
    expect(topics).toMatchObject([{ name: 't', partitions: [{ errorCode: 0, lowWatermark: 1 }] }])
  })

  it('is answered once by those who describe groups', async () => {
    await host.call('FindCoordinator', 4, { keyType: 0, coordinatorKeys: ['g'] })
    expect((await host.call('DescribeGroups', 5, { groups: again('g') })).groups).toHaveLength(1)
    expect(
      (
        await host.call('ConsumerGroupDescribe', 1, {
          groupIds: again('g'),
          includeAuthorizedOperations: false,
        })
      ).groups,
    ).toHaveLength(1)
    const { groups } = await host.call('OffsetFetch', 8, { groups: again({ groupId: 'g', topics: null }) })
    expect(groups).toHaveLength(1)
  })
})
