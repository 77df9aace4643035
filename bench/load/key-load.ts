/** The load generator for keys, locks and conditional appends. Every client has connections of its own. */
import { Client, KeyConflictError } from '../../src/index.ts'
import { Histogram, type HistogramData } from '../core/histogram.ts'
import { createTopic, type TopicSpec } from './topics.ts'

export const VALUE_BYTES = 100

export interface OperationsWork {
  /** `cas`: each client on its own key. `lock`: all on one lock. The appends: each client on its own partition; those with keys, all on one. */
  readonly kind: 'cas' | 'lock' | 'append' | 'conditional' | 'keyed' | 'key-condition'
  readonly clients: number
  /** Of all clients together. Each has one operation in flight. */
  readonly count: number
}

export interface OperationsResult {
  readonly elapsedMs: number
  readonly latency: HistogramData
  /** Of `key-condition`: the refusals, and those for which the key had not changed. */
  readonly conflicts?: { readonly all: number; readonly wrong: number }
}

export interface CrowdWork {
  readonly leases: number
  readonly watchers: number
}

export interface CrowdResult {
  /** From one put until every watcher has seen it. */
  readonly fanOutMs: number
  readonly liveLeases: number
}

type Operation = () => Promise<unknown>

const VALUE = new Uint8Array(VALUE_BYTES).fill(118)
/** Short, so that a run spans a renewal of every lease. */
const CROWD_TTL_MS = 10_000
const LEASES_PER_CLIENT = 100
const KEY_COUNT = 1000

export async function keyLoad(bootstrap: string): Promise<{
  prepare(spec: TopicSpec): Promise<void>
  run(work: OperationsWork): Promise<OperationsResult>
  crowd(work: CrowdWork): Promise<CrowdResult>
}> {
  const pool: Client[] = []
  const clientAt = (index: number): Client => (pool[index] ??= new Client({ bootstrap }))
  const operations = new Map<string, Promise<Operation>>()
  const keyed = new KeyedAppends()
  const operationOf = (kind: OperationsWork['kind'], index: number): Promise<Operation> => {
    const name = `${kind} ${index}`
    if (!operations.has(name))
      operations.set(
        name,
        kind === 'keyed' || kind === 'key-condition'
          ? keyed.prepare(kind, clientAt(index), index)
          : prepareOperation(kind, clientAt(index), index),
      )
    return operations.get(name)!
  }
  return {
    prepare: (spec) => createTopic(clientAt(0), spec),
    run: async ({ kind, clients, count }) => {
      const prepared = await Promise.all(
        Array.from({ length: clients }, (_, index) => operationOf(kind, index)),
      )
      const result = await measure(prepared, count)
      return kind === 'key-condition' ? { ...result, conflicts: keyed.takeConflicts() } : result
    },
    crowd: (work) => crowd(bootstrap, work),
  }
}

async function prepareOperation(
  kind: OperationsWork['kind'],
  client: Client,
  index: number,
): Promise<Operation> {
  if (kind === 'lock') return () => client.lock('lock', () => undefined)
  if (kind === 'cas') {
    const keys = client.keys()
    const key = `cas/${index}`
    let revision = await keys.put(key, VALUE)
    return async () => {
      const result = await keys.compareAndSet([{ key, revision }], [{ key, value: VALUE }])
      if (!result.succeeded) throw new Error(`Cannot measure: a compare-and-set of ${key} failed`)
      revision = result.revision
    }
  }
  const producer = client.producer()
  const record = { topic: kind, partition: index, value: VALUE }
  let expectedOffset = (await producer.send(record)).offset + 1
  return kind === 'append'
    ? () => producer.send(record)
    : () => producer.send(record, { expectedOffset: expectedOffset++ })
}

/** Each writer knows the log up to its own last write or conflict, and tries again until its record is written. */
class KeyedAppends {
  readonly #offsets: number[][] = Array.from({ length: KEY_COUNT }, () => [])
  readonly #conflicts: { key: number; since: number; retryOffset: number }[] = []

  async prepare(topic: 'keyed' | 'key-condition', client: Client, index: number): Promise<Operation> {
    const producer = client.producer()
    let since = (await producer.send({ topic, value: VALUE })).offset + 1
    let state = index + 1
    return async () => {
      state = (state * 48_271) % 0x7fff_ffff
      const key = state % KEY_COUNT
      const record = { topic, key: `account-${key}`, value: VALUE }
      if (topic === 'keyed') return producer.send(record)
      for (;;) {
        try {
          const { offset } = await producer.send(record, { keyUnchangedSince: since })
          since = offset + 1
          return this.#offsets[key]!.push(offset)
        } catch (error) {
          if (!(error instanceof KeyConflictError)) throw error
          this.#conflicts.push({ key, since, retryOffset: error.retryOffset })
          since = error.retryOffset
        }
      }
    }
  }

  takeConflicts(): { all: number; wrong: number } {
    const conflicts = this.#conflicts.splice(0)
    const wrong = conflicts.filter(
      ({ key, since, retryOffset }) =>
        !this.#offsets[key]!.some((offset) => offset >= since && offset < retryOffset),
    )
    return { all: conflicts.length, wrong: wrong.length }
  }
}

async function measure(operations: readonly Operation[], count: number): Promise<OperationsResult> {
  const latency = new Histogram()
  let left = count
  const startMs = performance.now()
  const repeat = async (operation: Operation): Promise<void> => {
    while (left-- > 0) {
      const beganMs = performance.now()
      await operation()
      latency.recordMs(performance.now() - beganMs)
    }
  }
  await Promise.all(operations.map(repeat))
  return { elapsedMs: performance.now() - startMs, latency: latency.toData() }
}

/** Every watcher is a client, and every lease has a key. */
async function crowd(bootstrap: string, { leases, watchers }: CrowdWork): Promise<CrowdResult> {
  const clients = Array.from({ length: watchers }, () => new Client({ bootstrap }))
  try {
    const keys = clients[0]!.keys()
    for (let first = 0; first < leases; first += LEASES_PER_CLIENT) {
      const service = clients[(first / LEASES_PER_CLIENT) % watchers]!.service('crowd')
      const length = Math.min(LEASES_PER_CLIENT, leases - first)
      await Promise.all(Array.from({ length }, () => service.register('member', { ttlMs: CROWD_TTL_MS })))
    }
    const afterRevision = await keys.put('signal', 'ready')
    const watches = clients.map((client) => client.keys().watch('signal', { afterRevision }))
    const signal = (): Promise<unknown> =>
      Promise.all([keys.put('signal', 'go'), ...watches.map((watch) => watch.next())])
    await signal()
    await new Promise((resolve) => setTimeout(resolve, leases > LEASES_PER_CLIENT ? CROWD_TTL_MS / 4 : 100))
    const startMs = performance.now()
    await signal()
    return { fanOutMs: performance.now() - startMs, liveLeases: (await keys.listLeases()).length }
  } finally {
    await Promise.all(clients.map((client) => client.close()))
  }
}
