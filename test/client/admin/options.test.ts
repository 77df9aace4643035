/** What every admin method does with a request for a dry run, and with an option that it does not know. */
import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { Admin } from '../../../src/client/admin/admin.ts'
import { BalanceAction } from '../../../src/protocol/messages/balance-cluster.ts'
import { BucketAction } from '../../../src/protocol/messages/remote-logs.ts'
import { ClientChannel } from '../../../src/rpc/client-channel.ts'
import { simulate } from '../../../src/testing.ts'
import { REPOSITORY } from '../../support/repository.ts'

const t0 = { topic: 't', partition: 0 }
const job = { topic: 'q', partition: 0, offset: 0 }
/** Filled in by `beforeAll`. */
const openTransaction = {}
const acl = { principal: 'User:a', resourceType: 'TOPIC', resourceName: 't', operation: 'READ' }

/** The arguments before the options. */
const READS = {
  ...{ listTopics: [], describeTopics: [['t']], describeConfigs: [[{ type: 'topic', name: 't' }]] },
  ...{ listTransactions: [], describeTransactions: [['x']], describeProducers: [[t0]] },
  ...{ listOffsets: [[{ ...t0, at: 'latest' }]], listOffsetRanges: [[t0]], describeReplicas: [[]] },
  ...{
    listPartitionReassignments: [null],
    listGroups: [],
    describeGroups: [['g']],
    listGroupOffsets: [['g']],
  },
  ...{ describeQueues: [null], listJobs: ['q'], listDeadLetters: ['q'], listUsers: [], describeAcls: [{}] },
  ...{ checkPermissions: [[]], describeQuotas: [{}], describeIpQuotas: [], describeFeatures: [] },
  ...{ describeCluster: [], describeQuorum: [], describeLogDirs: [null], listRestorePoints: [] },
  ...{ planBalance: [], describeBalance: [] },
}
/** In an order in which the real calls can be made one after the other. */
const DRY_RUNS = {
  createTopics: [[{ name: 'new' }]],
  createPartitions: [[{ name: 't', count: 2 }]],
  alterConfigs: [[{ type: 'topic', name: 't', set: { 'retention.ms': 1e9 } }]],
  deleteRecords: [[{ ...t0, before: 'end' }]],
  fenceProducers: [['x']],
  abortTransaction: [openTransaction],
  electLeaders: [[t0]],
  alterPartitionReassignments: [[{ ...t0, replicas: [1] }]],
  alterGroupOffsets: ['g', [{ ...t0, offset: 0 }]],
  deleteGroupOffsets: ['g', [t0]],
  deleteGroups: [['g']],
  configureQueue: ['q', { deliveryLimit: 3 }],
  alterQuotas: [{ user: 'a' }, { producerByteRate: 1e6 }],
  updateFeatures: [{ 'millrace.version': 1 }],
  restoreFromBucket: [],
  startBalance: [],
  cancelBalance: [],
  drainBroker: [1],
  unregisterBroker: [1],
  addVoter: [1],
  removeVoter: [1],
  deleteTopics: [['t']],
}
const WITHOUT_DRY_RUN = {
  ...{ createQueue: ['other', {}], pauseQueue: ['q'], resumeQueue: ['q'], alterQueueOffsets: ['q', [job]] },
  ...{
    deleteQueueOffsets: ['q', ['q']],
    cancelJob: ['q', job],
    cancelJobs: ['q', [job]],
    runJobNow: ['q', job],
  },
  ...{ rescheduleJob: ['q', job, 0], redriveDeadLetters: ['q'], discardDeadLetters: ['q'] },
  ...{ setUser: ['a'], deleteUser: ['a'], revokeTokens: ['a'], createAcls: [[acl]], deleteAcls: [[{}]] },
  ...{ createRestorePoint: [], pinRestorePoint: [''], unpinRestorePoint: ['p'], claimBucket: [] },
  releaseBucketHistory: [],
}
const ALL = { ...READS, ...WITHOUT_DRY_RUN, ...DRY_RUNS }
const REQUIRED = { setUser: { password: 'p' }, addVoter: { directoryId: 'Zm9vYmFyYmF6cXV4MTIzNA' } }
const SPELLINGS = [{ dryRun: true }, { dry_run: true }, { validateonly: true }, { validateOnly: 'true' }]
const READ_APIS =
  /^(Describe|List|ApiVersions$|Metadata$|FindCoordinator$|Fetch$|OffsetFetch$|CheckPermissions$)|Describe$/

let world, client, spy

beforeAll(async () => {
  world = await simulate({ seed: 1, brokers: 1, stallMs: Infinity })
  client = world.client('a')
  const admin = client.admin()
  await world.run(admin.createTopics([{ name: 't', partitions: 1 }]))
  await world.run(admin.createQueue('q'))
  await world.run(admin.alterGroupOffsets('g', [{ ...t0, offset: 0 }]))
  await world.run(admin.createTopics([{ name: 'open', partitions: 1 }]))
  const producer = world.client('b').producer({ transactionalId: 'open', transactionTimeoutMs: 900_000 })
  const transaction = await world.run(producer.beginTransaction())
  await world.run(transaction.send({ topic: 'open', value: 'v' }))
  Object.assign(
    openTransaction,
    ...(await world.run(admin.describeProducers([{ topic: 'open', partition: 0 }]))),
  )
  spy = vi.spyOn(ClientChannel.prototype, 'call')
})

afterAll(async () => {
  spy.mockRestore()
  await world.close()
})

/** Returns the call's error, if any, and the APIs of the requests by which it could have changed something. */
async function call(method, options, args = ALL[method]) {
  spy.mockClear()
  const calling = client.admin()[method](...args, { timeoutMs: 2000, ...REQUIRED[method], ...options })
  const error = await world.run(
    calling.then(
      () => null,
      (thrown) => thrown,
    ),
  )
  const changes = spy.mock.calls.filter(
    ([api, , body]) => !READ_APIS.test(api) && body.validateOnly !== true && !isReadAction(api, body),
  )
  return { error, changes: changes.map(([api]) => api) }
}

function isReadAction(api, { action }) {
  if (api === 'ManageBucket') return action === BucketAction.LIST
  return api === 'BalanceCluster' && [BalanceAction.PLAN, BalanceAction.DESCRIBE].includes(action)
}

it('covers every method', () => {
  const methods = Object.getOwnPropertyNames(Admin.prototype).filter((name) => name !== 'constructor')
  expect(Object.keys(ALL).sort()).toEqual(methods.sort())
})

it('has the dry runs that the guide lists', () => {
  const guide = readFileSync(`${REPOSITORY}/docs/applications/client.md`, 'utf8')
  const table = /### Dry runs\n[^|]*((?:\|.*\n)+)/.exec(guide)[1]
  expect([...table.matchAll(/`(\w+)`/g)].map(([, name]) => name).sort()).toEqual(Object.keys(DRY_RUNS).sort())
})

it.each(Object.keys(ALL))('%s changes nothing when a dry run is requested', async (method) => {
  const { error, changes } = await call(method, { validateOnly: true })
  expect(changes).toEqual([])
  if (method in WITHOUT_DRY_RUN) expect(error?.message).toContain(`${method} has no dry run`)
  if (method in DRY_RUNS) expect(error?.code).not.toBe('CLIENT_BAD_ARGUMENT')
  for (const options of SPELLINGS) {
    const misspelled = await call(method, options)
    expect(misspelled.changes).toEqual([])
    if (!(method in READS) || options.validateOnly === undefined)
      expect(misspelled.error?.code).toBe('CLIENT_BAD_ARGUMENT')
  }
})

it.each(
  Object.keys({ ...WITHOUT_DRY_RUN, ...DRY_RUNS }).filter((method) =>
    ALL[method].flat().some((one) => typeof one === 'object'),
  ),
)('%s changes nothing when an item requests a dry run', async (method) => {
  const mark = (one) =>
    Array.isArray(one) ? one.map(mark) : typeof one === 'object' ? { ...one, validateOnly: true } : one
  const { error, changes } = await call(method, {}, mark(ALL[method]))
  expect([error?.code, changes]).toEqual(['CLIENT_BAD_ARGUMENT', []])
})

it.each(['register', 'delete', 'setSettings', 'import', 'importSubjects'])(
  "the schema registry's %s rejects dryRun",
  async (method) => {
    const contents = [{ highestId: 0, settings: {}, subjects: [], versions: [] }]
    const args = { register: ['s', { schema: '"string"' }], delete: ['s'], setSettings: [null, {}] }[method]
    const calling = client.schemas()[method](...(args ?? contents), { dryRun: true })
    await expect(world.run(calling)).rejects.toThrow("Cannot use option 'dryRun'")
  },
)

it.each([
  ...Object.keys(DRY_RUNS),
  'createAcls',
  'createRestorePoint',
  'claimBucket',
  'releaseBucketHistory',
])('%s sends its change if the dry run is false', async (method) => {
  expect((await call(method, method in DRY_RUNS ? { validateOnly: false } : {})).changes).not.toEqual([])
})

it.each(Object.keys(ALL))('%s rejects an unknown option, without quoting its value', async (method) => {
  const { error, changes } = await call(method, { passwrd: 'hunter2' })
  expect([error?.code, changes]).toEqual(['CLIENT_BAD_ARGUMENT', []])
  expect(error.message).toContain("unknown option 'passwrd'")
  expect(error.message).not.toContain('hunter2')
})

it('rejects an option or a near miss in an item, and allows other fields', async () => {
  const list = (fields) =>
    call('listOffsets', {}, [[{ topic: 'open', partition: 0, at: 'latest', ...fields }]])
  for (const field of ['isolation', 'Isolation', 'timeout_ms', 'timeout', 'dry_run'])
    expect((await list({ [field]: 1 })).error?.message).toContain(`'${field}' in an item of listOffsets`)
  expect((await list({ validTo: 1, id: 7, isolation: undefined })).error).toBeNull()
})
