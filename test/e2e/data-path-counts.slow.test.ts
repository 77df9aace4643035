/** What three brokers do for each batch and byte under steady load, as counts. COUNTED_MAIN selects another build's command. */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import * as zlib from 'node:zlib'
import { expect, it, onTestFinished, vi } from 'vitest'
import { nodeEnv } from '../../src/env/node/index.ts'
import { Client, silentLogger } from '../../src/index.ts'
import { parseOffsetCheckpoint } from '../../src/log/fs/checkpoint-file.ts'
import { TIMESTAMP_CHECKPOINT } from '../../src/log/fs/file-names.ts'
import { rawBatch, rawZstdFrame } from '../records/support/raw-batch.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { RawClient } from '../support/raw-client.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const GB = 1e9
const batchOf = (count, codec) =>
  rawBatch(Date.now(), Array(count).fill({ value: 'v'.repeat(1024) }), { codec })
/** For each broker. As franz-go's, a zstd batch is longer than its window. */
const TOPICS = [
  { name: 'zstd', partitionCount: 5, batch: batchOf(100, { id: 4, compress: rawZstdFrame }) },
  { name: 'many', partitionCount: 42, batch: batchOf(12, null) },
]
const PARTITION_COUNT = 3 * TOPICS.reduce((sum, { partitionCount }) => sum + partitionCount, 0)

/** Whether the broker with this data directory has no timestamps left to audit. */
function hasAuditedAllLogs(directory) {
  const path = join(directory, TIMESTAMP_CHECKPOINT)
  if (!existsSync(path)) return false
  const offsets = [...parseOffsetCheckpoint(readFileSync(path)).values()]
  return offsets.length >= PARTITION_COUNT && offsets.every((offset) => offset === 0)
}

it('decodes each batch once, reuses its buffers, and has at most one full collection for each GB', async () => {
  const countsDirectory = temporaryDirectory('counts')
  vi.stubEnv('COUNTS_DIRECTORY', countsDirectory)
  vi.stubEnv('OVERWRITE_RELEASED_BUFFERS', 'yes')
  const cluster = await ClusterProcesses.forTest({
    directory: temporaryDirectory('data-path'),
    main: join(REPOSITORY, 'test/support/counting-main.mjs'),
    // V8 starts those collections by the clock, so their number would depend on the speed of the machine.
    nodeFlags: ['--no-memory-reducer'],
    hasDefaultTimeouts: true,
    // The scrub reads at a rate of its own, whatever the broker receives.
    settings: { 'auto.leader.rebalance.enable': 'false', 'log.scrub.enable': 'false' },
  })
  const client = new Client({ bootstrap: [...cluster.bootstrap], logger: silentLogger })
  onTestFinished(() => client.close())
  const REPLICAS = [1, 2, 3].map((id) => [id, (id % 3) + 1, ((id + 1) % 3) + 1])
  await client.admin().createTopics(
    TOPICS.map(({ name, partitionCount }) => ({
      name,
      assignments: REPLICAS.flatMap((replicas) => Array(partitionCount).fill(replicas)),
    })),
  )
  for (const { name, partitionCount } of TOPICS)
    await client.producer().sendAll(
      Array.from({ length: 3 * partitionCount }, (_, partition) => ({
        topic: name,
        partition,
        value: 'first',
      })),
    )
  // A minute after its start, a broker reads once what each new log received in its first second. That read is not steady load.
  await until('the new logs are audited', () => cluster.directories.every(hasAuditedAllLogs), 200_000)
  const bounds = { timeoutMs: 30_000, messageBytesMax: 2 ** 26, sendHighWaterBytes: 2 ** 24 }
  const connections = await Promise.all(
    cluster.bootstrap.map(
      async (address) => new RawClient(await nodeEnv().network.connect(`tcp://${address}`, bounds)),
    ),
  )
  onTestFinished(() => connections.forEach((connection) => connection.close()))

  /** Writes a batch to each partition that the broker leads, and reads them back. */
  const exchange = async (connection, brokerIndex, { name, partitionCount, batch }) => {
    const indexes = Array.from({ length: partitionCount }, (_, index) => brokerIndex * partitionCount + index)
    const topicData = [{ name, partitionData: indexes.map((index) => ({ index, records: batch })) }]
    const { responses } = await connection.call('Produce', 9, { acks: -1, timeoutMs: 60_000, topicData })
    const partitions = responses[0].partitionResponses.map(({ index, baseOffset }) => ({
      partition: index,
      fetchOffset: baseOffset,
      partitionMaxBytes: 2 ** 20,
    }))
    const topics = [{ topic: name, partitions }]
    const fetched = await connection.call('Fetch', 12, {
      maxWaitMs: 0,
      minBytes: 1,
      topics,
      forgottenTopicsData: [],
    })
    const tail = Buffer.from(batch.subarray(-1000))
    const isWhole = ({ records }) => records?.length === batch.length && tail.equals(records.subarray(-1000))
    expect(fetched.responses[0].partitions.filter(isWhole)).toHaveLength(partitionCount)
  }
  const roundBytes =
    3 * TOPICS.reduce((sum, { partitionCount, batch }) => sum + partitionCount * batch.length, 0)
  /** Each broker receives all of the bytes, as leader or as follower. */
  const load = async (bytes) => {
    const roundCount = Math.ceil(bytes / roundBytes)
    await Promise.all(
      connections.map(async (connection, brokerIndex) => {
        for (let round = 0; round < roundCount; round++)
          for (const topic of TOPICS) await exchange(connection, brokerIndex, topic)
      }),
    )
    return roundCount
  }
  const readCounts = () =>
    Promise.all(
      cluster.nodeIds.map(async (id) => {
        const { pid } = cluster.broker(id)
        const path = join(countsDirectory, `${pid}.json`)
        process.kill(pid, 'SIGUSR2')
        await until('the broker has written its counts', () => existsSync(path), 30_000)
        const counts = JSON.parse(readFileSync(path, 'utf8'))
        rmSync(path)
        return counts
      }),
    )

  await load(GB / 5)
  const before = await readCounts()
  const roundCount = await load(GB)
  for (const [index, after] of (await readCounts()).entries()) {
    const added = (name) => after[name] - before[index][name]
    expect.soft(added('fullCollections')).toBeLessThanOrEqual(1)
    expect.soft(added('allocatedBytes') / GB).toBeLessThan(0.1)
    if ('createZstdDecompress' in zlib)
      expect.soft(added('zstdDecodes')).toBe(roundCount * TOPICS[0].partitionCount)
  }
}, 600_000)
