// A work queue with retries and dead letters. It sends four jobs, runs them, prints the one that kept failing, and exits.
//
// Arguments: [HOST:PORT]
//
//   node examples/work-queue.mjs
//   npx millrace queue list
//   npx millrace queue redrive mailer
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, json } from 'millrace'

const client = new Client({ bootstrap: process.argv[2] ?? 'localhost:9092' })
const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

// Returning accepts the record and throwing retries it. A crash can repeat a record, so handlers must be idempotent.
async function sendEmail({ value: { to }, deliveryCount }) {
  if (to.endsWith('.invalid')) throw new Error('no such domain')
  if (to.startsWith('busy') && deliveryCount === 1) throw new Error('mailbox busy')
  console.log(`Sent to ${to}`)
}

try {
  const admin = client.admin()
  // The defaults retry for eight minutes, which is too long to watch.
  await admin.createQueue('mailer', { topic: 'emails', deliveryLimit: 3, retryBackoffMs: 200 })

  const recipients = [
    'nobody@example.invalid',
    'busy@example.com',
    'sales@example.com',
    'support@example.com',
  ]
  await client
    .producer({ value: json() })
    .sendAll(recipients.map((to) => ({ topic: 'emails', value: { to } })))

  const queue = client.queue({ group: 'mailer', topics: ['emails'], value: json() })
  const running = queue.run(sendEmail, {
    concurrency: 4,
    signal: shutdown.signal,
    onError: (error, { value, deliveryCount }) =>
      console.log(`Attempt ${deliveryCount} for ${value.to}: ${error.message}`),
  })

  // A real worker only awaits `running`. This one stops when the queue is empty.
  async function stopWhenEmpty() {
    await queue.ready()
    while (!shutdown.signal.aborted && (await admin.describeQueues(['mailer']))[0].depth !== 0)
      await sleep(100)
    shutdown.abort()
  }
  await Promise.all([running, stopWhenEmpty()])

  for (const { value, deliveryCount } of await admin.listDeadLetters('mailer'))
    console.log(`Dead letter after ${deliveryCount} deliveries: ${value}`)
} finally {
  await client.close()
}
