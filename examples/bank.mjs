// An event-sourced bank. Run any number of tellers: each takes commands from a topic, and appends one event for each. No account
// is overdrawn and no command counts twice, because an event is appended only if its account has not changed since the teller read
// it. Tellers hold no lock, and conflict only when they change one account at the same time.
//
// Arguments: [HOST:PORT]
//
//   node examples/bank.mjs &
//   echo '{"id":"c-1","account":"ada","amount":100}' | npx millrace produce bank-commands
import { Client, ClientError, json, KeyConflictError } from 'millrace'

const [bootstrap = 'localhost:9092'] = process.argv.slice(2)
const [commands, events] = ['bank-commands', 'bank-events']
const client = new Client({ bootstrap })
const shutdown = new AbortController()
const { signal } = shutdown
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => shutdown.abort())

const balances = new Map()
// Commands are delivered at least once. A real bank would forget old IDs, and start from a snapshot.
const handled = new Set()

function apply({ key: account, value: { command, amount, isAccepted } }) {
  handled.add(command)
  if (isAccepted) balances.set(account, (balances.get(account) ?? 0) + amount)
}

async function attempt(table, producer, { id, account, amount }) {
  const { value: lastEvent, partition, nextOffset } = table.row(account)
  const event = { command: id, amount, isAccepted: (balances.get(account) ?? 0) + amount >= 0 }
  try {
    const record = { topic: events, partition, key: account, value: event }
    const delivery = await producer.send(record, { keyUnchangedSince: nextOffset, signal })
    // Otherwise this teller's next command for the account would conflict with this one.
    await table.waitFor(delivery, { signal })
  } catch (error) {
    if (!(error instanceof KeyConflictError)) throw error
    await table.waitFor({ partition, nextOffset: error.retryOffset }, { signal })
    // A leader also refuses a teller that has fallen far behind, even if the account is unchanged.
    if (!handled.has(id))
      console.log(`${table.get(account) === lastEvent ? 'Retry' : 'Conflict'} on ${account}`)
  }
}

async function handle(table, producer, command) {
  while (!handled.has(command.id)) {
    await attempt(table, producer, command).catch((error) => {
      // After an outage or an unknown outcome, the condition makes it safe to send again.
      if (!(error instanceof ClientError && /TIMED_OUT|UNKNOWN$/.test(error.code))) throw error
    })
  }
}

function parseCommand(bytes) {
  const command = JSON.parse(String(bytes))
  const { id, account, amount } = command
  if (typeof id === 'string' && typeof account === 'string' && Number.isSafeInteger(amount)) return command
  throw new Error('expected { id, account, amount }')
}

try {
  const topics = [
    { name: commands, partitions: 6 },
    { name: events, partitions: 3, configs: { 'key.condition.enable': true, 'retention.ms': -1 } },
  ]
  await client.admin().createTopics(topics, { ifNotExists: true, signal })
  const table = client.table({ topic: events, value: json(), onChange: apply })
  await table.ready({ signal })
  const producer = client.producer({ value: json() })
  const consumer = client.consumer({
    group: 'tellers',
    topics: [commands],
    value: { deserialize: parseCommand },
    onDeserializeError: 'skip',
  })
  console.log(`Open, with ${balances.size} accounts`)
  for await (const { records } of consumer.batches({ signal }))
    await Promise.all(records.map(({ value }) => handle(table, producer, value)))
} catch (error) {
  if (!signal.aborted) throw error
} finally {
  await client.close()
}
