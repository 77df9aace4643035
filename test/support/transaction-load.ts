/** The transactional workload of the simulator and of chaos runs: writers, `read_committed` readers and the verdict. */
import { ClientError } from '../../src/client/client-error.ts'
import type { Client } from '../../src/client/client.ts'
import type { Consumer } from '../../src/client/consumer/consumer.ts'
import { checkTransactions, type SeenRecord, type TransactionFault } from './transaction-checker.ts'
import {
  EVENTS_PARTITIONS,
  EVENTS_TOPIC,
  TABLE_TOPIC,
  TransactionWriter,
  type WriterOptions,
} from './transaction-writer.ts'

const PLACES = [
  ...Array.from({ length: EVENTS_PARTITIONS }, (_, partition) => ({ topic: EVENTS_TOPIC, partition })),
  { topic: TABLE_TOPIC, partition: 0 },
]
/** Allows for retries: an idle connection may have broken unnoticed during the faults. */
const ADMIN_TIMEOUT_MS = 20_000
const POLL_MS = 250
/** Far longer than the writers' transaction timeouts. */
const STABLE_MS_MAX = 40_000

/** Markers expire at once, so that a replica that was down can miss some. */
export function transactionTopics(tableSegmentBytes: number) {
  const configs = {
    'cleanup.policy': 'compact',
    'segment.bytes': String(tableSegmentBytes),
    'min.cleanable.dirty.ratio': '0',
    'delete.retention.ms': '0',
  }
  return [
    { name: EVENTS_TOPIC, partitions: EVENTS_PARTITIONS },
    { name: TABLE_TOPIC, partitions: 1, configs },
  ]
}

export interface TransactionLoadOptions {
  readonly writers: readonly WriterOptions[]
  readonly reader: Client
  /** A small value makes fetches begin and end inside transactions. */
  readonly partitionBytesMax: number
  readonly sleep: (ms: number) => Promise<void>
}

export class TransactionLoad {
  /** Transactions by outcome, by injected ending and by error code. */
  readonly counts = new Map<string, number>()
  readonly #options: TransactionLoadOptions
  readonly #writers: readonly TransactionWriter[]
  readonly #writing: Promise<unknown>
  readonly #consumers: Consumer[] = []
  readonly #reads = new Map<string, SeenRecord[]>()
  #failure: Error | null = null

  constructor(options: TransactionLoadOptions) {
    this.#options = options
    const count = (what: string) => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
    this.#writers = options.writers.map((writer) => new TransactionWriter(writer, count))
    this.#writing = this.#watch(Promise.all(this.#writers.map((writer) => writer.run())))
    void this.#watch(this.#read('the live reader'))
  }

  /** @throws If a writer or reader has failed. */
  check(): void {
    if (this.#failure !== null) throw this.#failure
  }

  /** Stops the writers and reads everything again. The cluster must have recovered. The caller closes the clients. */
  async finish(): Promise<TransactionFault[]> {
    for (const writer of this.#writers) writer.stop()
    await this.#writing
    this.check()
    const ends = await this.#stableEnds()
    void this.#watch(this.#read('the last reader'))
    const isBehind = (consumer: Consumer) =>
      PLACES.some((place, index) => (consumer.position(place) ?? 0) < ends[index]!)
    while (this.#consumers.some(isBehind)) {
      await this.#options.sleep(POLL_MS)
      this.check()
    }
    const history = this.#writers.flatMap((writer) => writer.history)
    const groupIds = [...new Set(history.flatMap(({ position }) => position?.groupId ?? []))]
    const groups =
      groupIds.length === 0
        ? []
        : await this.#options.reader.admin().listGroupOffsets(groupIds, { timeoutMs: ADMIN_TIMEOUT_MS })
    const positions = new Map(
      groups.flatMap(({ groupId, offsets }) => offsets.map(({ offset }) => [groupId, offset] as const)),
    )
    return checkTransactions(history, { reads: this.#reads, positions })
  }

  /** T3: waits until no transaction is open. */
  async #stableEnds(): Promise<number[]> {
    const queries = PLACES.map((place) => ({ ...place, at: 'latest' as const }))
    const list = async (isolation: 'read_committed' | 'read_uncommitted') =>
      (
        await this.#options.reader.admin().listOffsets(queries, { isolation, timeoutMs: ADMIN_TIMEOUT_MS })
      ).map(({ offset }) => offset!)
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const stable = await list('read_committed')
      const ends = await list('read_uncommitted')
      if (stable.join() === ends.join()) return ends
      if (waitedMs > STABLE_MS_MAX)
        throw new Error(
          `T3: a transaction hangs: last stable offsets are ${stable.join()}, high watermarks ${ends.join()}`,
        )
      await this.#options.sleep(POLL_MS)
    }
  }

  async #read(name: string): Promise<void> {
    const { reader, partitionBytesMax } = this.#options
    const consumer = reader.consumer({ from: 'beginning', isolation: 'read_committed', partitionBytesMax })
    const seen: SeenRecord[] = []
    consumer.assign(PLACES)
    this.#consumers.push(consumer)
    this.#reads.set(name, seen)
    for (;;) {
      try {
        for await (const { topic, partition, offset, key, value } of consumer)
          seen.push({ id: textOf(value)!, log: `${topic}-${partition}`, key: textOf(key), offset })
        return
      } catch (error) {
        if (!(error instanceof ClientError) || !error.retriable) throw error
      }
    }
  }

  #watch(work: Promise<unknown>): Promise<unknown> {
    return work.catch((error: unknown) => (this.#failure ??= error as Error))
  }
}

function textOf(bytes: Uint8Array | null): string | null {
  return bytes && Buffer.from(bytes).toString()
}
