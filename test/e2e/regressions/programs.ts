/**
 * Generates a program from a seed: plain data that says what clients do, with which settings, on which cluster. Sizes and times are
 * uniform in their logarithm, so that each order of magnitude is equally likely. No range is narrowed to reach a known defect.
 */
import { Prng } from '../../../src/env/sim/prng.ts'

const KIB = 1024
const MIB = 1024 * KIB
/** These bound the time of one run to a few seconds. The bytes count every replica, and are those before compression. */
const PROGRAM_BYTES_MAX = 256 * MIB
const PROGRAM_RECORDS_MAX = 20_000
const RAW_WRITER_BYTES_MAX = 16 * MIB
const RAW_WRITER_REQUESTS_MAX = 400
const RAW_WRITER_BATCHES_MAX = 4000
const LIVE_BYTES_MAX = 8 * MIB
/** Raw programs wait in real time, so they are rarer, and have more writers. */
const RAW_INTERVAL = 25
/** Below the default `message.max.bytes`. */
const BATCH_BYTES_MAX = 900 * KIB
/** A quota admits this much of its rate at once (`quota.window.num`). */
const BURST_MS = 11_000

export type Program = ReturnType<typeof generateProgram>
export type ProgramOf<Kind> = Extract<Program, { kind: Kind }>
export type Records = ReturnType<typeof generateRecords>

export function generateProgram(seed: number) {
  const random = new Ranges(seed, 'regressions')
  if (seed % RAW_INTERVAL === 0) {
    const durationMs = random.size(2000, 6000)
    const writers = random.list(random.size(8, 24), () => generateRawWriter(random, durationMs))
    return { kind: 'raw' as const, seed, durationMs, writers }
  }
  const brokers = random.pick([1, 1, 3])
  const common = { seed, brokers, partitions: random.size(1, 200), latencyMs: random.size(1, 200) / 100 }
  const bytesMax = PROGRAM_BYTES_MAX / brokers
  if (seed % 2 === 0) return { kind: 'read' as const, ...common, ...generateReading(random, bytesMax) }
  const count = random.size(1, 3)
  return {
    kind: 'write' as const,
    ...common,
    writers: random.list(count, () => generateWriter(random, bytesMax / count)),
  }
}

/** The bytes that a quota has admitted, as a share of those that it allows. */
export function quotaPercent(bytes: number, bytesPerSecond: number, elapsedMs: number): number {
  return (100 * bytes) / ((bytesPerSecond * (elapsedMs + BURST_MS)) / 1000)
}

function generateRecords(random: Ranges, bytesMax: number) {
  const valueBytes = random.size(16, 512 * KIB)
  const countMax = Math.min(PROGRAM_RECORDS_MAX, Math.floor(bytesMax / valueBytes))
  return {
    valueBytes,
    // The larger of two samples: small programs are cheap, but reach no limit.
    count: Math.max(random.size(10, countMax), random.size(10, countMax)),
    form: random.pick(['bytes', 'text', 'object'] as const),
    isShared: random.chance(0.5),
    /** The part of a value that cannot be compressed. */
    noisePercent: random.size(1, 100),
    compression: random.pick(['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const),
    batchBytesMax: random.maybe(() => random.size(KIB, BATCH_BYTES_MAX)),
  }
}

/** A producer of the Millrace client. */
function generateWriter(random: Ranges, bytesMax: number) {
  const records = generateRecords(random, bytesMax)
  const { count, valueBytes } = records
  return {
    records,
    callRecords: random.pick([1, random.size(1, count), count]),
    callsInFlight: random.size(1, 1000),
    acks: random.pick(['all', 'all', 1, 0] as const),
    lingerMs: random.maybe(() => random.size(1, 200)),
    bufferBytesMax: random.maybe(() => random.size(MIB, 128 * MIB)),
    requestTimeoutMs: random.maybe(() => random.size(1000, 60_000)),
    quotaRate: random.maybe(() => Math.ceil((count * (valueBytes + 32)) / random.size(5, 120)), 0.3),
    fault: random.maybe(() => generateFault(random, 20_000), 0.3),
  }
}

/** A producer that speaks the protocol itself, as the clients of other projects do. */
function generateRawWriter(random: Ranges, durationMs: number) {
  const requestBytes = random.size(128, BATCH_BYTES_MAX)
  const partitions = random.size(1, Math.min(200, requestBytes / 128))
  const requestsMax = Math.floor(
    Math.min(
      RAW_WRITER_REQUESTS_MAX,
      RAW_WRITER_BYTES_MAX / requestBytes,
      RAW_WRITER_BATCHES_MAX / partitions,
    ),
  )
  const allowedBytes = requestBytes * random.size(6, requestsMax / 3)
  return {
    requestBytes,
    requestsMax,
    /** Each request has a batch for every one. */
    partitions,
    acks: random.pick([-1, 1, 0]),
    inFlightMax: random.size(1, 500),
    quotaRate: random.maybe(() => Math.ceil((allowedBytes * 1000) / (durationMs + BURST_MS)), 0.85),
    obeysThrottle: random.chance(0.3),
    /** The time without progress after which it abandons its connection and opens another. */
    timeoutMs: random.maybe(() => random.size(100, durationMs)),
    reconnectMs: random.size(50, 500),
    ending: random.pick(['close', 'reset'] as const),
  }
}

/** A backlog and a live topic, which the same readers read. */
function generateReading(random: Ranges, bytesMax: number) {
  const records = generateRecords(random, bytesMax)
  const live = generateRecords(random, LIVE_BYTES_MAX)
  const bytes = records.count * (records.valueBytes + 32) + live.count * (live.valueBytes + 32)
  const workMs = random.size(1000, 300_000)
  return {
    records,
    live,
    liveCalls: random.size(5, 200),
    workMs,
    reader: random.pick(['consumer', 'group', 'queue'] as const),
    members: random.size(1, 3),
    concurrency: random.maybe(() => random.size(1, 64)),
    handlerMs: random.maybe(() => workMs / (records.count + live.count), 0.8),
    prefetchBytesMax: random.maybe(() => random.size(64 * KIB, 128 * MIB)),
    partitionBytesMax: random.maybe(() => random.size(16 * KIB, 8 * MIB)),
    quotaRate: random.maybe(() => Math.ceil(bytes / random.size(5, 120)), 0.2),
    /** Handlers take turns with these uses of their signal, in tasks that continue after the handler has returned. */
    signalUses: (['polled', 'listener', 'combined', 'removed'] as const).filter(() => random.chance(0.5)),
    collections: random.size(1, 5),
    stop: random.pick(['close', 'signal'] as const),
    fault: random.maybe(() => generateFault(random, workMs), 0.3),
  }
}

function generateFault(random: Ranges, withinMs: number) {
  return { kind: random.pick(['kill', 'reset'] as const), atMs: random.size(5, withinMs) }
}

class Ranges extends Prng {
  /** A whole number from `low` to `high`, both included. */
  size(low: number, high: number): number {
    return Math.floor(Math.exp(this.between(Math.log(low), Math.log(Math.floor(high) + 1))))
  }

  /** Undefined leaves a setting at its default. */
  maybe<T>(generate: () => T, probability = 0.5): T | undefined {
    return this.chance(probability) ? generate() : undefined
  }

  list<T>(count: number, generate: () => T): T[] {
    return Array.from({ length: count }, generate)
  }
}
