// Publishes the rows of the table `eventWriter`: each once, and in order for its key. Run two, so that one can take over.
// It needs `npm install pg`. docs/applications/outbox.md explains it.
//
//   DATABASE_URL=postgres://localhost/shop node examples/outbox/relay.ts
//   npx millrace tail order-events
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, type HeldLock } from 'millrace'
import { connect, inTransaction } from './database.ts'

const { BOOTSTRAP = 'localhost:9092', LOCK_TTL_MS = '15000' } = process.env
const TOPIC = 'order-events'
const LOCK = 'order-events-relay'
/** An outage that lasts longer can repeat the events of one batch. */
const WINDOW_MS = 60 * 60 * 1000
/** With the limit on a row's size, it bounds the relay's memory. */
const BATCH_ROWS = 200
const POLL_MS = 100
const RETRY_MS = 1000

interface Row {
  readonly position: string
  readonly id: string
  readonly key: string
  readonly value: string
}

const pool = connect()
const client = new Client({ bootstrap: BOOTSTRAP, closeTimeoutMs: 5000 })
const producer = client.producer({ mayCreateTopics: false, lineTimeoutMs: 10_000, deliveryTimeoutMs: 30_000 })
const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

async function relay(lock: HeldLock): Promise<void> {
  console.log(`Publishing with token ${lock.token}`)
  while (!lock.signal.aborted) {
    // It remembers no position: a transaction with a lower one can still commit, and its event would be skipped.
    const { rows } = await inTransaction(pool, (transaction) =>
      transaction.query<Row>('SELECT position, id, key, value::text FROM outbox ORDER BY position LIMIT $1', [
        BATCH_ROWS,
      ]),
    )
    if (rows.length > 0) await publish(rows, lock)
    else await sleep(POLL_MS)
  }
}

/** Deletes the rows that the brokers have confirmed. If there are none, it throws the first failure. */
async function publish(rows: readonly Row[], { signal, token }: HeldLock): Promise<void> {
  const rowsByKey = new Map<string, Row[]>()
  for (const row of rows) rowsByKey.set(row.key, [...(rowsByKey.get(row.key) ?? []), row])
  const published: Row[] = []
  const results = await Promise.allSettled(
    Array.from(rowsByKey.values(), async (rowsOfKey) => {
      // One at a time, so that no event overtakes one that failed. Different keys share requests.
      for (const row of rowsOfKey) {
        const { position, id, key, value } = row
        // The ID drops an event that was sent but not deleted. The token stops a relay that has lost the lock.
        await producer.send({ topic: TOPIC, key, value }, { id, token, signal }).catch((cause: Error) => {
          throw new Error(`the row at position ${position} is not confirmed: ${cause.message}`, { cause })
        })
        published.push(row)
      }
    }),
  )
  // The position finds a row quickly. The ID must match too: after a failover, another event can have that position.
  await inTransaction(pool, (transaction) =>
    transaction.query('DELETE FROM outbox WHERE position = ANY($1) AND id = ANY($2)', [
      published.map(({ position }) => position),
      published.map(({ id }) => id),
    ]),
  )
  const failure = results.find((result) => result.status === 'rejected')
  if (failure === undefined) return
  if (published.length === 0) throw failure.reason
  // A pause after each batch would let one rejected row limit all other keys to 200 events a second.
  console.error(`Cannot publish part of the outbox: ${String(failure.reason)}`)
}

/** An existing topic keeps its settings. */
async function createTopic(signal: AbortSignal): Promise<void> {
  const configs = { 'deduplication.window.ms': WINDOW_MS, 'fencing.lock': LOCK }
  await client.admin().createTopics([{ name: TOPIC, partitions: 6, configs }], { ifNotExists: true, signal })
}

const { signal } = shutdown
while (!signal.aborted) {
  try {
    await createTopic(signal)
    await client.lock(LOCK, relay, { ttlMs: Number(LOCK_TTL_MS), signal })
  } catch (error) {
    if (signal.aborted) break
    // The lock is released, so a relay that can still reach the database takes over.
    console.error(`Cannot publish the outbox: ${String(error)}. Trying again`)
    await sleep(RETRY_MS)
  }
}
await client.close()
await pool.end()
