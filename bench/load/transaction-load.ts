/** The load generator for transactions: throughput, commit latency and many transactional IDs. */
import { Client, type Transaction } from '../../src/index.ts'
import { Histogram, type HistogramData } from '../core/histogram.ts'
import { patternedBytes } from '../core/pattern.ts'
import { timed, type LoadResult } from '../usage.ts'
import { LANES } from '../core/writers.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from './topics.ts'

export const RECORD_BYTES = 1024
export const CHUNK_RECORDS = 1024
/** Connections that initialize transactional IDs at the same time. */
const ID_CLIENTS = 32

export interface WriteWork {
  readonly spec: TopicSpec
  readonly chunks: number
  /** Null writes without transactions. */
  readonly commitIntervalMs: number | null
}

export interface CommitWork {
  readonly topic: string
  readonly transactionalId: string
  readonly count: number
}

export interface CommitResult {
  readonly elapsedMs: number
  readonly latency: HistogramData
}

export async function transactionLoad(bootstrap: string): Promise<{
  prepare(spec: TopicSpec): Promise<void>
  remove(topic: string): Promise<void>
  write(work: WriteWork): Promise<LoadResult>
  commit(work: CommitWork): Promise<CommitResult>
  initializeIds(count: number): Promise<number>
}> {
  const client = new Client({ bootstrap })
  return {
    prepare: (spec) => createTopic(client, spec),
    remove: (topic) => deleteTopic(client, topic),
    write: (work) => write(client, work),
    commit: (work) => withClient(bootstrap, (own) => commit(own, work)),
    /** Returns the number of IDs in the cluster afterwards. */
    initializeIds: async (count) => {
      const ids = Array.from({ length: count }, (_, index) => `application-${index}`)
      const shares = Array.from({ length: ID_CLIENTS }, (_, share) =>
        ids.filter((_id, index) => index % ID_CLIENTS === share),
      )
      await Promise.all(
        shares.map((share) => withClient(bootstrap, (own) => own.admin().fenceProducers(share))),
      )
      return (await client.admin().listTransactions()).length
    },
  }
}

function withClient<T>(bootstrap: string, use: (client: Client) => Promise<T>): Promise<T> {
  const client = new Client({ bootstrap })
  return use(client).finally(() => client.close())
}

async function write(client: Client, { spec, chunks, commitIntervalMs }: WriteWork): Promise<LoadResult> {
  const source = patternedBytes(CHUNK_RECORDS * RECORD_BYTES)
  const chunk = Array.from({ length: CHUNK_RECORDS }, (_, index) => ({
    topic: spec.topic,
    value: source.subarray(index * RECORD_BYTES, (index + 1) * RECORD_BYTES),
  }))
  const producer = client.producer(commitIntervalMs === null ? {} : { transactionalId: 'writer' })
  const round = (send: (target: Pick<Transaction, 'sendAll'>) => Promise<unknown>): Promise<unknown> =>
    commitIntervalMs === null ? send(producer) : producer.transaction(send)
  await round((target) => target.sendAll([{ topic: spec.topic, value: null }])) // Connects and obtains a producer ID.

  let sent = 0
  let records = 0
  const cost = await timed(async () => {
    while (sent < chunks) {
      const endMs = performance.now() + (commitIntervalMs ?? Infinity)
      const sendUntilEnd = async (target: Pick<Transaction, 'sendAll'>): Promise<void> => {
        while (sent < chunks && performance.now() < endMs) {
          sent++
          for (const { count } of await target.sendAll(chunk)) records += count
        }
      }
      await round((target) => Promise.all(Array.from({ length: LANES }, () => sendUntilEnd(target))))
    }
  })
  await producer.close()
  await requireInSync(client, spec)
  return { ...cost, records, bytes: records * RECORD_BYTES, work: `${records} records delivered` }
}

/** Runs transactions of one record back to back. The latency is that of `commit` alone. */
async function commit(client: Client, { topic, transactionalId, count }: CommitWork): Promise<CommitResult> {
  const record = { topic, value: patternedBytes(RECORD_BYTES) }
  const producer = client.producer({ transactionalId })
  await producer.transaction((transaction) => transaction.send(record))
  const latency = new Histogram()
  const { elapsedMs } = await timed(async () => {
    for (let index = 0; index < count; index++) {
      const transaction = await producer.beginTransaction()
      await transaction.send(record)
      const startMs = performance.now()
      await transaction.commit()
      latency.recordMs(performance.now() - startMs)
    }
  })
  return { elapsedMs, latency: latency.toData() }
}
