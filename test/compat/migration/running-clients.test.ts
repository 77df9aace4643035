/** Clients keep running while their address moves to a copy that the last release began, and the way back to Kafka of docs/operations/migration.md. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { commandsUnder, millrace, millraceJson, startMillrace } from '../../support/manual.ts'
import { buildPreviousRelease } from '../../support/previous-release.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { KafkajsDriver } from '../drivers/kafkajs.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'
import { javaClient } from '../support/java-client.ts'
import { librdkafkaClient } from '../support/librdkafka-client.ts'

const librdkafka = librdkafkaClient()
const ORDERS = { topic: 'orders', partition: 0 }
const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'group.initial.rebalance.delay.ms': '0',
  'default.replication.factor': '1',
  'min.insync.replicas': '1',
  'broker.session.timeout.ms': '20000',
}
const eventually = (check) => vi.waitFor(check, { timeout: 90_000, interval: 300 })
const startSite = () =>
  ClusterProcesses.forTest({ directory: temporaryDirectory('site'), brokers: 1, settings: SETTINGS })
const endOf = async (client) => (await client.admin().listOffsets([{ ...ORDERS, at: 'latest' }]))[0].offset
const awaitEnd = (client, offset) => eventually(async () => expect(await endOf(client)).toBe(offset))

function clientOf({ bootstrap }) {
  const client = new Client({ bootstrap: [...bootstrap], logger: silentLogger, closeTimeoutMs: 1000 })
  onTestFinished(() => client.close())
  return client
}

async function succeed(args) {
  const result = await millraceJson(args)
  expect(result.code, JSON.stringify(result)).toBe(0)
  return result
}

/** New connections lead to `site`. */
async function movableAddress(site) {
  const address = { site }
  const server = createServer((near) => {
    const far = connect(Number(address.site.bootstrap[0].split(':')[1]), '127.0.0.1')
    for (const [from, to] of [
      [near, far],
      [far, near],
    ])
      from
        .on('error', () => to.destroy())
        .on('close', () => to.destroy())
        .pipe(to)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return Object.assign(address, { bootstrap: [`127.0.0.1:${server.address().port}`] })
}

// Needs the clients of install.sh.
it.skipIf(javaClient.missing !== null || librdkafka.missing !== null)(
  'Java, librdkafka, kafkajs and a queue worker keep running through a switch',
  { timeout: 400_000 },
  async () => {
    const [east, west, released] = await Promise.all([startSite(), startSite(), buildPreviousRelease()])
    const address = await movableAddress(east)
    const [source, target] = [clientOf(east), clientOf(west)]
    const sides = ['dr', '--source', east.bootstrap[0], '-b', west.bootstrap[0]]
    // The worker would create its dead-letter topic after the mirror has stopped, and a switch refuses to leave that behind.
    await source
      .admin()
      .createTopics(['orders', 'workers-dead-letters'].map((name) => ({ name, partitions: 1 })))
    await source.admin().configureQueue('workers', { from: 'beginning', delays: true })
    const producer = source.producer({ transactionalId: 'shop' })
    const headers = { 'millrace-not-before': `${Date.now() + 86_400_000}` }
    await producer.transaction((transaction) => transaction.send({ ...ORDERS, value: 'delayed', headers }))
    const mirror = new LineProcess(process.execPath, [released, 'mirror', 'run', ...sides])
    await awaitEnd(target, 2)
    await mirror.kill('SIGINT')
    await producer.transaction((transaction) => transaction.send({ ...ORDERS, value: 'before' }))
    await producer.close()

    const { bootstrap } = address
    const drivers = new Map([['kafkajs', new KafkajsDriver({ bootstrap, protocol: 'classic' })]])
    for (const [name, client] of Object.entries({ java: javaClient, librdkafka }))
      for (const protocol of ['classic', 'consumer'])
        drivers.set(`${name}-${protocol}`, client.open({ bootstrap, protocol }))
    const each = (work) => Promise.all(Array.from(drivers, ([name, driver]) => work(driver, name)))
    const expectNext = (values) =>
      each(async (driver, name) => {
        const records = await driver.do('take', { count: values.length, ms: 90_000 })
        expect
          .soft(
            records.map(({ value }) => value),
            `${name} ${driver.log.slice(-5).join('\n')}`,
          )
          .toEqual(values)
      })
    const jobs = []
    const queue = clientOf(address).queue({ group: 'workers', topics: ['orders'] })
    const working = queue.run(({ value }) => void jobs.push(Buffer.from(value).toString()))
    await each((driver, group) => driver.do('join', { group, topic: 'orders' }))
    await expectNext(['delayed', 'before'])
    await each((driver) => driver.do('commit', {}))
    await eventually(() => expect(jobs).toEqual(['before']))

    await succeed(['mirror', 'switch', ...sides])
    address.site = west
    await east.kill()
    // A member may read before it has joined again, and would then repeat what it could not commit.
    await each((driver, name) =>
      eventually(async () => {
        expect.soft(await driver.do('take', { count: 1, ms: 500 }), name).toEqual([])
        const [{ members }] = await target.admin().describeGroups([name])
        expect(members, `${name} ${driver.log.slice(-5).join('\n')}`).toMatchObject([
          { assignment: [ORDERS] },
        ])
      }),
    )
    await target.producer().send({ ...ORDERS, value: 'after' })
    await expectNext(['after'])
    await eventually(() => expect(jobs).toEqual(['before', 'after']))
    await Promise.all([queue.close(), working, each((driver) => driver.end())])
  },
)

// Needs the Kafka of install.sh.
it.skipIf(kafkaMissing !== null)(
  'goes back to Kafka, and follows it again',
  { timeout: 400_000 },
  async () => {
    const [kafka, site] = await Promise.all([startKafka(), startSite()])
    const [source, target] = [clientOf(kafka), clientOf(site)]
    const sides = ['move', '--source', kafka.bootstrap[0], '-b', site.bootstrap[0]]
    await source.admin().createTopics([{ name: 'orders', partitions: 1 }])
    await source.producer().send({ ...ORDERS, value: 'old' })
    const mirror = startMillrace(['mirror', 'run', ...sides])
    await awaitEnd(target, 1)
    await succeed(['mirror', 'switch', ...sides])
    await target
      .producer({ transactionalId: 'shop' })
      .transaction((transaction) => transaction.send({ ...ORDERS, value: 'first' }))
    await awaitEnd(target, 3)
    await target.producer().send({ ...ORDERS, value: 'second' })

    const words = {
      ...{ '--source-command-config': '--source', '--command-config': '-b' },
      ...{ 'kafka.properties': kafka.bootstrap[0], 'millrace-1:9092': site.bootstrap[0] },
    }
    const steps = (more) =>
      commandsUnder('operations/migration.md', 'Going back to Kafka', { ...words, ...more })
    const { partitions } = await succeed(steps({})[0])
    expect(partitions).toMatchObject([{ recordCount: 2, resumeOffset: 1 }])
    const [, read, write] = steps({ 'orders.tail-N': partitions[0].keptIn })
    expect((await run(process.execPath, [MAIN, ...write], { input: (await millrace(read)).out })).code).toBe(
      0,
    )
    await awaitEnd(target, 3)
    for (const { bootstrap } of [kafka, site]) {
      const { out } = await millrace(['consume', 'orders', '-e', '-f', '%o:%v\\n', '-b', bootstrap[0]])
      expect(out.trim().split(/\s+/)).toEqual(['0:old', '1:first', '2:second'])
    }
    await Promise.all([mirror.kill('SIGINT'), source.close()])
    await kafka.stop()
  },
)
