/** From one Kafka node to three brokers: `millrace mirror` beside MirrorMaker 2, its lag, and a planned switch. Needs Kafka's jars. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Client } from '../../src/index.ts'
import { MAIN } from '../broker-process.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { Histogram } from '../core/histogram.ts'
import { Meter } from '../core/meter.ts'
import { IN_FLIGHT_BYTES_DEFAULT, Writers, type WriteWork } from '../core/writers.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from '../load/topics.ts'
import { startKafka } from '../peers/kafka.ts'
import { hasMirrorMaker, startMirrorMaker } from '../peers/mirror-maker.ts'
import { ServerProcess } from '../peers/server-process.ts'
import { findCpuMs, findResidentSet } from '../process-stats.ts'
import {
  NO_CONDITIONS,
  type WorkloadContext,
  type Case,
  type Conditions,
  type Measurement,
  type Metric,
  type Workload,
} from '../workload.ts'

const RECORD_BYTES = 1024
const PARTITIONS = 16
const BACKLOG = 'backlog'
const SIZES = { backlogRecords: 1.5 * 2 ** 20, lagMs: 15_000, switchPartitions: 1000 }
const TOY_SIZES = { backlogRecords: 2 ** 16, lagMs: 1000, switchPartitions: 20 }
/** A copy is timed once a third of the backlog has arrived or this has passed, and then for at most as long again. */
const PHASE_MS_MAX = 12_000
const WAIT_MS_MAX = 120_000
/** The resolution of the lag. */
const POLL_MS = 20

const MIRROR_MAKERS = {
  defaults: {},
  tuned: { 'tasks.max': 2, 'target.producer.batch.size': 512 * 1024, 'target.producer.linger.ms': 20 },
}

export const mirror: Workload = {
  name: 'mirror',
  summary: 'from Kafka to three replicas: throughput and memory beside MirrorMaker 2, lag, and a switch',
  fillsMemory: true,
  warmsItself: true,
  open: async (context) => {
    if (!hasMirrorMaker(context)) {
      process.stderr.write('Left out: mirror: it needs Java and Kafka: npm run bench -- install-peers\n')
      return []
    }
    const bench = await MirrorBench.open(context)
    const conditions: Conditions = {
      ...{ ...NO_CONDITIONS, durability: context.durability, acks: 'all', transport: 'TCP' },
      ...{ recordBytes: RECORD_BYTES, replicas: CLUSTER_SIZE, partitions: PARTITIONS },
    }
    const partitions = bench.sizes.switchPartitions
    return [
      { name: 'copy, millrace mirror', conditions, run: () => bench.copyWithMirror() },
      ...Object.entries(MIRROR_MAKERS).map(([name, settings]): Case => ({
        ...{ name: `copy, MirrorMaker 2, ${name}`, conditions },
        run: () => bench.copyWithMirrorMaker(settings),
      })),
      { name: 'lag at half the throughput', section: 'lag', conditions, run: () => bench.follow() },
      {
        ...{ name: `switch of ${partitions} partitions`, section: 'switch' },
        conditions: { ...conditions, partitions },
        run: () => bench.switchOver(),
      },
    ]
  },
}

interface Side {
  readonly bootstrap: string
  readonly client: Client
}

type Topic = Pick<TopicSpec, 'topic' | 'partitions'>

class MirrorBench {
  readonly sizes: typeof SIZES
  readonly #context: WorkloadContext
  readonly #source: Side
  readonly #target: Side
  #runCount = 0
  #hasBacklog = false
  /** Of the mirror's last copy, per second. */
  #recordRate: number | null = null

  private constructor(context: WorkloadContext, source: Side, target: Side) {
    this.sizes = context.isToy ? TOY_SIZES : SIZES
    this.#context = context
    this.#source = source
    this.#target = target
  }

  static async open(context: WorkloadContext): Promise<MirrorBench> {
    const kafka = await startKafka(context, context.directory, {
      nodes: 1,
      settings: { 'offsets.topic.num.partitions': 3 },
    })
    const cluster = await ClusterProcess.start(context, {
      directory: join(context.directory, 'cluster'),
      settings: { 'log.durability': context.durability, 'log.segment.delete.delay.ms': '0' },
    })
    const [source, target] = [kafka, cluster].map(({ bootstrap }): Side => {
      const client = new Client({ bootstrap, bootstrapTimeoutMs: WAIT_MS_MAX })
      context.onClose(() => client.close())
      return { bootstrap, client }
    }) as [Side, Side]
    await source.client.connect()
    return new MirrorBench(context, source, target)
  }

  async copyWithMirror(): Promise<Measurement> {
    const measurement = await this.#copy((name) => this.#startMirror(name, BACKLOG))
    this.#recordRate = (measurement.metrics[0]!.value * 1e6) / RECORD_BYTES
    return measurement
  }

  copyWithMirrorMaker(settings: Readonly<Record<string, number>>): Promise<Measurement> {
    const [source, target] = [this.#source.bootstrap, this.#target.bootstrap]
    return this.#copy((name) =>
      startMirrorMaker(this.#context, { name, source, target, topic: BACKLOG, settings }),
    )
  }

  /** A record's lag lasts from when the source's end offset is seen past it until the target's is. */
  async follow(): Promise<Measurement> {
    if (this.#recordRate === null) await this.copyWithMirror()
    const ratePerSecond = this.#recordRate! / 2
    const spec = await this.#create(`live-${++this.#runCount}`, PARTITIONS)
    const copier = this.#startMirror(spec.topic, spec.topic)
    try {
      await this.#write(spec, { records: PARTITIONS })
      await this.#awaitCopied(copier, spec, PARTITIONS)
      const durationMs = this.sizes.lagMs
      const load = { isDone: false }
      const writing = this.#write(spec, { durationMs, ratePerSecond }).finally(() => (load.isDone = true))
      const [{ records, elapsedMs }, latency] = await Promise.all([writing, this.#watchLag(spec, load)])
      const rates = { 'wanted load': ratePerSecond, load: (records * 1e3) / elapsedMs }
      const metrics = Object.entries(rates).map(([name, rate]): Metric => ({
        name,
        unit: 'MB/s',
        value: (rate * RECORD_BYTES) / 1e6,
        better: 'higher',
      }))
      await this.#requireReplicas(spec)
      return { metrics, latency, work: `${durationMs} ms of load, all copied` }
    } finally {
      await this.#end(copier, spec, [this.#source, this.#target])
    }
  }

  /** Times the whole command. Each partition has a group's position, and a record that is written just before. */
  async switchOver(): Promise<Measurement> {
    const spec = await this.#create(`wide-${++this.#runCount}`, this.sizes.switchPartitions)
    const { topic, partitions } = spec
    await this.#write(spec, { records: partitions })
    const copier = this.#startMirror(topic, topic)
    try {
      await this.#awaitCopied(copier, spec, partitions)
      await this.#write(spec, { records: partitions })
      const positions = partitionsOf(spec).map((each) => ({ ...each, offset: 2 }))
      await this.#source.client.admin().alterGroupOffsets(topic, positions, { timeoutMs: WAIT_MS_MAX })
      const startMs = performance.now()
      await promisify(execFile)(process.execPath, this.#commandOf('switch', topic, topic), {
        timeout: WAIT_MS_MAX,
      })
      const value = (performance.now() - startMs) / 1e3
      const [group] = await this.#target.client.admin().listGroupOffsets([topic])
      const offsets = [...group!.offsets.map(({ offset }) => offset), ...(await endsOf(this.#target, spec))]
      if (offsets.filter((offset) => offset === 2).length !== 2 * partitions)
        throw new Error('Cannot measure the switch: the target lacks records or positions')
      await this.#target.client.producer().send({ topic, value: 'open' })
      return {
        metrics: [{ name: 'duration', unit: 's', value, better: 'lower' }],
        work: `${partitions} partitions and positions switched`,
      }
    } finally {
      await this.#end(copier, spec, [this.#source, this.#target])
    }
  }

  /** The start of the process, and the warm-up of its compiler, are not timed. */
  async #copy(start: (name: string) => ServerProcess): Promise<Measurement> {
    const { backlogRecords } = this.sizes
    const spec = { topic: BACKLOG, partitions: PARTITIONS }
    await this.#create(BACKLOG, PARTITIONS, this.#hasBacklog ? [this.#target] : undefined)
    if (!this.#hasBacklog) await this.#write(spec, { records: backlogRecords })
    this.#hasBacklog = true
    const copier = start(`copy-${++this.#runCount}`)
    try {
      await this.#awaitCopied(copier, spec, 1)
      const sample = async (wanted: number) => ({
        records: await this.#awaitCopied(copier, spec, wanted, PHASE_MS_MAX),
        ...{ timeMs: performance.now(), cpuMs: findCpuMs(copier.pid) },
      })
      const [first, last] = [await sample(backlogRecords / 3), await sample(backlogRecords)]
      const megabytes = ((last.records - first.records) * RECORD_BYTES) / 1e6
      if (megabytes === 0) throw new Error('Cannot measure the copy: nothing arrived after the warm-up')
      await this.#requireReplicas(spec)
      const peakBytes = findResidentSet(copier.pid)?.peakBytes
      const value = (megabytes * 1e3) / (last.timeMs - first.timeMs)
      const metrics: Metric[] = [{ name: 'throughput', unit: 'MB/s', value, better: 'higher' }]
      if (peakBytes !== undefined)
        metrics.push(
          {
            name: 'copier CPU',
            unit: 's/GB',
            value: (last.cpuMs! - first.cpuMs!) / megabytes,
            better: 'lower',
          },
          { name: 'copier RSS peak', unit: 'MB', value: peakBytes / 1e6, better: 'lower' },
        )
      return { metrics, work: `a backlog of ${backlogRecords} records` }
    } finally {
      await this.#end(copier, spec, [this.#target])
    }
  }

  async #watchLag(spec: Topic, load: { readonly isDone: boolean }): Promise<Histogram> {
    const latency = new Histogram()
    const copied = await endsOf(this.#target, spec)
    const seen = copied.map((): { endOffset: number; timeMs: number }[] => [])
    const deadlineMs = performance.now() + WAIT_MS_MAX
    for (let isLast = false; !isLast || seen.some(({ length }) => length > 0);) {
      if (performance.now() > deadlineMs) throw new Error('Cannot measure the lag: the copy did not catch up')
      isLast = load.isDone
      // The source's time is taken early and the target's late, which errs towards more lag.
      const timeMs = performance.now()
      const [ends, copiedEnds] = [await endsOf(this.#source, spec), await endsOf(this.#target, spec)]
      for (const [partition, queue] of seen.entries()) {
        queue.push({ endOffset: ends[partition]!, timeMs })
        while (queue.length > 0 && queue[0]!.endOffset <= copiedEnds[partition]!) {
          const next = queue.shift()!
          const count = next.endOffset - copied[partition]!
          if (count > 0) latency.recordMs(performance.now() - next.timeMs, count)
          copied[partition] = next.endOffset
        }
      }
      await sleep(POLL_MS)
    }
    return latency
  }

  /** @param patienceMs - After this it returns with fewer records. @returns The records at the target. */
  async #awaitCopied(
    copier: ServerProcess,
    spec: Topic,
    wanted: number,
    patienceMs = Infinity,
  ): Promise<number> {
    for (const startMs = performance.now(); ;) {
      copier.requireRunning()
      const ends = await endsOf(this.#target, spec)
      const [count, waitedMs] = [ends.reduce((sum, end) => sum + end, 0), performance.now() - startMs]
      if (count >= wanted || waitedMs >= patienceMs) return count
      if (waitedMs > WAIT_MS_MAX)
        throw new Error(`Cannot copy ${spec.topic}: ${count} of ${wanted} records arrived in time`)
      await sleep(POLL_MS)
    }
  }

  async #create(topic: string, partitions: number, sides = [this.#source, this.#target]): Promise<Topic> {
    const spec = { topic, partitions, durability: this.#context.durability, configs: {} }
    await Promise.all(
      sides.map((side) =>
        createTopic(side.client, { ...spec, replicas: side === this.#target ? CLUSTER_SIZE : 1 }),
      ),
    )
    return { topic, partitions }
  }

  async #write(spec: Topic, work: Partial<WriteWork>): Promise<{ records: number; elapsedMs: number }> {
    const options = { ...spec, recordBytes: RECORD_BYTES, values: 'random', keys: 0, producer: {} } as const
    const [writers, meter] = [new Writers([this.#source.client], options), new Meter()]
    const unlimited = { records: Infinity, durationMs: Infinity, ratePerSecond: null }
    const { signal } = new AbortController()
    await writers.write({ ...unlimited, inFlightBytes: IN_FLIGHT_BYTES_DEFAULT, ...work }, meter, signal)
    const reading = meter.read()
    await writers.close()
    return reading
  }

  #requireReplicas(spec: Topic): Promise<void> {
    const { durability } = this.#context
    return requireInSync(this.#target.client, { ...spec, durability, replicas: CLUSTER_SIZE })
  }

  async #end(copier: ServerProcess, { topic }: Topic, sides: readonly Side[]): Promise<void> {
    await copier.stop()
    for (const { client } of sides) await deleteTopic(client, topic)
  }

  #startMirror(name: string, topic: string): ServerProcess {
    return new ServerProcess(this.#context, {
      command: process.execPath,
      commandLine: this.#commandOf('run', name, topic),
      logPath: join(this.#context.directory, `${name}.log`),
    })
  }

  #commandOf(command: string, name: string, topic: string): string[] {
    const sides = ['--source', this.#source.bootstrap, '-b', this.#target.bootstrap]
    return [MAIN, 'mirror', command, name, '--topic', topic, ...sides]
  }
}

function partitionsOf({ topic, partitions }: Topic): { topic: string; partition: number }[] {
  return Array.from({ length: partitions }, (_, partition) => ({ topic, partition }))
}

async function endsOf({ client }: Side, spec: Topic): Promise<number[]> {
  const ends = await client.admin().listOffsets(partitionsOf(spec).map((each) => ({ ...each, at: 'latest' })))
  return ends.map(({ offset }) => offset ?? 0)
}
