/** Backup, restore and scrub with broker processes, and with TLS, SASL and ACLs. */
import { closeSync, openSync, readFileSync, statSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { PartitionReader } from '../../../cli/backup/partition-reader.ts'
import { Client, Producer, silentLogger } from '../../../src/index.ts'
import { Cluster } from '../../../src/testing.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { committed } from './support.ts'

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
  // More than a consumer prefetches.
  await fill(client, 'orders', 1000, 10_000)
  let killed
  const { read } = PartitionReader.prototype
  vi.spyOn(PartitionReader.prototype, 'read').mockImplementationOnce(async function* (...args) {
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
  expect(await millrace('restore', join(directory, 'backup'), '--prefix', 'copy.')).toMatchObject({ code: 0 })
  const restored = await committed(client, 'copy.orders')
  expect(restored.map(({ value }) => Number(value))).toEqual(
    Array.from({ length: 1000 }, (_, index) => index),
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
  expect(await millrace('backup')).toMatchObject({ code: 0, err: expect.stringContaining('3 records') })
  if (process.platform !== 'win32')
    expect(statSync(join(directory, 'backup/manifest.json')).mode & 0o077).toBe(0)

  expect(await millrace('restore', '--prefix', 'copy.')).toMatchObject({ code: 4 })
  await allow('TOPIC', ['CREATE', 'WRITE', 'ALTER_CONFIGS'])
  await allow('GROUP', ['READ'])
  expect(await millrace('restore', '--prefix', 'copy.')).toMatchObject({ code: 0 })
  expect(await committed(client, 'copy.orders')).toEqual(await committed(client, 'orders'))
  const [{ offsets }] = await admin.listGroupOffsets(['billing'])
  expect(offsets).toMatchObject([{ topic: 'copy.orders', offset: 2 }, { topic: 'orders' }])
}, 120_000)
