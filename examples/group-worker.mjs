// A worker in a consumer group. Start several, and they share the partitions of the topic `orders`.
//
// Arguments: [HOST:PORT]
//
//   node examples/group-worker.mjs
//   echo 'order-1:{"amount":25}' | npx millrace produce orders -k :
import { Client, json } from 'millrace'

const client = new Client({ bootstrap: process.argv[2] ?? 'localhost:9092' })
const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

// A record is committed after its handler resolves. A crash can repeat records, so handlers must be idempotent.
async function bill({ key, value }) {
  console.log(`Billed ${key}: ${value.amount}`)
}

try {
  await client.admin().createTopics([{ name: 'orders', partitions: 3 }], { ifNotExists: true })
  const consumer = client.consumer({
    group: 'billing',
    topics: ['orders'],
    value: json(),
    onAssigned: (partitions) => console.log(`Assigned ${partitions.length} partitions`),
  })
  await consumer.run(bill, { signal: shutdown.signal })
} finally {
  await client.close() // Leaves the group, so that the other workers take over immediately.
}
