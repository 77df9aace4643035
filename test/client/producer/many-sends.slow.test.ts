/** More waiting sends than a function call takes arguments. */
import { expect, it } from 'vitest'
import { startBroker } from '../../../src/testing.ts'

function sendMany(sink, count) {
  const tally = { acknowledged: 0 }
  const note = () => tally.acknowledged++
  // A failure shows in the tally. The test runner would take minutes to report so many unhandled rejections.
  const ignore = () => undefined
  for (let index = 0; index < count; index++) void sink.send({ topic: 'rows', value: 'x' }).then(note, ignore)
  return tally
}

it('close() delivers 200,000 sends that wait for metadata', async () => {
  await using broker = await startBroker({ listens: false })
  const client = broker.client()
  const tally = sendMany(client.producer(), 200_000)
  await client.close()
  expect(tally.acknowledged).toBe(200_000)
})

it('a transaction commits 150,000 sends that wait for metadata', async () => {
  await using broker = await startBroker({ listens: false })
  await using client = broker.client()
  const tally = await client
    .producer({ transactionalId: 'import' })
    .transaction((tx) => sendMany(tx, 150_000))
  expect(tally.acknowledged).toBe(150_000)
})
