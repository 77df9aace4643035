import { afterAll, beforeAll, expect, it } from 'vitest'
import { SimCluster } from '../../../src/sim/sim-cluster.ts'

const cluster = new SimCluster()
const keep = { topic: 'keep', partition: 0 }
const missing = { topic: 'keep', partition: 9 }
let client, admin

const call = (method, ...args) => cluster.run(admin[method](...args))

async function state() {
  await cluster.pass(500)
  return [
    await call('describeTopics', ['keep']),
    await call('listOffsetRanges', [keep]),
    await call('listGroupOffsets', ['idle']),
    await call('describeCluster'),
    (await call('describeQuorum')).voters.map(({ nodeId }) => nodeId),
  ]
}

beforeAll(async () => {
  await cluster.begun()
  client = cluster.client('admin')
  admin = client.admin()
  await call('createTopics', [{ name: 'keep', assignments: [[1, 2]] }])
  await cluster.run(client.producer().sendAll([keep, keep].map((place) => ({ ...place, value: null }))))
  await call('alterGroupOffsets', 'idle', [{ ...keep, offset: 1 }])
  await cluster.run(client.consumer({ group: 'busy', topics: ['keep'] }).ready())
  // Broker 1 still leads, but is no longer the preferred leader.
  await call('alterPartitionReassignments', [{ ...keep, replicas: [2, 1] }])
  await cluster.run(cluster.begin(cluster.addHost()))
  const stopped = cluster.addHost()
  await cluster.run(cluster.begin(stopped))
  await cluster.run(cluster.end(stopped, 'close'))
  await cluster.pass(3000)
})

afterAll(() => cluster.run(client.close()))

it.each([
  ['deleteRecords', [[{ ...keep, before: 'end' }]], [{ ...keep, logStartOffset: 2 }]],
  ['electLeaders', [[keep]], [{ ...keep, isElected: true }]],
  ['alterPartitionReassignments', [[{ ...keep, replicas: [3] }]], undefined],
  ['alterGroupOffsets', ['idle', [{ ...keep, offset: 0 }]], undefined],
  ['deleteGroupOffsets', ['idle', [keep]], undefined],
  ['deleteGroups', [['idle']], undefined],
  ['drainBroker', [1], { startedCount: 0, leftCount: expect.any(Number), stuckCount: 0 }],
  ['unregisterBroker', [5], undefined],
  ['addVoter', [4], undefined],
  ['removeVoter', [3], undefined],
  ['deleteTopics', [['keep']], undefined],
])('%s with validateOnly changes nothing', async (method, args, result) => {
  const before = await state()
  expect(await call(method, ...args, { validateOnly: true })).toEqual(result)
  for (const options of [{ validateOnly: 'true' }, { validateonly: true }, { dryRun: true }])
    await expect(call(method, ...args, options)).rejects.toMatchObject({ code: 'CLIENT_BAD_ARGUMENT' })
  expect(await state()).toEqual(before)
})

it.each([
  ['deleteTopics', 'UNKNOWN_TOPIC_OR_PARTITION', [['none']]],
  ['deleteRecords', 'OFFSET_OUT_OF_RANGE', [[{ ...keep, before: 3 }]]],
  ['deleteRecords', 'OFFSET_OUT_OF_RANGE', [[{ ...keep, before: 2 ** 63 }]]],
  ['deleteRecords', 'UNKNOWN_TOPIC_OR_PARTITION', [[{ ...missing, before: 0 }]]],
  ['electLeaders', 'UNKNOWN_TOPIC_OR_PARTITION', [[missing]]],
  ['alterPartitionReassignments', 'INVALID_REPLICA_ASSIGNMENT', [[{ ...keep, replicas: [9] }]]],
  ['alterPartitionReassignments', 'NO_REASSIGNMENT_IN_PROGRESS', [[{ ...keep, replicas: null }]]],
  ['alterGroupOffsets', 'NON_EMPTY_GROUP', ['busy', [{ ...keep, offset: 0 }]]],
  ['alterGroupOffsets', 'UNKNOWN_TOPIC_OR_PARTITION', ['new', [{ ...missing, offset: 0 }]]],
  ['deleteGroupOffsets', 'GROUP_SUBSCRIBED_TO_TOPIC', ['busy', [keep]]],
  ['deleteGroups', 'NON_EMPTY_GROUP', [['busy']]],
  ['deleteGroups', 'GROUP_ID_NOT_FOUND', [['none']]],
  ['drainBroker', 'BROKER_ID_NOT_REGISTERED', [9]],
  ['unregisterBroker', 'INVALID_REQUEST', [1]],
  ['addVoter', 'DUPLICATE_VOTER', [1]],
  ['removeVoter', 'VOTER_NOT_FOUND', [4]],
])('%s fails with %s, with and without validateOnly', async (method, code, args) => {
  for (const validateOnly of [true, false])
    await expect(call(method, ...args, { validateOnly })).rejects.toMatchObject({ code })
})

it.each([
  { validTo: '2030-04-01' },
  { validated: true, validate: true },
  { dryRun: false, validate_only: 0, 'dry-run': 'false' },
])("takes an item with the application's own fields %j", async (fields) => {
  const deletions = [{ ...keep, before: 0, ...fields }]
  expect(await call('deleteRecords', deletions)).toEqual([{ ...keep, logStartOffset: 0 }])
})

it.each([
  { validateOnly: true },
  { VALIDATE_ONLY: true },
  { 'dry-run': 'true' },
  { dryrun: 1 },
  { dryRuns: 3 },
])('refuses an item with %j', async (fields) => {
  const deletions = [{ ...keep, before: 0, ...fields }]
  await expect(call('deleteRecords', deletions)).rejects.toThrow(
    'in an item of deleteRecords: it has no effect there',
  )
})
