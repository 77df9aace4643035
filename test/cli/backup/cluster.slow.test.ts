/** Backup, restore and scrub with broker processes, and with TLS, SASL and ACLs. */
import { closeSync, openSync, readFileSync, statSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { BackupClient, Client, Producer, silentLogger } from '../../../src/index.ts'
import { Cluster } from '../../../src/testing.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { committed, manifestOf } from './support.ts'

afterEach(() => vi.restoreAllMocks())

async function fill(client, topic, count, bytes) {
  const producer = client.producer({ batchBytesMax: 50_000 })
  await producer.sendAll(
    Array.from({ length: count }, (_, index) => ({ topic, value: String(index).padEnd(bytes) })),
  )
  await producer.close()
}

async function startProcesses(settings) {
  const directory = temporaryDirectory('backup-cluster')
  const cluster = await ClusterProcesses.forTest({ directory, settings })
  const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  await client.admin().createTopics([{ name: 'orders', assignments: [[1, 2, 3]] }])
  const leader = async (topic) => (await client.admin().describeTopics([topic]))[0].partitions[0].leader
  const millrace = (...words) =>
    runCommand([...words, '-b', cluster.bootstrap.join(','), '--connect-timeout', '20s'])
  return { directory, cluster, client, leader, millrace }
}

it('backup and restore each survive the loss of a leader', async () => {
  const { directory, cluster, client, leader, millrace } = await startProcesses({})
  // More than one fetch.
  await fill(client, 'orders', 1000, 10_000)
  let killed
  const { readBatches: read } = BackupClient.prototype
  vi.spyOn(BackupClient.prototype, 'readBatches').mockImplementationOnce(async function* (...args) {
    for await (const chunk of read.apply(this, args)) {
      if (killed === undefined) await (killed = cluster.broker(await leader('orders'))).kill()
      yield chunk
    }
  })
  expect(await millrace('backup', join(directory, 'backup'))).toMatchObject({ code: 0 })
  await killed.restart()
  await until('the cluster is healthy', async () => (await millrace('cluster', 'health')).code === 0, 60_000)

  const { sendAll } = Producer.prototype
  vi.spyOn(Producer.prototype, 'sendAll').mockImplementationOnce(async function (...args) {
    const victim = cluster.broker(await leader('copy.orders'))
    const [ranges] = await Promise.all([sendAll.apply(this, args), victim.kill()])
    return ranges
  })
  expect(
    await millrace('restore', join(directory, 'backup'), '--prefix', 'copy.', '--renumber'),
  ).toMatchObject({ code: 0 })
  const restored = await committed(client, 'copy.orders')
  expect(restored.map(({ value }) => Number(value))).toEqual(
    Array.from({ length: 1000 }, (_, index) => index),
  )
}, 180_000)

it('a backup under transactions is exact although the leader of a compacted topic dies, and so is its restore', async () => {
  const { directory, cluster, client, leader, millrace } = await startProcesses({
    'transaction.state.log.num.partitions': '3',
    'offsets.topic.num.partitions': '3',
  })
  const configs = { 'cleanup.policy': 'compact' }
  await client.admin().createTopics([{ name: 'balances', assignments: [[2, 3, 1]], configs }])
  const producer = client.producer({ transactionalId: 'transfers' })
  let count = 0
  let isRunning = true
  const working = (async () => {
    for (; isRunning; count++) {
      await producer.transaction(async (transaction) => {
        await transaction.sendAll(
          ['orders', 'balances'].map((topic) => ({ topic, key: `${count}`, value: 'x' })),
        )
        await transaction.sendOffsets('teller', [{ topic: 'orders', partition: 0, offset: count + 1 }])
      })
    }
  })()
  await until('transfers commit', () => count > 5, 60_000)
  const { readBatches } = BackupClient.prototype
  const killed = cluster.broker(await leader('balances'))
  vi.spyOn(BackupClient.prototype, 'readBatches').mockImplementationOnce(async function* (...args) {
    await killed.kill()
    yield* readBatches.apply(this, args)
  })
  const saved = await millrace('backup', join(directory, 'backup'))
  expect(saved).toMatchObject({ code: 0, err: expect.stringContaining('Starting over') })
  isRunning = false
  await working
  await killed.restart()
  await until('the cluster is healthy', async () => (await millrace('cluster', 'health')).code === 0, 60_000)

  const { restoreBatches } = BackupClient.prototype
  vi.spyOn(BackupClient.prototype, 'restoreBatches').mockImplementationOnce(async function (range, options) {
    const victim = cluster.broker(await leader(range.topic))
    await Promise.all([restoreBatches.call(this, range, options), victim.kill()])
  })
  const restored = await millrace('restore', join(directory, 'backup'), '--prefix', 'copy.')
  expect(restored).toMatchObject({ code: 0 })
  const [{ offsets }] = await client.admin().listGroupOffsets(['teller'])
  const position = offsets.find(({ topic }) => topic === 'copy.orders').offset
  expect(position).toBeGreaterThan(5)
  for (const topic of ['orders', 'balances'])
    expect(await committed(client, `copy.${topic}`)).toEqual(
      (await committed(client, topic)).slice(0, position),
    )
}, 180_000)

it('D11: broker processes repair segments that are damaged on every replica', async () => {
  const { cluster, client, millrace } = await startProcesses({
    'log.scrub.interval.ms': '200',
    'log.segment.bytes': '400000',
  })
  await fill(client, 'orders', 60, 10_000)
  const paths = cluster.nodeIds.map((id) =>
    join(cluster.broker(id).directory, 'orders-0', `${'0'.repeat(20)}.log`),
  )
  const original = readFileSync(paths[0])
  const areEqual = () => paths.every((path) => readFileSync(path).equals(original))
  await until('all replicas have the segment', areEqual)
  for (const [index, path] of paths.entries()) {
    const file = openSync(path, 'r+')
    writeSync(file, Buffer.alloc(4096), 0, 4096, 10_000 + index * 120_000)
    closeSync(file)
  }
  await until('all replicas are repaired', areEqual, 60_000)
  await until('the cluster is healthy', async () => (await millrace('cluster', 'health')).code === 0, 60_000)
  expect(await committed(client, 'orders')).toHaveLength(60)
  expect(cluster.complaints.join('\n')).not.toContain('partition.quarantined')
}, 180_000)

it('works on a secured cluster with the documented ACLs, and fails without them', async () => {
  const directory = temporaryDirectory('backup-secure')
  const cluster = await Cluster.start({ brokers: 1, secure: true })
  onTestFinished(() => cluster.close())
  const client = cluster.client()
  const admin = client.admin()
  await admin.createTopics([{ name: 'orders' }])
  await fill(client, 'orders', 3, 1)
  await admin.alterGroupOffsets('billing', [{ topic: 'orders', partition: 0, offset: 2 }])
  await admin.setUser('operator', { password: 'a long password' })
  writeFileSync(join(directory, 'ca'), cluster.security.ca)
  const flags = ['-b', cluster.bootstrap, '--tls-ca', join(directory, 'ca'), '--username', 'operator']
  const millrace = (command, ...words) =>
    runCommand([command, join(directory, 'backup'), ...words, ...flags, '--connect-timeout', '20s'], '', {
      MILLRACE_PASSWORD: 'a long password',
    })
  const allow = (resourceType, operations) =>
    admin.createAcls(
      operations.map((operation) => ({
        principal: 'User:operator',
        resourceType,
        resourceName: '*',
        operation,
      })),
    )

  await allow('TOPIC', ['DESCRIBE_CONFIGS', 'DESCRIBE'])
  expect(await millrace('backup')).toMatchObject({ code: 4 })
  await allow('TOPIC', ['READ'])
  await allow('GROUP', ['DESCRIBE'])
  expect(await millrace('backup', '--allow-partial')).toMatchObject({
    code: 0,
    err: expect.stringContaining('3 records'),
  })
  if (process.platform !== 'win32')
    expect(statSync(join(directory, 'backup/manifest.json')).mode & 0o077).toBe(0)

  expect(await millrace('restore', '--prefix', 'copy.')).toMatchObject({ code: 4 })
  await allow('TOPIC', ['CREATE', 'WRITE', 'ALTER_CONFIGS'])
  await allow('GROUP', ['READ'])
  expect(await millrace('restore', '--prefix', 'copy.')).toMatchObject({ code: 0 })
  expect(await committed(client, 'copy.orders')).toEqual(await committed(client, 'orders'))
  const [{ offsets }] = await admin.listGroupOffsets(['billing'])
  expect(offsets).toMatchObject([{ topic: 'copy.orders', offset: 2 }, { topic: 'orders' }])
  expect(manifestOf(join(directory, 'backup'))).toMatchObject({ isExact: true })
  expect(manifestOf(join(directory, 'backup')).sections).toEqual({})
  expect(await millrace('restore', '--prefix', 'renumbered.', '--renumber')).toMatchObject({ code: 0 })
})

it('adds users, ACLs and quotas only with --security, and replaces none', async () => {
  const directory = temporaryDirectory('backup-security')
  const [source, target] = await Promise.all(
    [1, 3].map((brokers) => Cluster.start({ brokers, secure: true })),
  )
  onTestFinished(() => Promise.all([source.close(), target.close()]))
  const [from, to] = [source, target].map((cluster) => cluster.client().admin())
  const millrace = (cluster, command, ...words) => {
    const { ca, username, password } = cluster.security
    writeFileSync(join(directory, 'ca'), ca)
    const flags = ['-b', cluster.bootstrap, '--tls-ca', join(directory, 'ca'), '--username', username]
    return runCommand(
      [command, join(directory, 'backup'), ...words, ...flags, '--connect-timeout', '20s'],
      '',
      {
        MILLRACE_PASSWORD: password,
      },
    )
  }
  const logIn = (username, password, mechanism) =>
    target.client({ sasl: { mechanism, username, password } }).connect()
  for (const name of ['alice', 'bob']) await from.setUser(name, { password: 'the old password' })
  await to.setUser('bob', { password: 'the new password', mechanism: 'SCRAM-SHA-256' })
  const acl = { principal: 'User:alice', resourceType: 'TOPIC', resourceName: 'o', patternType: 'PREFIXED' }
  await from.createAcls([
    { ...acl, operation: 'READ' },
    { ...acl, operation: 'WRITE', permission: 'DENY', host: '10.0.0.1' },
  ])
  for (const entity of [{ user: 'alice', clientId: null }, { user: 'bob' }])
    await from.alterQuotas(entity, { producerByteRate: 1000 })
  await to.alterQuotas({ user: 'bob' }, { producerByteRate: 2000 })

  expect((await millrace(source, 'backup')).err).toMatch(/Also saved \d users, 2 quotas, 2 ACLs/)
  expect((await millrace(target, 'restore')).err).toContain('2 ACLs; --security restores them')
  expect(await millrace(target, 'restore', '--security', '--dry-run')).toMatchObject({ code: 0 })
  expect([await to.describeAcls(), (await to.describeQuotas()).length]).toEqual([[], 1])
  await expect(logIn('alice', 'the old password', 'SCRAM-SHA-256')).rejects.toThrow()
  expect((await millrace(target, 'restore', '--security', '--skip', 'acls')).err).toMatch(/Keeping .*"bob"/)
  expect(await to.describeAcls()).toEqual([])
  expect(await millrace(target, 'restore', '--security')).toMatchObject({ code: 0 })
  expect(await to.describeAcls()).toEqual(await from.describeAcls())
  expect(
    (await to.describeQuotas())
      .map(({ user, clientId, producerByteRate }) => [user, clientId, producerByteRate])
      .sort(),
  ).toEqual([
    ['alice', null, 1000],
    ['bob', undefined, 2000],
  ])
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512']) {
    await logIn('alice', 'the old password', mechanism)
    await expect(logIn('bob', 'the old password', mechanism)).rejects.toMatchObject({
      code: 'SASL_AUTHENTICATION_FAILED',
    })
  }
  await logIn('bob', 'the new password', 'SCRAM-SHA-256')
})
