/** The three tests of `millrace bench`, on the load generators of the benchmark harness. */
import { randomBytes } from 'node:crypto'
import { pushAll } from '../../src/base/arrays.ts'
import { measureEndToEnd } from '../../bench/core/end-to-end.ts'
import { Meter, type Reading } from '../../bench/core/meter.ts'
import { awaitOffsetRanges, following } from '../../bench/core/offset-ranges.ts'
import { Readers, type ReadRange } from '../../bench/core/readers.ts'
import { Writers, type WriteWork } from '../../bench/core/writers.ts'
import type { Client } from '../../src/index.ts'
import { CommandError, codeOf } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { Load, TestName } from './bench-options.ts'
import type { BenchProgress } from './bench-progress.ts'
import type { BenchTopic } from './bench-topic.ts'

export interface TestReading extends Reading {
  readonly test: TestName
}

interface Dependencies {
  /** The client for lookups and cleanup. */
  readonly client: Client
  /** Creates the client of one producer or consumer. */
  readonly connect: () => Client
  readonly topic: BenchTopic
  readonly load: Load
  readonly groupPrefix: string
  readonly progress: BenchProgress
  readonly signal: AbortSignal
}

/** The warm-up writes at most this share of the record limit. */
const WARM_UP_SHARE = 0.25

export class BenchTests {
  readonly #dependencies: Dependencies
  readonly #work: WriteWork
  /** The consumer groups that this run created. Each ID has a random part, so it cannot belong to another application. */
  readonly #groups: string[] = []
  /** The clients of the current test. */
  readonly #clients: Client[] = []

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    const { records, durationMs, ratePerSecond, inFlightBytes } = dependencies.load
    this.#work = {
      records: records ?? Infinity,
      durationMs: durationMs ?? Infinity,
      ratePerSecond,
      inFlightBytes,
    }
  }

  async run(tests: readonly TestName[]): Promise<TestReading[]> {
    const { topic, progress } = this.#dependencies
    await progress.during('waiting for partition leaders', null, () => this.#ranges())
    const results: TestReading[] = []
    for (const test of tests) {
      try {
        if (test === 'consume' && topic.description.isCreated && !tests.includes('produce'))
          await this.#fill()
        const measure = {
          produce: () => this.#produce(),
          consume: () => this.#consume(),
          'end-to-end': () => this.#endToEnd(),
        }
        results.push({ test, ...(await measure[test]()) })
      } finally {
        await Promise.all(this.#clients.splice(0).map((client) => client.close()))
      }
    }
    return results
  }

  async deleteGroups(): Promise<void> {
    for (const group of this.#groups) {
      await this.#dependencies.client
        .admin()
        .deleteGroups([group])
        .catch((error: unknown) => {
          if (codeOf(error) !== 'GROUP_ID_NOT_FOUND') throw error
        })
    }
  }

  async #produce(): Promise<Reading> {
    const writers = await this.#openWriters()
    const write = (work: WriteWork, meter: Meter): Promise<void> =>
      writers.write(work, meter, this.#dependencies.signal)
    await this.#warmUp('produce', write)
    return await this.#measure('produce', (meter) => write(this.#work, meter))
  }

  async #fill(): Promise<void> {
    const writers = await this.#openWriters()
    await this.#measure('filling the topic', (meter) =>
      writers.write(this.#work, meter, this.#dependencies.signal),
    )
  }

  async #consume(): Promise<Reading> {
    const { topic, signal } = this.#dependencies
    const ranges = await this.#ranges()
    if (ranges.every(({ startOffset, endOffset }) => startOffset >= endOffset))
      throw new CommandError(
        EXIT.failed,
        `Cannot measure consume: topic '${topic.description.name}' is empty`,
        'Run `millrace bench produce consume`',
      )
    const readers = await this.#openReaders(ranges)
    return await this.#measure('consume', (meter) => readers.readBacklog(this.#work, meter, signal))
  }

  async #endToEnd(): Promise<Reading> {
    const { load, signal } = this.#dependencies
    const readers = await this.#openReaders(following(await this.#ranges()))
    const writers = await this.#openWriters()
    const send = (work: WriteWork, meter: Meter): Promise<void> =>
      measureEndToEnd(writers, readers, { ...work, ratePerSecond: load.endToEndRatePerSecond }, meter, signal)
    await this.#warmUp('end-to-end', send)
    return await this.#measure('end-to-end', (meter) => send(this.#work, meter))
  }

  async #warmUp(test: TestName, send: (work: WriteWork, meter: Meter) => Promise<void>): Promise<void> {
    const durationMs = this.#dependencies.load.warmUpMs
    const records = Math.ceil(this.#work.records * WARM_UP_SHARE)
    if (durationMs > 0)
      await this.#measure(`${test}, warming up`, (meter) =>
        send({ ...this.#work, durationMs, records }, meter),
      )
  }

  async #measure(title: string, work: (meter: Meter) => Promise<void>): Promise<Reading> {
    const meter = new Meter()
    await this.#dependencies.progress.during(title, meter, () => work(meter))
    return meter.read()
  }

  #ranges(): Promise<ReadRange[]> {
    const { client, topic, signal } = this.#dependencies
    return awaitOffsetRanges(client, topic.description.name, topic.description.partitions, signal)
  }

  async #openWriters(): Promise<Writers> {
    const { name: topic, partitions } = this.#dependencies.topic.description
    const { recordBytes, values, keys, acks, compression, producers } = this.#dependencies.load
    return new Writers(await this.#connect(producers), {
      topic,
      partitions,
      recordBytes,
      values,
      keys,
      producer: { acks, compression },
    })
  }

  async #openReaders(ranges: readonly ReadRange[]): Promise<Readers> {
    const { load, topic, groupPrefix, progress, signal } = this.#dependencies
    const runId = randomBytes(6).toString('hex')
    const groups = Array.from({ length: load.groups }, (_, index) => `${groupPrefix}-${runId}-${index}`)
    return await progress.during('starting consumers', null, async () => {
      const teams = []
      for (const group of groups.length === 0 ? [null] : groups)
        teams.push({ group, clients: await this.#connect(load.consumers) })
      pushAll(this.#groups, groups)
      return await Readers.open(teams, topic.description.name, ranges, signal)
    })
  }

  /** Connects the clients one at a time, to stay below the brokers' limits on concurrent handshakes. */
  async #connect(count: number): Promise<Client[]> {
    const { connect, signal } = this.#dependencies
    const clients: Client[] = []
    while (clients.length < count) {
      const client = connect()
      clients.push(client)
      this.#clients.push(client)
      await client.connect({ signal })
    }
    return clients
  }
}
