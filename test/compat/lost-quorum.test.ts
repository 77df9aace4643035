/** A leader without a quorum gives idle readers hints. They move other clients, and make none fail, spin or lose a job. */
import { setTimeout as pause } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../src/index.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { KafkajsDriver } from './drivers/kafkajs.ts'
import { javaClient } from './support/java-client.ts'
import { librdkafkaClient } from './support/librdkafka-client.ts'

const OUTAGE_MS = 15_000
const BASELINE_MS = 4000
/** In addition to what a reader sends before the outage: a worker that holds a job polls every 50 ms. A reader that spins sends hundreds. */
const ADDED_REQUESTS_PER_SECOND_MAX = 4
const librdkafka = librdkafkaClient()

async function start(links = false) {
  const cluster = await ClusterProcesses.forTest({
    directory: temporaryDirectory('lost-quorum'),
    links,
    settings: {
      'offsets.topic.num.partitions': '1',
      'broker.session.timeout.ms': '4000',
      'group.initial.rebalance.delay.ms': '0',
      'group.share.record.lock.duration.ms': '60000',
    },
  })
  const client = new Client({ bootstrap: [...cluster.bootstrap], logger: silentLogger })
  onTestFinished(() => client.close())
  await client.admin().createTopics([{ name: 'orders', assignments: [[1, 2, 3]] }])
  const send = (value) => client.producer().send({ topic: 'orders', value })
  await send('before')

  const countRequests = async () => {
    const metrics = await (await fetch(`http://${cluster.broker(1).bootstrap}/metrics`)).text()
    const counts = [...metrics.matchAll(/^millrace_requests_total\S* (\d+)$/gm)]
    expect(counts).not.toEqual([])
    return counts.reduce((sum, [, count]) => sum + Number(count), 0)
  }
  /** Stops the leader's peers for a while, and starts them again. */
  const loseQuorum = async (readerCount, keepReading = (ms) => pause(ms)) => {
    const measureRate = async (ms) => {
      const [countBefore, startMs] = [await countRequests(), performance.now()]
      await keepReading(ms)
      return ((await countRequests()) - countBefore) / ((performance.now() - startMs) / 1000) / readerCount
    }
    const baseline = await measureRate(BASELINE_MS)
    await Promise.all([2, 3].map((id) => cluster.broker(id).kill()))
    expect((await measureRate(OUTAGE_MS)) - baseline).toBeLessThan(ADDED_REQUESTS_PER_SECOND_MAX)
    await Promise.all([2, 3].map((id) => cluster.broker(id).restart()))
  }
  const roll = async () => {
    for (const id of cluster.nodeIds) {
      const isInSync = async () =>
        (await client.admin().describeTopics(['orders', '__consumer_offsets'])).every(
          ({ partitions }) => partitions[0].isr.length === 3,
        )
      await until('all replicas are in sync', () => isInSync().catch(() => false), 60_000)
      await cluster.broker(id).stop()
      await cluster.broker(id).restart()
    }
  }
  return { cluster, admin: client.admin(), send, loseQuorum, roll }
}

it.skipIf(javaClient.missing !== null || librdkafka.missing !== null)(
  'Java, librdkafka and kafkajs read on after a lost quorum and a rolling restart',
  async () => {
    const { cluster, admin, send, loseQuorum, roll } = await start()
    const open = (client, protocol) => client.open({ bootstrap: cluster.bootstrap, protocol })
    const members = [
      open(javaClient, 'classic'),
      open(javaClient, 'consumer'),
      open(librdkafka, 'classic'),
      // After one retriable error of JoinGroup, kafkajs's `commitOffsets` stays with the old coordinator. Its default commits rejoin.
      new KafkajsDriver({ bootstrap: cluster.bootstrap }, undefined, { autoCommit: true }),
    ]
    const commitAll = async (offset) => {
      await Promise.all(members.slice(0, -1).map((one) => one.do('commit', {})))
      const listCommitted = async () =>
        (await admin.listGroupOffsets(members.map((_, index) => `g${index}`))).map(
          ({ offsets }) => offsets[0]?.offset,
        )
      await expect.poll(listCommitted, { timeout: 60_000 }).toEqual(members.map(() => offset))
    }
    const worker = open(javaClient, 'classic')
    onTestFinished(() => Promise.all([...members, worker].map((driver) => driver.end())))
    const takeAll = (ms) =>
      Promise.all(
        members.map(async (one) => (await one.do('take', { count: 1, ms })).map(({ value }) => value)),
      )
    await admin.configureQueue('jobs', { from: 'beginning' })
    await worker.do('share_join', { group: 'jobs', topic: 'orders', implicit: false })
    await Promise.all(members.map((one, index) => one.do('join', { group: `g${index}`, topic: 'orders' })))
    expect(await takeAll(90_000)).toEqual(members.map(() => ['before']))
    await commitAll(1)
    expect(await worker.do('share_work', { count: 1 })).toEqual(['before 1'])

    const working = worker.do('share_work', { count: 1 })
    await loseQuorum(members.length + 1, async (ms) => expect((await takeAll(ms)).flat()).toEqual([]))
    await send('after')
    expect(await takeAll(60_000)).toEqual(members.map(() => ['after']))
    expect(await working).toEqual(['after 1'])
    await commitAll(2)

    // A member that joins again before its commit gets a record twice.
    const readsOn = async (one) => {
      const records = await one.do('take', { count: 1, ms: 150_000 })
      return records.some(({ value }) => value === 'rolled') || (records.length > 0 && readsOn(one))
    }
    const reading = Promise.all(members.map(readsOn))
    await roll()
    await send('rolled')
    expect(await reading).toEqual(members.map(() => true))
  },
  400_000,
)

it.skipIf(javaClient.missing !== null || librdkafka.missing !== null)(
  'Java and librdkafka leave a leader that is cut off from the other brokers',
  async () => {
    const { cluster, send } = await start(true)
    const members = [javaClient, librdkafka].map((client) =>
      client.open({ bootstrap: cluster.bootstrap, protocol: 'classic' }),
    )
    onTestFinished(() => Promise.all(members.map((driver) => driver.end())))
    const takeAll = async (ms) =>
      (await Promise.all(members.map((one) => one.do('take', { count: 1, ms })))).flat()
    await Promise.all(members.map((one, index) => one.do('join', { group: `g${index}`, topic: 'orders' })))
    expect(await takeAll(90_000)).toMatchObject([{ value: 'before' }, { value: 'before' }])
    await Promise.all(members.map((one) => one.do('commit', {})))
    cluster.isolate(1, { peers: true, clients: false })
    // Without a hint they would wait for five minutes.
    const taking = takeAll(90_000)
    await send('after')
    expect(await taking).toMatchObject([{ value: 'after' }, { value: 'after' }])
  },
  300_000,
)
