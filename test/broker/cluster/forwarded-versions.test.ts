/** A request for the controller has the same result at every broker, in every version. */
import { beforeAll, expect, it } from 'vitest'
import { CONTROLLER_APIS } from '../../../src/broker/cluster/local-controller.ts'
import { clientApiList } from '../../../src/protocol/apis.ts'
import { errorCode } from '../../../src/protocol/errors.ts'
import { SimCluster } from '../../sim/support/sim-cluster.ts'
import { fixedValue } from '../../support/protocol-values.ts'

let cluster
let other
beforeAll(async () => {
  cluster = await SimCluster.start()
  other = cluster.hosts.find((host) => host !== cluster.controller)
})

it.each([1, 2, 3, 4, 5, 6])('DeleteTopics v%i to a non-controller deletes the topic', async (version) => {
  const name = `topic-${version}`
  await cluster.createTopic(name)
  const topics = version < 6 ? { topicNames: [name] } : { topics: [{ name }] }
  const { responses } = await cluster.call(other, 'DeleteTopics', version, { ...topics, timeoutMs: 5000 })
  expect(responses).toMatchObject([{ name, errorCode: 0 }])
  expect(cluster.image.topicsByName.get(name)).toBeUndefined()
})

it.each(clientApiList.filter(({ name }) => CONTROLLER_APIS.some((api) => api === name)))(
  '$name gets the same response when it is forwarded',
  async ({ name, request, versions }) => {
    for (let version = versions.first; version <= versions.last; version++) {
      const body = { ...fixedValue(request, version, 'sample'), timeoutMs: 5000 }
      const direct = await cluster.call(cluster.controller, name, version, body)
      expect(await cluster.call(other, name, version, body), `v${version}`).toEqual(direct)
    }
  },
)

it('DescribeQuorum is forwarded in every version, and lists nodes only with the quorum', async () => {
  const describe = (version, topicName) =>
    cluster.call(other, 'DescribeQuorum', version, {
      topics: [{ topicName, partitions: [{ partitionIndex: 0 }] }],
    })
  for (const version of [0, 1, 2]) {
    const { topics, nodes } = await describe(version, '__cluster_metadata')
    expect(topics[0].partitions[0].currentVoters).toHaveLength(3)
    expect(nodes).toHaveLength(version === 2 ? 3 : 0)
  }
  expect((await describe(2, 'other')).nodes).toEqual([])
})

it('ElectLeaders v0 reports a missing controller for each partition', async () => {
  const broken = await SimCluster.start()
  for (const id of [2, 3]) broken.kill(broken.host(id), 'crash')
  await broken.pass(5000)
  const request = { topicPartitions: [{ topic: 'orders', partitions: [0] }], timeoutMs: 1000 }
  const { replicaElectionResults } = await broken.call(broken.host(1), 'ElectLeaders', 0, request)
  expect(replicaElectionResults[0].partitionResult[0].errorCode).toBe(errorCode('NOT_CONTROLLER'))
})
