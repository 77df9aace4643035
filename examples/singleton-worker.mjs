// A worker of which only one instance writes at a time. Start three. Suspend the leader with Ctrl-Z until another takes over,
// and resume it with `fg`: the topic refuses its next write.
//
// Arguments: [HOST:PORT] [NAME] [TTL_MS]
//
//   node examples/singleton-worker.mjs
//   npx millrace tail ticks
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, FencedError } from 'millrace'

const [bootstrap = 'localhost:9092', name = `worker-${process.pid}`, ttlMs = '5000'] = process.argv.slice(2)
const client = new Client({ bootstrap })
const producer = client.producer()
const election = client.election('ticker')
const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

async function lead({ signal, token }) {
  console.log(`Leading with token ${token}`)
  while (!signal.aborted) {
    // The process can be suspended between any check of the signal and the write. That is what the token is for.
    await sleep(500)
    const { offset } = await producer.send({ topic: 'ticks', value: `${name} ${Date.now()}` }, { token })
    console.log(`Wrote tick ${offset}`)
  }
}

async function campaign() {
  while (!shutdown.signal.aborted) {
    console.log(`Campaigning as ${name}`)
    try {
      await election.campaign(name, lead, { ttlMs: Number(ttlMs), signal: shutdown.signal })
    } catch (error) {
      if (error instanceof FencedError || error.code === 'LOCK_LOST') console.log(error.message)
      else if (!shutdown.signal.aborted) throw error
    }
  }
}

async function observe() {
  for await (const leader of election.observe({ signal: shutdown.signal }))
    console.log(leader === null ? 'There is no leader' : `The leader is ${leader.value}`)
}

try {
  const topic = { name: 'ticks', partitions: 1, configs: { 'fencing.lock': election.name } }
  await client.admin().createTopics([topic], { ifNotExists: true })
  await Promise.all([campaign(), observe()])
} finally {
  await client.close()
}
