// A work queue with retries and dead letters. It adds four jobs, runs them, prints the one that kept failing, and exits.
//
// Arguments: [HOST:PORT]
//
//   node examples/work-queue.mjs
//   npx millrace queue list
//   npx millrace queue redrive mailer
import { Client, JobError } from 'millrace'

const client = new Client({ bootstrap: process.argv[2] ?? 'localhost:9092' })
const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

// Returning completes the job and throwing retries it. A crash can repeat a job, so handlers must be idempotent.
async function sendEmail({ value: { to }, deliveryCount }) {
  if (to.endsWith('.invalid')) throw new Error('no such domain')
  if (to.startsWith('busy') && deliveryCount === 1) throw new Error('mailbox busy')
  console.log(`Sent to ${to}`)
}

// The defaults retry for eight minutes, which is too long to watch.
const mailer = client.jobs('mailer', { deliveryLimit: 3, retryBackoffMs: 200, outcomes: true })

try {
  const recipients = [
    'nobody@example.invalid',
    'busy@example.com',
    'sales@example.com',
    'support@example.com',
  ]
  const jobs = await Promise.all(recipients.map((to) => mailer.add({ to })))

  const running = mailer.run(sendEmail, {
    concurrency: 4,
    signal: shutdown.signal,
    onError: (error, { value, deliveryCount }) =>
      console.log(`Attempt ${deliveryCount} for ${value.to}: ${error.message}`),
  })

  // A real worker only awaits `running`. This one stops when its jobs have ended.
  async function stopWhenDone() {
    const results = await Promise.allSettled(jobs.map((job) => job.result({ signal: shutdown.signal })))
    for (const [index, { reason }] of results.entries())
      if (reason instanceof JobError) console.log(`Gave up on ${recipients[index]}: ${reason.state}`)
    shutdown.abort()
  }
  await Promise.all([running, stopWhenDone()])
} finally {
  await client.close()
}
