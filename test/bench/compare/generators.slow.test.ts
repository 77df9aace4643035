/** Each load generator against a real cluster, and the checks on what it reports. */
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { BULK } from '../../../bench/compare/entrants.ts'
import { TopicCluster } from '../../../bench/compare/topic-cluster.ts'
import { clientLoad } from '../../../bench/load/client-load.ts'
import type { Generator } from '../../../bench/load/generator.ts'
import { ProgramGenerator } from '../../../bench/generators/program.ts'
import { topicLoad } from '../../../bench/load/topic-load.ts'
import { ProcessGroup } from '../../../bench/process-group.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { confluentKafka, skipUnless } from '../../support/programs.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const SOURCES = join(REPOSITORY, 'bench/generators')
const DISK = { durability: 'disk' } as const
const TIMING = { leadInMs: 50, durationMs: 200 }
const SMALL = { ...BULK, inFlightBytes: 2 ** 18 }

const DIRECTORY = temporaryDirectory('generators')

let brokers: ClusterProcesses
let cluster: TopicCluster
const closers: (() => unknown)[] = []

beforeAll(async () => {
  const settings = { 'broker.session.timeout.ms': '9000', 'replica.lag.time.max.ms': '30000' }
  brokers = await ClusterProcesses.start({ directory: DIRECTORY, settings })
  class Servers extends ProcessGroup {
    readonly bootstrap = brokers.bootstrap.join(',')
    readonly pids = brokers.nodeIds.map((id) => brokers.broker(id).pid)
  }
  cluster = new TopicCluster({ onClose: (task) => closers.push(task) }, new Servers())
})

afterAll(async () => {
  for (const close of closers) await close()
  await brokers.kill()
})

async function ownClient(): Promise<Generator> {
  const load = await topicLoad(null)
  return { prepare: (order) => load.prepare(order).then(() => () => load.run()), kill: async () => undefined }
}

function itMeasures(open: () => Promise<Generator>): void {
  it.each(['none', 'lz4', 'zstd'] as const)(
    'writes with the codec %s, and reads it back',
    async (compression) => {
      const generator = await open()
      await cluster.withTopic(DISK, 3, async (spec) => {
        const written = await cluster.write(generator, spec, { ...SMALL, compression, producers: 2 }, TIMING)
        const read = await (await cluster.prepareRead(generator, spec, 0))()

        for (const { metrics } of [written, read]) {
          const value = (wanted: string) => metrics.find(({ name }) => name === wanted)!.value
          expect((1e6 * value('throughput')) / value('records')).toBeCloseTo(1024)
          expect(metrics.filter(({ name }) => /^process \d CPU$/.test(name))).toHaveLength(3)
        }
        expect(written.latency!.count).toBeGreaterThan(0)
      })
    },
  )

  it('times every record at a fixed rate', async () => {
    const generator = await open()
    const load = { ...BULK, ratePerSecond: 500 }

    const { latency } = await cluster.withTopic(DISK, 2, (spec) =>
      cluster.write(generator, spec, load, TIMING),
    )

    expect(latency!.count).toBe(100)
  })
}

describe("Millrace's client", () => itMeasures(ownClient))

it('the load of the paired comparison writes batches of exactly the given size', async () => {
  const load = await clientLoad(cluster.servers.bootstrap)
  const spec = { ...DISK, topic: 'fixed', partitions: 4, replicas: 3, recordBytes: 100, producers: 3 }

  await load.prepare(spec)
  await load.run({ records: 4 * 7 * 20, batchRecords: 7 })

  const segment = readdirSync(DIRECTORY, { recursive: true, encoding: 'utf8' }).find((name) =>
    /fixed-3.0+\.log$/.test(name),
  )!
  const bytes = readFileSync(join(DIRECTORY, segment))
  const counts: number[] = []
  // A batch has its length at byte 8, which counts from byte 12, and its number of records at byte 57.
  for (let position = 0; position < bytes.length; position += 12 + bytes.readInt32BE(position + 8))
    counts.push(bytes.readInt32BE(position + 57))
  await load.remove()
  expect(counts).toEqual([1, 1, 1, ...Array(20).fill(7)])
})

const go = {
  name: 'go',
  command: 'go',
  missing: spawnSync('go', ['version']).status === 0 ? null : 'go is not in the PATH',
}

skipUnless(go)('franz-go', () => {
  const program = join(temporaryDirectory('franz-go'), 'load')
  beforeAll(
    () =>
      void execFileSync('go', ['build', '-C', join(SOURCES, 'franz-go'), '-buildvcs=false', '-o', program]),
    300_000,
  )
  itMeasures(async () => new ProgramGenerator('franz-go', [program]))

  it('times every record at a consumer that reads meanwhile', async () => {
    const load = { ...BULK, ratePerSecond: 500, isFollowed: true } as const

    const { latency } = await cluster.withTopic(DISK, 2, (spec) =>
      cluster.write(new ProgramGenerator('franz-go', [program]), spec, load, TIMING),
    )

    expect(latency!.count).toBe(100)
  })
})

skipUnless(confluentKafka())('librdkafka', () => {
  itMeasures(
    async () =>
      new ProgramGenerator('librdkafka', [confluentKafka().command, join(SOURCES, 'librdkafka.py')]),
  )
})

describe('TopicCluster', () => {
  const scripted = (script: string) => new ProgramGenerator('a script', [process.execPath, '-e', script])
  const write = (generator: Generator) =>
    cluster.withTopic(DISK, 1, (spec) => cluster.write(generator, spec, SMALL, TIMING))

  it('rejects records that were reported but not stored', async () => {
    const liar = scripted(`console.log('ready\\n{"records":5,"bytes":5,"elapsedMs":1,"cpuMs":1}')`)

    await expect(write(liar)).rejects.toThrow('5 records were acknowledged, but 0 are stored')
  })

  it('reports why a generator failed', async () => {
    await expect(write(scripted('console.error("no broker")'))).rejects.toThrow(
      'Cannot write with a script: no broker',
    )
  })
})
