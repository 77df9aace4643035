/**
 * A cluster of an earlier release is rolled to this one under load, rolled back, rolled forward and finalized. Segments
 * roll, logs are compacted and metadata snapshots are written throughout, so each release opens the other's files.
 */
import { readdirSync, readFileSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { silentLogger } from '../../src/env/logger.ts'
import { Client, verifyDataDirectory } from '../../src/index.ts'
import { LATEST_VERSION_LEVEL } from '../../src/metadata/features.ts'
import { BrokerProcess, MAIN } from '../support/broker-process.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { buildPreviousRelease, ROLLED_LEVELS } from '../support/previous-release.ts'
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

it.each(ROLLED_LEVELS)(
  'F-UPG: a rolling upgrade from level %i, rollback and finalization under load lose nothing',
  async (level) => {
    const previous = await buildPreviousRelease(level)
    // Until this checkout adds a level, the last release has nothing to finalize, and can always return.
    const addsLevel = level < LATEST_VERSION_LEVEL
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
        await until(
          'the node is ready',
          async () => (await fetch(`http://${bootstrap[nodeId - 1]}/readyz`)).ok,
        )
        await writeAndCheck()
      }
    }
    const useLevel2 = () =>
      admin.alterConfigs([{ type: 'topic', name: TOPIC, set: { 'compression.type': 'lz4' } }])
    const finalized = async () =>
      JSON.parse((await millrace('features', '--output', 'json')).out)[0].finalizedLevel

    await writeAndCheck()
    await roll([1, 2], MAIN)
    if (addsLevel)
      expect(await millrace('upgrade')).toMatchObject({ code: 1, err: expect.stringContaining('every node') })
    await cluster.broker(3).stop()
    await load.everywhere()
    if (addsLevel)
      expect((await millrace('upgrade')).err).toContain(
        `node 3 supports ${level === 1 ? 'only level 1' : `levels 1 to ${level}`}`,
      )
    await roll([3], MAIN, 'kill')
    if (addsLevel)
      expect((await millrace('upgrade', '--dry-run')).out).toContain(
        `Can upgrade millrace.version from level ${level}`,
      )
    expect(await finalized()).toBe(level)
    if (level === 1) {
      await expect(useLevel2()).rejects.toThrow('millrace cluster upgrade')
      await expect(
        admin.createTopics([{ name: 'early', configs: { 'compression.type': 'lz4' } }]),
      ).rejects.toThrow('millrace cluster upgrade')
    }

    await roll([3, 2], previous)
    await roll([1], previous, 'kill') // The previous release must also recover what this one left in a crash.
    await roll([2], MAIN, 'kill')
    await roll([3, 1], MAIN)

    expect(await millrace('upgrade')).toMatchObject({
      code: 0,
      ...(addsLevel && { out: `Upgraded millrace.version from level ${level} to ${LATEST_VERSION_LEVEL}\n` }),
    })
    expect(await finalized()).toBe(LATEST_VERSION_LEVEL)
    await useLevel2()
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
    expect(await load.check(observer.consumer({ topics: [TOPIC], from: 'beginning', untilEnd: true }))).toBe(
      '',
    )
    expect(load.history.count('unknown')).toBe(0)
    await observer.close()
    await cluster.stop()
    for (const { partition, offset } of ends)
      expect(await compareReplicas(cluster.directories, TOPIC, partition, offset)).toEqual([])
    for (const each of cluster.directories)
      for await (const checked of verifyDataDirectory(each)) expect(checked.faults).toEqual([])
  },
  600_000,
)

it('the previous release rejects a directory whose journal needs replay, and this one replays it', async () => {
  const previous = await buildPreviousRelease(1)
  const directory = temporaryDirectory('journal-upgrade')
  const settings = { 'log.flush.offset.checkpoint.interval.ms': '3600000' }
  const broker = await BrokerProcess.forTest({ directory, settings, main: previous })
  await using client = new Client({ bootstrap: broker.bootstrap, ...CLIENT })
  await client.admin().createTopics([{ name: TOPIC, partitions: 4 }])
  const producer = client.producer()
  const values = []
  const send = async () => {
    values.push(`record ${values.length}`)
    await producer.sendAll(
      [3, 2, 1, 0].map((partition) => ({
        topic: TOPIC,
        partition,
        value: `${values.at(-1)} of ${partition}`,
      })),
    )
  }
  const journals = () => readdirSync(directory).filter((name) => name.endsWith('.journal'))
  await send()
  await broker.stop()
  await broker.restart(MAIN)
  for (let round = 0; round < 3; round++) await send()
  expect(journals(), 'at level 1').toEqual([])
  await client.admin().updateFeatures({ 'millrace.version': 2 })
  const segment = join(directory, `${TOPIC}-0`, '00000000000000000000.log')
  let size
  do {
    size = statSync(segment).size
    await send()
  } while (!journals().some((name) => readFileSync(join(directory, name)).includes(`${values.at(-1)} of 0`)))
  await broker.kill()
  // What a power cut can do: the last record was acknowledged, and is synced only in the journal.
  truncateSync(segment, size + 10)

  const contents = () =>
    readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && entry.name !== '.lock')
      .map((entry) => [entry.name, readFileSync(join(entry.parentPath, entry.name), 'hex')])
  const before = contents()
  await expect(broker.restart(previous)).rejects.toThrow()
  expect((await broker.exited).code).not.toBe(0)
  expect(broker.log.join('\n')).toContain('meta.properties cannot be read')
  expect(contents()).toEqual(before)
  expect((await runCommand(['verify', directory])).err).toContain('only in the journal')
  expect((await runCommand(['dump', segment])).err).toContain('the journal needs replay')

  await broker.restart(MAIN)
  const read = []
  for await (const { partition, value } of client.consumer({
    topics: [TOPIC],
    from: 'beginning',
    untilEnd: true,
  }))
    if (partition === 0) read.push(Buffer.from(value).toString())
  expect(read).toEqual(values.map((value) => `${value} of 0`))
  await broker.stop()
  expect(journals()).toEqual([])
})

it('keeps a user topic that has the name of a level 3 topic, and finalizes once it is deleted', async () => {
  const name = '__millrace_keys'
  const broker = await BrokerProcess.forTest({
    directory: temporaryDirectory('taken-name'),
    main: await buildPreviousRelease(2),
  })
  const millrace = (...args) => runCommand([...args, '-b', String(broker.bootstrap)])
  await using client = new Client({ bootstrap: broker.bootstrap, ...CLIENT })
  await client.admin().createTopics([{ name, partitions: 1 }])
  const producer = client.producer()
  await producer.send({ topic: name, value: 'before' })
  await broker.stop()
  await broker.restart(MAIN)

  expect(await producer.send({ topic: name, value: 'after' })).toMatchObject({ offset: 1 })
  expect(await millrace('cluster', 'upgrade', '--yes')).toMatchObject({
    code: 1,
    err: expect.stringContaining(name),
  })
  const backup = join(temporaryDirectory('taken-name'), 'backup')
  expect(await millrace('backup', backup)).toMatchObject({ code: 0 })
  expect(await millrace('restore', backup, '--prefix', 'copy')).toMatchObject({ code: 0 })
  await client.admin().deleteTopics([name])
  expect(await millrace('cluster', 'upgrade', '--yes')).toMatchObject({ code: 0 })
  const values = []
  for await (const { value } of client.consumer({
    topics: [`copy${name}`],
    from: 'beginning',
    untilEnd: true,
  }))
    values.push(Buffer.from(value).toString())
  expect(values).toEqual(['before', 'after'])
})
