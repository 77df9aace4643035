/** The client against what Apache Kafka and Azure Event Hubs do differently, played by a scripted broker. */
import { expect, it } from 'vitest'
import { apiList, apis } from '../../src/protocol/apis.ts'
import { errorCode } from '../../src/protocol/errors.ts'
import { encodeRequest } from '../../src/protocol/frame.ts'
import { produced, ScriptedBroker } from './scripted-broker.ts'

const FindCoordinator = ({ coordinatorKeys }) => ({
  coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'scripted', port: 1, errorCode: 0 })),
})

async function start(rules, partitionCount = 1) {
  const broker = new ScriptedBroker({ FindCoordinator, ...rules }, partitionCount)
  await broker.listen()
  return { broker, client: broker.client() }
}

it.each([
  [900_000, [30_000]],
  [10_000, [30_000, 15_000, 7_500]],
])(
  'fences with a timeout that a replicated write can meet, within a maximum of %i ms',
  async (maxMs, sent) => {
    const { broker, client } = await start({
      InitProducerId: ({ transactionTimeoutMs }) => ({
        errorCode: transactionTimeoutMs > maxMs ? errorCode('INVALID_TRANSACTION_TIMEOUT') : 0,
        producerId: 1,
        producerEpoch: 1,
      }),
    })
    await broker.settled(client.admin().fenceProducers(['billing']))
    expect(broker.requestsOf('InitProducerId').map((body) => body.transactionTimeoutMs)).toEqual(sent)
  },
)

it.each([true, false])('createQueue names what Kafka lacks (share groups: %s)', async (hasShareGroups) => {
  const served = apiList.filter(
    ({ key }) => key < 1000 && (hasShareGroups || key !== apis.ShareGroupDescribe.key),
  )
  const { broker, client } = await start({
    ApiVersions: () => ({
      errorCode: 0,
      apiKeys: served.map(({ key, versions }) => ({
        apiKey: key,
        minVersion: versions.first,
        maxVersion: versions.last,
      })),
    }),
    ShareGroupDescribe: ({ groupIds }) => ({
      groups: groupIds.map((groupId) => ({
        groupId,
        errorCode: errorCode('GROUP_ID_NOT_FOUND'),
        errorMessage: null,
        groupState: '',
        groupEpoch: 0,
        assignmentEpoch: 0,
        assignorName: '',
        members: [],
      })),
    }),
    DescribeConfigs: ({ resources }) => ({
      results: resources.map((one) => ({ ...one, errorCode: 0, errorMessage: null, configs: [] })),
    }),
    IncrementalAlterConfigs: ({ resources }) => ({
      responses: resources.map((one) => ({
        ...one,
        // Kafka has the operations 0 to 3.
        errorCode: errorCode(
          one.configs.some(({ configOperation }) => configOperation > 3)
            ? 'UNKNOWN_SERVER_ERROR'
            : 'INVALID_CONFIG',
        ),
        errorMessage: 'Unknown',
      })),
    }),
  })
  await expect(broker.settled(client.admin().createQueue('emails'))).rejects.toMatchObject({
    code: hasShareGroups ? 'INVALID_CONFIG' : 'CLIENT_UNSUPPORTED_BY_BROKER',
    message: expect.stringMatching(/is Apache Kafka or another product, which lacks(?!.*upgrade)/),
  })
})

it.each([
  [4, 261_900],
  [2_000, 460],
])("keeps the requests for %i partitions within Event Hubs' limit", async (partitionCount, size) => {
  const { broker, client } = await start({ Produce: (request) => produced(request) }, partitionCount)
  const value = new Uint8Array(size)
  const records = Array.from({ length: partitionCount }, (_, partition) => ({ topic: 't', partition, value }))
  await broker.settled(client.producer().sendAll(records))
  const sizes = broker.requests
    .filter(({ api }) => api === 'Produce')
    .map(({ body, version }) => Buffer.concat(encodeRequest('Produce', version, 0, 'millrace', body)).length)
  expect(sizes).toHaveLength(2)
  expect(Math.max(...sizes)).toBeLessThanOrEqual(1_046_528)
})
