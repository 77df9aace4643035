// An event-sourced account that cannot be overdrawn, however many processes change it at once. It needs no lock: an event is
// appended only at the offset up to which its writer has read.
//
// Arguments: AMOUNT [HOST:PORT]
//
//   node examples/account.mjs 100
//   for n in 1 2 3 4; do node examples/account.mjs -30 & done; wait
import { Client, json, OffsetConflictError } from 'millrace'

const [amountText, bootstrap = 'localhost:9092'] = process.argv.slice(2)
const amount = Number(amountText)
if (!Number.isSafeInteger(amount)) {
  console.error('Usage: node examples/account.mjs AMOUNT [HOST:PORT], with a negative amount to withdraw')
  process.exit(2)
}

const topic = 'account'
const client = new Client({ bootstrap })

async function readAccount() {
  const account = { balance: 0, nextOffset: 0 }
  const consumer = client.consumer({ topics: [topic], untilEnd: true, value: json() })
  for await (const { offset, value } of consumer) {
    account.balance += value.amount
    account.nextOffset = offset + 1
  }
  await consumer.close()
  return account
}

try {
  const configs = { 'conditional.append.enable': true, 'retention.ms': -1 }
  await client.admin().createTopics([{ name: topic, partitions: 1, configs }], { ifNotExists: true })
  const producer = client.producer({ value: json() })
  for (;;) {
    const { balance, nextOffset } = await readAccount()
    if (balance + amount < 0) {
      console.log(`Refused: the balance is ${balance}`)
      process.exitCode = 1
      break
    }
    try {
      await producer.send({ topic, value: { amount } }, { expectedOffset: nextOffset })
      console.log(`Balance: ${balance + amount}`)
      break
    } catch (error) {
      // Any other error may have left the event in the log, so only a conflict is safe to retry.
      if (!(error instanceof OffsetConflictError)) throw error
      console.log(`Another writer came first; the account is at offset ${error.currentOffset}`)
    }
  }
} finally {
  await client.close()
}
