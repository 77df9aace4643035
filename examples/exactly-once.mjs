// Writes exactly one invoice per order, even if workers or brokers crash. Start several, each with its own name.
//
// Arguments: [HOST:PORT] [NAME]
//
//   node examples/exactly-once.mjs
//   echo 'order-1:{"quantity":2,"price":25}' | npx millrace produce orders -k :
//   npx millrace consume invoices
import { Client, json } from 'millrace'

const [bootstrap = 'localhost:9092', name = 'worker-1'] = process.argv.slice(2)
const client = new Client({ bootstrap })
const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

// This runs again if its transaction aborts. Only the returned records are covered, so it must have no other side effects.
function invoice({ key, value }) {
  return { topic: 'invoices', key, value: { total: value.quantity * value.price } }
}

try {
  const topics = ['orders', 'invoices'].map((topic) => ({ name: topic, partitions: 3 }))
  await client.admin().createTopics(topics, { ifNotExists: true })
  const consumer = client.consumer({
    group: 'invoicing',
    topics: ['orders'],
    commit: 'manual',
    value: json(),
    onAssigned: (partitions) => console.log(`Assigned ${partitions.length} partitions`),
  })
  // A worker that restarts under the same ID aborts its unfinished transaction at once, instead of after the timeout.
  const producer = client.producer({ transactionalId: `invoicing-${name}`, value: json() })
  await consumer.transform(producer, invoice, { signal: shutdown.signal })
} finally {
  await client.close()
}
