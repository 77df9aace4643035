/**
 * A service for client-soak.slow.test.ts: `node soak-worker.mjs BOOTSTRAP LOOP HANDLER…`. It runs one loop per handler, restarts a
 * loop that fails, prints its state as JSON lines, and shuts down on SIGTERM without calling process.exit.
 */
import { once } from 'node:events'
import { Writable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from '../../dist/lib/index.js'

const [bootstrap, loop, ...kinds] = process.argv.slice(2)
const client = new Client({ bootstrap, closeTimeoutMs: 2000 })
const stop = new AbortController()
const { signal } = stop
/** Shorter than the busy handler's backlog. */
const ttlMs = 6000
process.once('SIGTERM', () => stop.abort())

const state = { busyCalls: 0, busyCallsPerTickMax: 0, failures: 0, bufferedBytesMax: 0, residentBytesMax: 0 }
let callsAtTick = 0
let hasThrown = false
const ticks = setInterval(() => (callsAtTick = state.busyCalls), 1)
const reports = setInterval(() => {
  const { producer, consumer } = client.stats()
  state.bufferedBytesMax = Math.max(state.bufferedBytesMax, producer.bufferedBytes + consumer.bufferedBytes)
  state.residentBytesMax = Math.max(state.residentBytesMax, process.memoryUsage.rss())
  console.log(JSON.stringify(state))
}, 200)

const HANDLERS = {
  busy() {
    // It blocks the event loop as computing would, without taking the processor from the other tests.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
    state.busyCallsPerTickMax = Math.max(state.busyCallsPerTickMax, ++state.busyCalls - callsAtTick)
  },
  slow: ({ offset }) => sleep(offset === 10 ? 3000 : 50),
  throwing({ offset }) {
    if (offset !== 10 || hasThrown) return
    hasThrown = true
    state.failures++
    throw new Error('The database is down')
  },
  crashing({ offset }) {
    if (offset === 10 && process.env.MAY_CRASH === 'yes') process.kill(process.pid, 'SIGKILL')
  },
  async stuck() {
    if (!signal.aborted) await once(signal, 'abort')
  },
}

const LOOPS = {
  run: (consumer, handle) => consumer.run(handle, { signal }),
  async records(consumer, handle) {
    for await (const record of consumer.records({ signal })) await handle(record)
  },
  async batches(consumer, handle) {
    for await (const { records } of consumer.batches({ signal }))
      for (const record of records) await handle(record)
  },
  pipeTo(consumer, handle) {
    const write = (record, _, done) =>
      void Promise.resolve(record)
        .then(handle)
        .then(() => done(), done)
    return consumer.pipeTo(new Writable({ objectMode: true, write }), { signal })
  },
  transform: (consumer, handle, producer) =>
    consumer.transform(
      producer,
      async (record) => {
        await handle(record)
        return { topic: consumer.group, value: String(record.offset) }
      },
      { signal },
    ),
  queue: (queue, handle) => queue.run(handle, { signal }),
  watch: (source, handle) => follow(source, handle, { signal }),
  lock: (source, handle) =>
    follow(source, (record) => client.lock(source.group, () => handle(record), { signal, ttlMs }), {
      signal,
    }),
  election: (source, handle) =>
    client.election(source.group).campaign('me', (lock) => follow(source, handle, lock), { signal, ttlMs }),
}

/** Handles the keys `topic/offset` from the first, and stores its progress at each key with a value. */
async function follow({ group, topics: [topic] }, handle, { signal, token }) {
  const keys = client.keys()
  for await (const { changes } of keys.watch(`${topic}/`, { afterRevision: 0, signal })) {
    const offset = Number(changes[0].key.slice(topic.length + 1))
    await handle({ offset })
    if (changes[0].entry.value.length > 0)
      await keys.put(`done/${group}`, String(offset + 1), { signal, token })
  }
}

async function serve(kind) {
  const group = `${loop}-${kind}`
  const options = { group, topics: [{ busy: 'backlog', stuck: 'large' }[kind] ?? 'small'], from: 'beginning' }
  const handlerTimeoutMs = kind === 'stuck' ? 3000 : 300_000
  const isTransform = loop === 'transform'
  const exactlyOnce = isTransform ? { commit: 'manual', isolation: 'read_committed' } : {}
  const source = ['watch', 'lock', 'election'].includes(loop)
    ? options
    : loop === 'queue'
      ? client.queue(options)
      : client.consumer({ ...options, ...exactlyOnce, handlerTimeoutMs })
  const producer = isTransform
    ? client.producer({ transactionalId: group, transactionTimeoutMs: kind === 'slow' ? 2000 : 60_000 })
    : null
  while (!signal.aborted) {
    await LOOPS[loop](source, HANDLERS[kind], producer).catch(async (error) => {
      console.error(`${group} ended: ${error.message}`)
      if (!signal.aborted) await sleep(100)
    })
  }
}

await Promise.all(kinds.map(serve))
await client.close()
clearInterval(ticks)
clearInterval(reports)
