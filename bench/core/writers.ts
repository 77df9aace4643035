/**
 * The load generator for writing: one producer per client, all to one topic. Data plane.
 *
 * Without a rate it is a closed loop that keeps a number of bytes in flight, and a latency includes the wait behind them. With a rate
 * it is an open loop, and a latency counts from the time a record was due, so a stall is charged for every record that it delays.
 */
import type { Client, Producer, ProducerOptions, ProducerRecord } from '../../src/index.ts'
import type { Meter } from './meter.ts'
import { Pace } from './pace.ts'
import { buildValues, type ValueKind } from './values.ts'

export interface WritersOptions {
  readonly topic: string
  readonly partitions: number
  readonly recordBytes: number
  readonly values: ValueKind
  /** Distinct keys, which choose the partitions. With 0, records have no key and go to the partitions in turn. */
  readonly keys: number
  readonly producer: Pick<
    ProducerOptions,
    'acks' | 'compression' | 'batchBytesMax' | 'idempotent' | 'inFlightMax'
  >
}

/** Writing ends at the first of the two limits. */
export interface WriteWork {
  readonly records: number
  readonly durationMs: number
  /** Of all producers together; null: as fast as possible. */
  readonly ratePerSecond: number | null
  /** Unacknowledged bytes of all producers together, without a rate. Each producer may always have four records in flight. */
  readonly inFlightBytes: number
  /** Without a rate: the calls that each producer has in flight. Default: four. */
  readonly lanes?: number
  /** With a rate: the key of a header that carries the time a record was due, for `findDueMs`. */
  readonly stamp?: string
}

export const IN_FLIGHT_BYTES_DEFAULT = 4 * 2 ** 20

/** Calls of `sendAll` that each producer has in flight. */
export const LANES = 4
/** Keeps the event loop responsive when records are tiny. */
const CHUNK_RECORDS_MAX = 2 ** 14
/** An open loop that the cluster cannot follow waits at either bound. The wait counts as latency. */
const PENDING_RECORDS_MAX = 100_000
const PENDING_BYTES_MAX = 64 * 2 ** 20
/** Overdue records that are sent before responses are read. */
const BURST_RECORDS_MAX = 1000
/** An open loop that has fallen behind stops this long after its duration. */
const OVERTIME_MS = 1000
const STAMP_BYTES = 8

export class Writers {
  readonly #options: WritersOptions
  readonly #producers: readonly Producer[]
  readonly #values: readonly Uint8Array[]
  #recordCount = 0

  constructor(clients: readonly Client[], options: WritersOptions) {
    this.#options = options
    this.#values = buildValues(options.values, options.recordBytes)
    this.#producers = clients.map((client) =>
      client.producer({ ...options.producer, mayCreateTopics: false }),
    )
  }

  /** Resolves when all is acknowledged. After a failure or an abort, the writers are closed. */
  async write(work: WriteWork, meter: Meter, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const abort = (): void => void this.close()
    signal.addEventListener('abort', abort)
    try {
      await (work.ratePerSecond === null
        ? this.#writeUnpaced(work, meter)
        : this.#writePaced(work, work.ratePerSecond, meter))
    } catch (error) {
      await this.close()
      throw signal.aborted ? signal.reason : error
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }

  /** Discards records that are still pending. */
  async close(): Promise<void> {
    await Promise.all(this.#producers.map((producer) => producer.abort()))
  }

  async #writeUnpaced(
    { records, durationMs, inFlightBytes, lanes = LANES }: WriteWork,
    meter: Meter,
  ): Promise<void> {
    const { recordBytes } = this.#options
    const laneBytes = inFlightBytes / this.#producers.length / lanes
    const chunkRecords = Math.max(1, Math.min(CHUNK_RECORDS_MAX, Math.floor(laneBytes / recordBytes)))
    let left = records
    meter.start()
    const runLane = async (producer: Producer): Promise<void> => {
      while (left > 0 && meter.elapsedMs < durationMs) {
        const count = Math.min(chunkRecords, left)
        left -= count
        const chunk: ProducerRecord[] = []
        while (chunk.length < count) chunk.push(this.#nextRecord())
        const sentMs = performance.now()
        await producer.sendAll(chunk)
        meter.add(count, count * recordBytes, sentMs)
      }
    }
    await Promise.all(Array.from({ length: lanes }, () => this.#producers.map(runLane)).flat())
  }

  async #writePaced(
    { records, durationMs, stamp }: WriteWork,
    ratePerSecond: number,
    meter: Meter,
  ): Promise<void> {
    const { recordBytes } = this.#options
    const count = Math.min(records, Math.ceil((ratePerSecond * durationMs) / 1e3))
    const pendingMax = Math.max(1, Math.min(PENDING_RECORDS_MAX, PENDING_BYTES_MAX / recordBytes))
    const failures: unknown[] = []
    let pending = 0
    let onSettled = (): void => undefined
    const settled = (): Promise<void> => new Promise((resolve) => (onSettled = resolve))
    const send = (producer: Producer, dueMs: number): void => {
      pending++
      producer.send(this.#nextRecord(stamp === undefined ? undefined : stampOf(stamp, dueMs))).then(
        () => {
          meter.add(1, recordBytes, dueMs)
          pending--
          onSettled()
        },
        (error: unknown) => {
          if (failures.length === 0) failures.push(error)
          onSettled()
        },
      )
    }
    const pace = await Pace.start(ratePerSecond)
    meter.start(pace.startMs)
    try {
      for (
        let next = 0;
        next < count && failures.length === 0 && meter.elapsedMs < durationMs + OVERTIME_MS;
      ) {
        await (pending < pendingMax ? pace.approach(next) : settled())
        const burstEnd = Math.min(count, next + BURST_RECORDS_MAX)
        for (; next < burstEnd && pending < pendingMax && pace.dueMs(next) <= performance.now(); next++)
          send(this.#producers[next % this.#producers.length]!, pace.dueMs(next))
      }
      while (pending > 0 && failures.length === 0) await settled()
    } finally {
      await pace.stop()
    }
    if (failures.length > 0) throw failures[0]
  }

  #nextRecord(headers?: ProducerRecord['headers']): ProducerRecord {
    const { topic, partitions, keys } = this.#options
    const index = this.#recordCount++
    // Each pass over the pool starts one value later. Otherwise a partition would get the same few values, which compress too well.
    const value = this.#values[(index + Math.floor(index / this.#values.length)) % this.#values.length]!
    const key = keys === 0 ? undefined : `key-${index % keys}`
    return { topic, partition: keys === 0 ? index % partitions : undefined, key, value, headers }
  }
}

function stampOf(stamp: string, dueMs: number): ProducerRecord['headers'] {
  const value = Buffer.allocUnsafe(STAMP_BYTES)
  value.writeDoubleBE(dueMs)
  return [[stamp, value]]
}

/** When a record that this process wrote with `stamp` was due; null for any other record. */
export function findDueMs(
  [header]: readonly { readonly key: string; readonly value: Uint8Array | null }[],
  stamp: string,
): number | null {
  if (header?.key !== stamp || header.value?.length !== STAMP_BYTES) return null
  return new DataView(header.value.buffer, header.value.byteOffset).getFloat64(0)
}
