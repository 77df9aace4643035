/** What the walk over all APIs does not show: effects, sessions, subscriptions, hosts and the audit log. */
import { describe, expect, it } from 'vitest'
import { TRANSACTIONAL } from '../../compat/differential/batches.ts'
import {
  acl,
  createTopics,
  errorsOf,
  EVERY_ACL,
  fetchedBytes,
  fetchFrom,
  PASSWORD,
  produce,
  produceBody,
  recordsOf,
  saslOf,
  startSecured,
} from './support.ts'

const DENIED = 'TOPIC_AUTHORIZATION_FAILED'

async function start(options = {}) {
  const world = await startSecured(options)
  const ids = await createTopics(world.admin, ['open', 'secret'])
  return { ...world, ids, alice: await world.connect('alice') }
}

describe('authorization (A4)', () => {
  it('appends only the allowed topics of a forwarded Produce, and closes the connection with acks=0', async () => {
    const { cluster, admin, grant, connect } = await start()
    await grant('alice', 'WRITE TOPIC open')
    const alice = await connect('alice', 2, 'websocket')
    expect(errorsOf(await produce(alice, ['secret', 'open']))).toEqual([DENIED])
    alice.raw.tell('Produce', 12, { ...produceBody(['secret', 'open']), acks: 0 })
    await cluster.run(alice.raw.closed)
    await cluster.pass(100)
    expect(fetchedBytes(await fetchFrom(admin, ['open']))).toBe(2 * recordsOf().length)
    expect(fetchedBytes(await fetchFrom(admin, ['secret']))).toBe(0)
  })

  it('applies a revocation to an open fetch session and to a waiting fetch', async () => {
    const { admin, alice, grant, connect, cluster } = await start()
    await grant('alice', 'READ TOPIC open')
    const { sessionId } = await fetchFrom(alice, ['open'], { sessionEpoch: 0 })
    const topics = [
      { topic: 'open', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }] },
    ]
    const waiting = (await connect('alice')).raw.call('Fetch', 12, {
      topics,
      minBytes: 1,
      maxWaitMs: 20_000,
      forgottenTopicsData: [],
    })
    await cluster.pass(100)
    await admin('DeleteAcls', { filters: [EVERY_ACL] })
    await produce(admin, ['open'])
    for (const response of [
      await cluster.run(waiting),
      await fetchFrom(alice, [], { sessionId, sessionEpoch: 1 }),
    ])
      expect([errorsOf(response), fetchedBytes(response)]).toEqual([[DENIED], 0])
  })

  it('keeps a fetch session to the principal that opened it', async () => {
    const { admin, alice } = await start()
    const { sessionId } = await fetchFrom(admin, ['secret'], { sessionEpoch: 0 })
    expect(errorsOf(await fetchFrom(alice, [], { sessionId, sessionEpoch: 1 }))).toEqual([
      'FETCH_SESSION_ID_NOT_FOUND',
    ])
    await fetchFrom(alice, [], { sessionId, sessionEpoch: -1 })
    expect(errorsOf(await fetchFrom(admin, [], { sessionId, sessionEpoch: 1 }))).toEqual([])
  })

  it('gives a replica id no privilege (X4), and requires ALTER for DrainBroker', async () => {
    const { alice, grant } = await start()
    await grant('alice', 'CLUSTER_ACTION CLUSTER', 'DESCRIBE CLUSTER')
    expect(errorsOf(await fetchFrom(alice, ['secret'], { replicaId: 2 }))).toEqual([DENIED])
    expect(errorsOf(await alice('DrainBroker', { brokerId: 3 }))).toEqual(['CLUSTER_AUTHORIZATION_FAILED'])
    for (const action of [2, 3, 99]) {
      const request = {
        action,
        excludedBrokers: [],
        minReplicationFactor: 0,
        allowSharedRacks: false,
        throttleBytesPerSecond: 0,
      }
      expect(errorsOf(await alice('BalanceCluster', request))).toEqual(['CLUSTER_AUTHORIZATION_FAILED'])
    }
    await grant('alice', 'ALTER CLUSTER')
    expect(errorsOf(await alice('DrainBroker', { brokerId: 3 }))).toEqual([])
  })

  it('requires ALTER on the cluster for restore points and for a restore from the bucket', async () => {
    const { alice, grant } = await start()
    const calls = async () => [
      ...errorsOf(await alice('CreateRestorePoint', { sinceMs: -1 })),
      ...errorsOf(await alice('RestoreFromBucket', { topics: null })),
      ...errorsOf(await alice('ManageBucket', { action: 1 })),
    ]
    await grant('alice', 'CREATE CLUSTER', 'DESCRIBE CLUSTER')
    expect(await calls()).toEqual(Array(3).fill('CLUSTER_AUTHORIZATION_FAILED'))
    expect(errorsOf(await alice('ManageBucket', { action: 0 }))).toEqual(['INVALID_CONFIG'])
    await grant('alice', 'ALTER CLUSTER')
    expect(await calls()).toEqual(Array(3).fill('INVALID_CONFIG'))
  })

  it('tells a user its own permissions, whether or not the resources exist', async () => {
    const { alice, grant } = await start()
    await grant('alice', 'READ TOPIC open', 'CREATE TOPIC later', 'WRITE TRANSACTIONAL_ID t', 'ALTER CLUSTER')
    const resources = [
      [2, 'open'],
      [2, 'secret'],
      [2, 'missing'],
      [2, ''],
      [5, 't'],
      [4, ''],
      [99, 'x'],
    ].map(([resourceType, resourceName]) => ({ resourceType, resourceName }))
    const [read, write, create, alter, describes] = [3, 4, 5, 7, 8].map((code) => 1 << code)
    expect((await alice('DescribePermissions', { resources })).authorizedOperations).toEqual([
      read | describes,
      0,
      0,
      read | create | describes,
      write | describes,
      alter | describes,
      0,
    ])
  })

  it('requires READ for a cut, WRITE and ALTER_CONFIGS to restore batches, and ALTER to export credentials', async () => {
    const { alice, grant } = await start()
    const calls = async () => [
      ...errorsOf(await alice('TakeCut', { topics: ['open'] })),
      ...errorsOf(await alice('RestoreBatches', { topic: 'open', timeoutMs: 1000, startOffset: -1 })),
      ...errorsOf(await alice('ExportCredentials', {})),
    ]
    await grant('alice', 'WRITE TOPIC open', 'DESCRIBE CLUSTER')
    expect(await calls()).toEqual([DENIED, DENIED, 'CLUSTER_AUTHORIZATION_FAILED'])
    expect((await alice('ExportCredentials', {})).credentials).toEqual([])
    await grant('alice', 'READ TOPIC open', 'ALTER_CONFIGS TOPIC open', 'ALTER CLUSTER')
    expect(await calls()).toEqual(['INVALID_REQUEST'])
    expect(errorsOf(await alice('TakeCut', { step: 1, topics: ['open', 'secret'] }))).toEqual([DENIED])
  })

  it('appends no transactional batch without its ACL, even behind a plain batch (X5)', async () => {
    const { admin, alice, grant } = await start()
    await grant('alice', 'WRITE TOPIC open')
    const records = recordsOf(5, { attributes: TRANSACTIONAL, producerId: 0, producerEpoch: 0, sequence: 0 })
    for (const transactionalId of [null, 'other'])
      expect(errorsOf(await produce(alice, ['open'], records, { transactionalId }))).toEqual([
        'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      ])
    expect(errorsOf(await produce(alice, ['open'], Buffer.concat([recordsOf(), records])))).toEqual([
      'INVALID_RECORD',
    ])
    expect(fetchedBytes(await fetchFrom(admin, ['open']))).toBe(0)
  })

  it('creates a topic automatically only with CREATE', async () => {
    const { cluster, alice, grant, logged } = await start({
      settings: { 'auto.create.topics.enable': 'true' },
    })
    await grant('alice', 'WRITE TOPIC *', 'CREATE TOPIC mine')
    await alice('Metadata', { topics: [{ name: 'mine' }, { name: 'other' }] })
    expect([...cluster.image.topicsByName.keys()].sort()).toEqual(['mine', 'open', 'secret'])
    expect(logged('audit.change').at(-1)).toMatchObject({
      principal: 'User:alice',
      topic: 'mine',
      result: 'NONE',
    })
  })

  it('limits a regular expression to describable topics, and follows ACL changes', async () => {
    const { cluster, connect, grant, ids } = await start()
    await grant('alice', 'READ GROUP g', 'READ TOPIC open')
    await grant('bob', 'DESCRIBE GROUP g', 'DESCRIBE TOPIC open')
    const alice = await connect('alice', 1, 'websocket')
    const bob = await connect('bob', 1, 'websocket')
    await alice('FindCoordinator', { coordinatorKeys: ['g'] })
    const member = {
      groupId: 'g',
      memberId: 'm',
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicRegex: '.*',
      topicPartitions: [],
    }
    const assigned = async () => {
      for (let round = 0; round < 4; round++) {
        await cluster.pass(1000)
        const response = await alice('ConsumerGroupHeartbeat', member)
        member.memberEpoch = response.memberEpoch
        member.topicPartitions = response.assignment?.topicPartitions ?? member.topicPartitions
      }
      return Object.keys(ids).filter((name) =>
        member.topicPartitions.some(({ topicId }) => topicId === ids[name]),
      )
    }
    expect(await assigned()).toEqual(['open'])
    expect(errorsOf(await bob('ConsumerGroupDescribe', { groupIds: ['g'] }))).toEqual([])
    await grant('alice', 'READ TOPIC secret', '!ALL TOPIC open')
    expect(await assigned()).toEqual(['secret'])
    expect(errorsOf(await bob('ConsumerGroupDescribe', { groupIds: ['g'] }))).toEqual([DENIED])
  })

  it('matches the address of the client, not that of the forwarding broker', async () => {
    const { admin, connect } = await start()
    await admin('CreateAcls', {
      creations: [acl('alice', 'READ TOPIC open', 'office'), acl('alice', 'DESCRIBE TOPIC open')],
    })
    const errorsFrom = async (machine) =>
      errorsOf(await fetchFrom(await connect('alice', 2, 'websocket', machine), ['open']))
    expect(await errorsFrom('office')).toEqual([])
    expect(await errorsFrom('home')).toEqual([DENIED])
  })

  it('with allow.everyone.if.no.acl.found, opens only resources without any ACL', async () => {
    const { alice, grant } = await start({ settings: { 'allow.everyone.if.no.acl.found': 'true' } })
    await grant('bob', 'DESCRIBE TOPIC sec*')
    expect(errorsOf(await produce(alice, ['open']))).toEqual([])
    expect(errorsOf(await produce(alice, ['secret']))).toEqual([DENIED])
  })

  it('responds alike for a hidden and a missing topic (X27)', async () => {
    const { connect, grant } = await start()
    await grant('alice', 'DESCRIBE TOPIC open')
    const alice = await connect('alice', 2, 'websocket')
    const responses = async (name) => {
      const fetched = await fetchFrom(alice, [name], { sessionEpoch: 0 })
      return JSON.stringify([
        { ...fetched, sessionId: fetched.sessionId !== 0 },
        await produce(alice, [name]),
        await alice('Metadata', { topics: [{ name }] }),
        await alice('DeleteTopics', { topics: [{ name }] }),
        await alice('DescribeConfigs', { resources: [{ resourceType: 2, resourceName: name }] }),
      ]).replaceAll(name, '')
    }
    expect(await responses('secret')).toEqual(await responses('absent'))
    expect((await alice('DescribeTopicPartitions', { responsePartitionLimit: 1 })).nextCursor).toBeNull()
  })

  it('fails the calls of our client instead of retrying', async () => {
    const { cluster, grant } = await start()
    await grant('alice', 'READ TOPIC open')
    await grant('bob', 'WRITE TOPIC open')
    const codeOf = (user, action) =>
      cluster.run(
        action(cluster.client(user, { sasl: saslOf(user) })).then(
          () => 'NONE',
          ({ code }) => code,
        ),
        10_000,
      )
    const send = (topic) => async (client) => client.producer().send({ topic, value: 'v' })
    const read = (options) => async (client) =>
      client
        .consumer({ from: 'beginning', ...options })
        [Symbol.asyncIterator]()
        .next()
    expect(await codeOf('bob', send('open'))).toBe('NONE')
    expect(await codeOf('bob', send('secret'))).toBe(DENIED)
    expect(await codeOf('alice', send('open'))).toBe('CLUSTER_AUTHORIZATION_FAILED')
    expect(await codeOf('bob', read({ topics: ['open'] }))).toBe(DENIED)
    expect(await codeOf('bob', read({ topics: ['secret'] }))).toBe(DENIED)
    expect(await codeOf('alice', read({ topics: ['open'], group: 'g' }))).toBe('GROUP_AUTHORIZATION_FAILED')
  })
})

describe('administration', () => {
  it('rejects invalid ACLs and filters one by one', async () => {
    const { cluster, admin } = await start()
    const valid = acl('__proto__', 'READ TOPIC __proto__')
    const invalid = [
      { resourceType: 1 },
      { resourceType: 4 },
      { resourcePatternType: 2 },
      { operation: 1 },
      { permissionType: 0 },
      { resourceName: '' },
      { principal: 'alice' },
      { host: 'h'.repeat(5000) },
    ]
    const creations = [valid, valid, ...invalid.map((fields) => ({ ...valid, ...fields }))]
    expect(errorsOf(await admin('CreateAcls', { creations }))).toEqual(invalid.map(() => 'INVALID_REQUEST'))
    expect(errorsOf(await admin('DeleteAcls', { filters: [{ ...EVERY_ACL, operation: 0 }] }))).toEqual([
      'INVALID_REQUEST',
    ])
    expect(cluster.image.acls.byId.size).toBe(1)
  })

  it('responds SECURITY_DISABLED without an authorizer', async () => {
    const { admin } = await start({ settings: { 'authorizer.class.name': '' } })
    const responses = [
      await admin('DescribeAcls', EVERY_ACL),
      await admin('CreateAcls', { creations: [acl('a', 'READ TOPIC t')] }),
      await admin('DeleteAcls', { filters: [EVERY_ACL] }),
    ]
    expect(errorsOf(responses)).toEqual(Array(3).fill('SECURITY_DISABLED'))
  })

  it('accepts no path, URL, class or security setting over the network (X9, X10), and reveals no secret (X27)', async () => {
    const { cluster, admin } = await start({
      settings: { 'sasl.token.secrets': PASSWORD.repeat(3), 'sasl.bootstrap.users': `carol="${PASSWORD}"` },
    })
    const responses = []
    for (const name of [
      'sasl.oauthbearer.jwks.endpoint.url',
      'ssl.keystore.location',
      'listener.name.any.ssl.truststore.location',
      'sasl.jaas.config',
      'config.providers',
      'principal.builder.class',
      'authorizer.class.name',
      'super.users',
    ]) {
      const resources = [{ resourceType: 4, resourceName: '1', configs: [{ name, value: PASSWORD }] }]
      expect(errorsOf(await admin('IncrementalAlterConfigs', { resources })), name).toEqual([
        expect.stringMatching(/^INVALID_/),
      ])
    }
    responses.push(
      await admin('DescribeConfigs', {
        resources: [{ resourceType: 4, resourceName: '1' }],
        includeSynonyms: true,
      }),
    )
    const text = JSON.stringify([responses, cluster.said])
    expect(text).toContain('sasl.token.secrets')
    for (const secret of [PASSWORD, cluster.settings['cluster.secret']])
      expect(text.includes(secret)).toBe(false)
  })

  it('audits changes and denials, and counts denials beyond the rate limit', async () => {
    const { cluster, alice, grant, logged } = await start()
    await grant('bob', '!READ GROUP g')
    expect(logged('audit.change').at(-1)).toMatchObject({
      principal: 'User:admin',
      api: 'CreateAcls',
      aclPrincipal: 'User:bob',
      permission: 'DENY',
      result: 'NONE',
    })
    await alice('Metadata', { topics: null })
    expect(logged('audit.denied')).toEqual([])
    await produce(
      alice,
      Array.from({ length: 130 }, (_, index) => `t${index}`),
    )
    await cluster.pass(1500)
    expect(logged('audit.denied')).toHaveLength(100)
    expect(logged('audit.denied')[0]).toMatchObject({
      principal: 'User:alice',
      host: 'raw',
      api: 'Produce',
      operation: 'WRITE',
      resourceName: 't0',
    })
    expect(logged('audit.suppressed')).toMatchObject([{ count: 30 }])
  })
})
