/** The load generator for queues: fills a topic, and works it off with several members of a share group. */
import { Client } from '../../src/index.ts'
import { patternedBytes } from '../core/pattern.ts'
import { timed, type LoadResult } from '../usage.ts'
import { createTopic, requireInSync, type TopicSpec } from './topics.ts'

export const QUEUE_RECORD_BYTES = 64
/** Records that one worker holds. Twenty workers then reach the default limit of a partition's locks. */
export const QUEUE_CONCURRENCY = 100
/** Records of one `sendAll`. */
const CHUNK_RECORDS = 10_000
/** The default `batch.size` of Kafka's producer. A share fetch returns whole batches, so their size matters. */
const BATCH_BYTES = 16_384

export interface FillWork {
  readonly spec: TopicSpec
  readonly records: number
}

export interface QueueWork {
  readonly topic: string
  readonly workers: number
  /** The measurement ends when the broker has confirmed this many acceptances. */
  readonly records: number
}

export async function queueLoad(bootstrap: string): Promise<{
  fill(work: FillWork): Promise<void>
  work(work: QueueWork): Promise<LoadResult>
}> {
  const client = new Client({ bootstrap })
  let groupCount = 0
  return {
    fill: (work) => fill(client, work),
    work: (work) => workOff(client, `workers-${groupCount++}`, work),
  }
}

async function fill(client: Client, { spec, records }: FillWork): Promise<void> {
  await createTopic(client, spec)
  // Fewer, larger batches keep the time to build a long backlog within seconds.
  const producer = client.producer(
    records > 500_000 ? { batchBytesMax: 16 * BATCH_BYTES } : { batchBytesMax: BATCH_BYTES },
  )
  const record = { topic: spec.topic, value: patternedBytes(QUEUE_RECORD_BYTES) }
  for (let sent = 0; sent < records; sent += CHUNK_RECORDS)
    await producer.sendAll(new Array<typeof record>(Math.min(CHUNK_RECORDS, records - sent)).fill(record))
  await producer.close()
  await requireInSync(client, spec)
}

/** Each call uses a new group. Handlers wait until every worker has joined, so joining is not measured. */
async function workOff(
  client: Client,
  group: string,
  { topic, workers, records }: QueueWork,
): Promise<LoadResult> {
  await client.admin().configureQueue(group, { from: 'beginning' })
  const stop = new AbortController()
  let open: () => void
  let gate: Promise<void> | null = new Promise((resolve) => (open = resolve))
  let finish: () => void
  const finished = new Promise<void>((resolve) => (finish = resolve))
  let accepted = 0
  let repeated = 0
  const queues = Array.from({ length: workers }, () => client.queue({ group, topics: [topic] }))
  const running = Promise.all(
    queues.map((queue) =>
      queue.run(() => gate, {
        concurrency: QUEUE_CONCURRENCY,
        signal: stop.signal,
        onSettled: (outcome, { deliveryCount }) => {
          if (outcome !== 'accepted' || deliveryCount > 1) repeated++
          else if (++accepted === records) finish()
          if (repeated > 0) finish()
        },
      }),
    ),
  )
  await Promise.race([running, Promise.all(queues.map((queue) => queue.ready()))])
  const times = await timed(async () => {
    gate = null
    open()
    await Promise.race([running, finished])
  })
  stop.abort()
  await running
  await Promise.all(queues.map((queue) => queue.close()))
  if (repeated > 0)
    throw new Error(`Cannot measure the queue: ${repeated} deliveries failed or were repeats, expected 0`)
  return { ...times, records, bytes: records * QUEUE_RECORD_BYTES, work: `${records} records accepted` }
}
