/**
 * A cluster of the last release is rolled to this one under load, rolled back, rolled forward and finalized. Segments
 * roll, logs are compacted and metadata snapshots are written throughout, so each release opens the other's files.
 */
import { expect, it } from 'vitest'
import { silentLogger } from '../../src/env/logger.ts'
import { Client, verifyDataDirectory } from '../../src/index.ts'
import { LATEST_VERSION_LEVEL } from '../../src/metadata/features.ts'
import { MAIN } from '../support/broker-process.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { buildPreviousRelease, LAST_LEVEL } from '../support/previous-release.ts'
import { compareReplicas } from '../support/replica-files.ts'
import { runCommand } from '../support/run-command.ts'
import { seedFromEnv } from '../support/seed.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const TOPIC = 'orders'
const COMPACTED = 'state'
const PARTITIONS = [0, 1, 2]
const CLIENT = { retryBackoffMs: 20, retryBackoffMaxMs: 200, logger: silentLogger }
const SETTINGS = {
  'broker.session.timeout.ms': '9000',
  'controller.quorum.fetch.timeout.ms': '5000',
  'replica.lag.time.max.ms': '30000',
  'log.segment.bytes': '65536',
  'log.cleaner.backoff.ms': '500',
  'metadata.log.max.record.bytes.between.snapshots': '4096',
  'offsets.topic.num.partitions': '3',
}

it('F-UPG: a rolling upgrade from the last release, rollback and finalization under load lose nothing', async () => {
  const previous = await buildPreviousRelease(LAST_LEVEL)
  // Until this checkout adds a level, the last release has nothing to finalize, and can always return.
  const addsLevel = LAST_LEVEL < LATEST_VERSION_LEVEL
  const directory = temporaryDirectory('rolling-upgrade')
  const cluster = await ClusterProcesses.forTest({ directory, settings: SETTINGS, main: previous })
  const { bootstrap } = cluster
  const millrace = (...args) => runCommand(['cluster', ...args, '-b', bootstrap.join(',')])
  await using tcp = new Client({ bootstrap, ...CLIENT })
  await using webSocket = new Client({ bootstrap: cluster.webSocketUrls, ...CLIENT })
  await using observer = new Client({ bootstrap, ...CLIENT })
  const admin = observer.admin()
  const compaction = {
    'cleanup.policy': 'compact',
    'segment.bytes': '1024',
    'min.cleanable.dirty.ratio': '0.01',
  }
  await admin.createTopics([
    { name: TOPIC, partitions: PARTITIONS.length },
    { name: COMPACTED, partitions: 1, configs: compaction },
  ])
  const load = new ClusterLoad({
    seed: seedFromEnv('rolling upgrade'),
    topic: TOPIC,
    partitions: PARTITIONS.length,
    callsInFlight: 1,
    pauseMs: 50,
  })
  load.follow('consumer', webSocket.consumer({ topics: [TOPIC], from: 'beginning' }))
  load.writeWith('tcp', tcp.producer())
  load.writeWith('webSocket', webSocket.producer({ compression: 'lz4' }))
  load.writeWithKafkajs('kafkajs', bootstrap)

  // Each step adds a topic with a config, a committed offset and a key, and checks those of all earlier steps.
  const steps = []
  const keyed = observer.producer()
  const writeAndCheck = async () => {
    const step = { name: `step-${steps.length}`, number: 1_000_000 + steps.length }
    steps.push(step)
    await admin.createTopics([
      { name: step.name, partitions: 1, configs: { 'retention.ms': String(step.number) } },
    ])
    await admin.alterGroupOffsets(step.name, [{ topic: TOPIC, partition: 0, offset: step.number }])
    for (const value of ['stale'.repeat(100), 'old'.repeat(200), String(step.number)])
      await keyed.send({ topic: COMPACTED, key: step.name, value })
    const numbers = steps.map(({ number }) => number)
    const groups = await admin.listGroupOffsets(steps.map(({ name }) => name))
    expect(groups.map(({ offsets }) => offsets[0]?.offset)).toEqual(numbers)
    const topics = await admin.describeConfigs(
      steps.map(({ name }) => ({ type: 'topic', name })),
      { keys: ['retention.ms'] },
    )
    expect(topics.map(({ configs }) => Number(configs[0].value))).toEqual(numbers)
    const latest = new Map()
    for await (const { key, value } of observer.consumer({
      topics: [COMPACTED],
      from: 'beginning',
      untilEnd: true,
    }))
      latest.set(Buffer.from(key).toString(), Number(Buffer.from(value).toString()))
    expect(steps.map(({ name }) => latest.get(name))).toEqual(numbers)
    await load.everywhere()
  }
  const roll = async (nodeIds, main, how = 'stop') => {
    for (const nodeId of nodeIds) {
      await cluster.broker(nodeId)[how]()
      await load.while(cluster.broker(nodeId).restart(main))
      for (const topic of [TOPIC, COMPACTED, '__consumer_offsets'])
        await load.while(inSync(bootstrap, topic, 120_000))
      await until('the node is ready', async () => (await fetch(`http://${bootstrap[nodeId - 1]}/readyz`)).ok)
      await writeAndCheck()
    }
  }
  const finalized = async () =>
    JSON.parse((await millrace('features', '--output', 'json')).out)[0].finalizedLevel

  await writeAndCheck()
  await roll([1, 2], MAIN)
  if (addsLevel)
    expect(await millrace('upgrade')).toMatchObject({ code: 1, err: expect.stringContaining('every node') })
  await cluster.broker(3).stop()
  await load.everywhere()
  if (addsLevel)
    expect((await millrace('upgrade')).err).toMatch(
      new RegExp(`node 3 supports levels \\d+ to ${LAST_LEVEL}`),
    )
  await roll([3], MAIN, 'kill')
  if (addsLevel)
    expect((await millrace('upgrade', '--dry-run')).out).toContain(
      `Can upgrade millrace.version from level ${LAST_LEVEL}`,
    )
  expect(await finalized()).toBe(LAST_LEVEL)

  await roll([3, 2], previous)
  await roll([1], previous, 'kill') // The previous release must also recover what this one left in a crash.
  await roll([2], MAIN, 'kill')
  await roll([3, 1], MAIN)

  if (addsLevel)
    expect(await millrace('upgrade')).toMatchObject({ code: 2, err: expect.stringContaining('Add --yes') })
  expect(await millrace('upgrade', '--yes')).toMatchObject({
    code: 0,
    ...(addsLevel && {
      out: `Upgraded millrace.version from level ${LAST_LEVEL} to ${LATEST_VERSION_LEVEL}\n`,
    }),
  })
  expect(await finalized()).toBe(LATEST_VERSION_LEVEL)
  await writeAndCheck()
  expect(cluster.errors).toEqual([])

  if (addsLevel) {
    // A rollback that comes too late fails to start, and does no damage.
    await cluster.broker(1).stop()
    await expect(cluster.broker(1).restart(previous)).rejects.toThrow()
    expect((await cluster.broker(1).exited).code).toBe(1)
  } else await roll([1], previous)
  await roll([1], MAIN, 'kill')

  await load.stop()
  await inSync(bootstrap, TOPIC)
  const ends = await admin.listOffsets(
    PARTITIONS.map((partition) => ({ topic: TOPIC, partition, at: 'latest' })),
  )
  await Promise.all([tcp.close(), webSocket.close()])
  expect(await load.check(observer.consumer({ topics: [TOPIC], from: 'beginning', untilEnd: true }))).toBe('')
  expect(load.history.count('unknown')).toBe(0)
  await observer.close()
  await cluster.stop()
  for (const { partition, offset } of ends)
    expect(await compareReplicas(cluster.directories, TOPIC, partition, offset)).toEqual([])
  for (const each of cluster.directories)
    for await (const checked of verifyDataDirectory(each)) expect(checked.faults).toEqual([])
}, 600_000)
