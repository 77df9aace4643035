/** Tiered storage on real processes and a real MinIO behind a proxy that injects faults. `ROUNDS` repeats the faults. */
import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { DeleteObjectCommand, ListObjectsV2Command } from '@aws-sdk/client-s3'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { Client, silentLogger, text } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { startMinio } from '../support/minio.ts'
import { minio, skipUnless } from '../support/programs.ts'
import { runCommand } from '../support/run-command.ts'
import { S3FaultProxy } from '../support/s3-fault-proxy.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const ROUNDS = Number(process.env.ROUNDS ?? 1)
const PADDING = 'x'.repeat(20_000)
const TIERED = {
  'remote.storage.enable': 'true',
  'segment.bytes': String(2 ** 17),
  'local.retention.bytes': '1',
}
const QUICK = {
  'remote.log.storage.system.enable': 'true',
  'remote.log.restore.point.retention.ms': '0',
  'remote.log.storage.timeout.ms': '2000',
  'remote.log.upload.max.delay.ms': '1000',
  'remote.log.manager.task.interval.ms': '100',
  'log.retention.check.interval.ms': '300',
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
}

function connect(bootstrap) {
  const client = new Client({ bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  return client
}

/** @returns `[offset, ID]` of each committed record. */
async function read(client, topic) {
  const records = []
  const options = { topics: [topic], from: 'beginning', untilEnd: true, isolation: 'read_committed' }
  for await (const { offset, value } of client.consumer({ ...options, value: text }))
    records.push([offset, value.split('|')[0]])
  return records
}

async function readWithKafkaJs(brokers, topic, count) {
  const consumer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).consumer({ groupId: 'kafkajs' })
  const records = []
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) =>
      void records.push([Number(message.offset), String(message.value).split('|')[0]]),
  })
  await until('KafkaJS has read all', () => records.length >= count).finally(() => consumer.disconnect())
  return records
}

function localBytes(directory, topic) {
  const names = readdirSync(directory, { recursive: true })
  return names
    .filter((name) => name.includes(`${topic}-0`) && name.endsWith('.log'))
    .reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0)
}

/** Transactions of five records, of which one in four aborts. `outcomes` lacks those whose result is unknown. */
function startWriter(client) {
  const writer = { isStopped: false, outcomes: new Map(), committedCount: 0 }
  const work = async () => {
    let producer = null
    for (let number = 0; !writer.isStopped; number++) {
      try {
        producer ??= client.producer({ transactionalId: 'writer' })
        const transaction = await producer.beginTransaction()
        const values = [0, 1, 2, 3, 4].map((index) => `${number}.${index}|${PADDING}`)
        await Promise.all(values.map((value) => transaction.send({ topic: 'events', value })))
        await transaction.send({ topic: 'table', key: `k${number % 3}`, value: String(number) })
        const commits = number % 4 !== 3
        await (commits ? transaction.commit() : transaction.abort())
        writer.outcomes.set(number, commits)
        writer.committedCount += Number(commits)
        await sleep(20)
      } catch {
        await producer?.close().catch(() => undefined)
        producer = null
      }
    }
  }
  writer.done = work()
  return writer
}

skipUnless(minio())('a cluster with a bucket', () => {
  let server
  beforeAll(async () => void (server = await startMinio()))
  afterAll(() => server?.stop())

  const settingsFor = (prefix, endpoint = server.endpoint) => {
    const { url, region, accessKeyId, secretAccessKey } = server.options(prefix)
    return {
      ...QUICK,
      'remote.log.storage.url': url,
      'remote.log.storage.s3.endpoint': endpoint,
      'remote.log.storage.s3.region': region,
      'remote.log.storage.s3.access.key.id': accessKeyId,
      'remote.log.storage.s3.secret.access.key': secretAccessKey,
    }
  }

  it(
    'holds ten times its disks through faults, and comes back from the bucket alone',
    { timeout: 300_000 * ROUNDS },
    async () => {
      const proxy = await S3FaultProxy.start(server.endpoint, 34)
      onTestFinished(() => proxy.close())
      const settings = settingsFor('chaos', proxy.endpoint)
      const first = await ClusterProcesses.forTest({ directory: temporaryDirectory('tiered'), settings })
      const client = connect(first.bootstrap)
      const admin = client.admin()
      await admin.createTopics([
        { name: 'events', partitions: 1, configs: TIERED },
        { name: 'table', partitions: 1, configs: { 'cleanup.policy': 'compact' } },
      ])
      const writer = startWriter(client)
      const progress = (count) => {
        const goal = writer.committedCount + count
        return until('transactions commit', () => writer.committedCount >= goal, 60_000)
      }
      const leader = async () =>
        first.broker((await admin.describeTopics(['events']))[0].partitions[0].leader)
      const millrace = (cluster, ...args) =>
        runCommand(args, '', { MILLRACE_BOOTSTRAP: cluster.bootstrap.join() })

      proxy.setFaults({ error: 0.05, stall: 0.005, stallBody: 0.005, cut: 0.03, reset: 0.03 })
      for (let round = 0; round < ROUNDS; round++) {
        await progress(10)
        const killed = await leader()
        await killed.kill()
        await progress(5)
        await killed.restart()
        await inSync(first.bootstrap, 'events')
        const paused = await leader()
        paused.pause()
        await progress(5).finally(() => paused.resume())
        await inSync(first.bootstrap, 'events')
      }
      proxy.setOutage(true)
      await progress(10)
      await vi.waitFor(
        async () =>
          expect((await millrace(first, 'cluster', 'health')).out).toContain('Tiered storage fails'),
        { timeout: 30_000 },
      )
      proxy.heal()
      writer.isStopped = true
      await writer.done
      await admin.alterGroupOffsets('readers', [{ topic: 'events', partition: 0, offset: 7 }])
      expect(await millrace(first, 'cluster', 'restore-point')).toMatchObject({ code: 0 })
      const storage = JSON.parse((await millrace(first, 'cluster', 'storage', '-o', 'json')).out)
      const { remoteBytes, uploadLagBytes } = storage.partitions[0]
      expect(uploadLagBytes).toBe(0)
      await until('the disks hold a tenth', () =>
        first.directories.every((directory) => 10 * localBytes(directory, 'events') < remoteBytes),
      )

      proxy.setFaults({ error: 0.05, cut: 0.05 })
      const events = await read(client, 'events')
      const numbers = [...new Set(events.map(([, id]) => Number(id.split('.')[0])))]
      expect(events.map(([, id]) => id)).toEqual(
        numbers.flatMap((n) => [0, 1, 2, 3, 4].map((i) => `${n}.${i}`)),
      )
      expect(
        [...writer.outcomes].filter(([number, commits]) => numbers.includes(number) !== commits),
      ).toEqual([])
      const table = await read(client, 'table')
      expect(first.errors.filter((line) => !line.includes('remote.'))).toEqual([])
      await client.close()
      await first.kill()
      for (const directory of first.directories) rmSync(directory, { recursive: true })

      proxy.heal()
      const second = await ClusterProcesses.forTest({ directory: temporaryDirectory('restored'), settings })
      const restored = await millrace(second, 'restore', '--from-bucket')
      expect(restored, restored.err).toMatchObject({
        code: 0,
        err: expect.stringContaining('Restored 2 topics'),
      })
      expect(localBytes(second.directories[0], 'events'), 'the history is not downloaded').toBe(0)
      const next = connect(second.bootstrap)
      expect(await read(next, 'table')).toEqual(table)
      expect(await readWithKafkaJs(second.bootstrap, 'events', events.length)).toEqual(events)
      expect(await next.admin().listGroupOffsets(['readers'])).toMatchObject([
        { offsets: [{ topic: 'events', offset: 7 }] },
      ])
      const { offset } = await next.producer().send({ topic: 'events', value: 'new' })
      expect(offset).toBeGreaterThan(events.at(-1)[0])

      await next.admin().createRestorePoint()
      const { url, region, accessKeyId, secretAccessKey } = server.options('chaos')
      const verify = () =>
        runCommand(['verify', url, '--endpoint', server.endpoint, '--region', region], '', {
          AWS_ACCESS_KEY_ID: accessKeyId,
          AWS_SECRET_ACCESS_KEY: secretAccessKey,
        })
      expect(await verify()).toMatchObject({ code: 0, err: expect.stringContaining('no damage') })
      const listing = new ListObjectsV2Command({ Bucket: server.bucket, Prefix: 'chaos/logs/events-' })
      for (const { Key } of (await server.client.send(listing)).Contents)
        if (Key.includes('/0000000000000000-'))
          await server.client.send(new DeleteObjectCommand({ Bucket: server.bucket, Key }))
      expect(await verify()).toMatchObject({ code: 1, err: expect.stringContaining('events-0 Offsets 0 to') })
    },
  )

  it('is rehearsed with read-only access, and gets a deleted topic back, under load', async () => {
    const settings = { ...settingsFor('manual'), 'remote.log.restore.point.retention.ms': '86400000' }
    const { broker, client } = await startSingle(settings)
    const millrace = async ({ bootstrap }, ...args) => {
      const result = await runCommand([...args, '-b', String(bootstrap)], '', {})
      expect(result).toMatchObject({ code: 0 })
      return result.out
    }
    await client
      .admin()
      .createTopics([
        ...['events', 'orders'].map((name) => ({ name, partitions: 1, configs: TIERED })),
        { name: 'table', partitions: 1, configs: { 'cleanup.policy': 'compact' } },
      ])
    const writer = startWriter(client)
    onTestFinished(() => void (writer.isStopped = true))
    for (let index = 0; index < 20; index++)
      await client.producer().send({ topic: 'orders', value: `${index}|${PADDING}` })
    await until('transactions commit', () => writer.committedCount >= 10, 60_000)
    const orders = await read(client, 'orders')
    await millrace(broker, 'cluster', 'restore-point')
    const [id] = (await millrace(broker, 'cluster', 'restore-points', 'pin')).split('\t')

    const readOnly = await S3FaultProxy.start(server.endpoint, 1)
    onTestFinished(() => readOnly.close())
    let writeCount = 0
    readOnly.intercept = ({ method }) =>
      method !== 'GET' && ++writeCount > 0 ? { status: 403, code: 'AccessDenied' } : undefined
    const drill = await startSingle(settingsFor('manual', readOnly.endpoint))
    await millrace(drill.broker, 'restore', '--from-bucket', '--rehearse', '--replication-factor', '1')
    await millrace(broker, 'topic', 'delete', 'orders', '--yes')
    const deletedMs = Date.now()
    const newestMs = async () => (await client.admin().listRestorePoints()).at(-3)?.timestampMs ?? 0
    await until(
      'later points have replaced the newest two',
      async () => (await newestMs()) > deletedMs + 5000,
      60_000,
    )
    const rehearsed = await read(drill.client, 'events')
    expect([rehearsed.length % 5, rehearsed.length >= 50]).toEqual([0, true])
    expect(rehearsed).toEqual((await read(client, 'events')).slice(0, rehearsed.length))
    expect(await read(drill.client, 'orders')).toEqual(orders)
    expect(await read(drill.client, 'table')).not.toEqual([])
    for (const each of [broker, drill.broker]) await millrace(each, 'cluster', 'health')
    await drill.client.close()
    await drill.broker.stop()
    expect(writeCount).toBe(0)
    await millrace(broker, 'cluster', 'restore-points', 'unpin', id)

    expect(await millrace(broker, 'cluster', 'restore-points')).toContain('deleted-topic')
    await millrace(broker, 'restore', '--from-bucket', '--topic', 'orders')
    await millrace(broker, 'restore', '--from-bucket', '--topic', 'events', '--at', '3s', '--prefix', 'old-')
    expect(await read(client, 'orders')).toEqual(orders)
    expect((await read(client, 'old-events')).slice(0, rehearsed.length)).toEqual(rehearsed)
    writer.isStopped = true
    await writer.done
  })

  it.each([
    [{ 'remote.log.storage.s3.secret.access.key': 'wrong-secret' }, /credentials|denied|signature/i],
    [{ 'remote.log.storage.url': 's3://missing/prefix' }, /does not exist/],
  ])('with %j keeps every record and names the cause', async (change, cause) => {
    const { client } = await startSingle({ ...settingsFor('bad'), ...change })
    await produce(client)
    const problems = async () => JSON.stringify((await client.admin().describeLogDirs())[0].bucket.problems)
    await vi.waitFor(async () => expect(await problems()).toMatch(cause), { timeout: 20_000 })
    expect(await problems()).not.toContain('secret-key')
    expect(await read(client, 'events')).toHaveLength(30)
  })
})

async function startSingle(settings, dataDir = temporaryDirectory('single')) {
  const broker = await BrokerProcess.forTest({ directory: dataDir, settings })
  return { broker, dataDir, client: connect(broker.bootstrap) }
}

async function produce(client) {
  await client.admin().createTopics([{ name: 'events', partitions: 1, configs: TIERED }])
  const producer = client.producer()
  for (let index = 0; index < 30; index++)
    await producer.send({ topic: 'events', value: `${index}|${PADDING}` })
}

it('a single broker keeps its bucket in the data directory, across a restart', async () => {
  const { broker, client, dataDir } = await startSingle(QUICK)
  await produce(client)
  await until('the first segments have left the log', () => localBytes(dataDir, 'events') < 200_000)
  await client.close()
  await broker.stop()
  expect(readdirSync(join(dataDir, 'remote-storage'))).toContain('logs')
  expect(await read((await startSingle(QUICK, dataDir)).client, 'events')).toHaveLength(30)
})

it('a restore prints the commands for the positions of a group that has members', async () => {
  const { broker, client } = await startSingle({
    ...QUICK,
    'remote.log.restore.point.retention.ms': '3600000',
  })
  const admin = client.admin()
  await produce(client)
  await admin.alterGroupOffsets('busy', [{ topic: 'events', partition: 0, offset: 7 }])
  await admin.createRestorePoint()
  await admin.deleteTopics(['events'])
  await client.producer().send({ topic: 'other', value: 'x' })
  const member = client.consumer({ group: 'busy', topics: ['other'], from: 'beginning' })
  await member[Symbol.asyncIterator]().next()

  const millrace = (...args) => runCommand(args, '', { MILLRACE_BOOTSTRAP: broker.bootstrap })
  const restore = (...flags) => millrace('restore', '--from-bucket', '--topic', 'events', ...flags)
  expect((await restore('--dry-run')).err).toContain(', 0 group positions')
  const { err } = await restore()
  expect(err).toContain(', 0 group positions')
  await member.close()
  await millrace(.../millrace (group seek .*)/.exec(err)[1].split(' '))
  expect((await admin.listGroupOffsets(['busy']))[0].offsets).toContainEqual(
    expect.objectContaining({ topic: 'events', offset: 7 }),
  )
})

it('a broker in memory needs a URL for its bucket', async () => {
  await expect(startBroker({ settings: QUICK })).rejects.toThrow('Set remote.log.storage.url')
})
