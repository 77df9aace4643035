/** `--filter` on keys and values that have a schema. */
import { expect, it } from 'vitest'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
const { millrace } = broker
const offsets = async (line) => (await millrace(`${line} -e -f %o`)).out.replaceAll('\n', '')

const SCHEMAS = {
  AVRO: JSON.stringify({ type: 'record', name: 'Payment', fields: [{ name: 'orderId', type: 'int' }] }),
  JSON: JSON.stringify({ type: 'object', properties: { orderId: { type: 'integer' } } }),
  PROTOBUF: 'syntax = "proto3"; message Payment { int32 orderId = 1; }',
}

async function createPayments(type) {
  const topic = await broker.createTopic()
  const schemas = broker.client.schemas()
  const producer = broker.client.producer({
    key: await schemas.serde({ subject: `${topic}-key`, type: 'AVRO', schema: '"string"' }),
    value: await schemas.serde({ subject: `${topic}-value`, type, schema: SCHEMAS[type] }),
  })
  await producer.sendAll(
    [122, 123, 124].map((orderId) => ({ topic, key: `k${orderId}`, value: { orderId } })),
  )
  await producer.close()
  return topic
}

it.each(Object.keys(SCHEMAS))('compares the decoded form of %s', async (type) => {
  const topic = await createPayments(type)
  for (const command of [`consume ${topic} --decode`, `consume ${topic}`, `tail ${topic} --decode`]) {
    expect(await offsets(`${command} --filter value.orderId=123`)).toBe('1')
    expect(await offsets(`${command} --filter value.orderId!=123`)).toBe('02')
    if (!command.endsWith('--decode')) continue
    expect(await offsets(`${command} --filter value~:124`)).toBe('2')
    expect(await offsets(`${command} --filter key=k122`)).toBe('0')
  }
  expect(await offsets(`tail ${topic} --from earliest --filter value.orderId=123`)).toBe('1')
  expect((await millrace(`consume ${topic} -e --filter value.orderId=123`)).out[0]).toBe('\0')
})

it('says so when it has to compare bytes', async () => {
  const refused = await millrace(
    `consume ${await createPayments('AVRO')} -e --no-decode --filter value.orderId=123`,
  )
  expect([refused.out, refused.err.match(/seems to have a schema/g).length]).toEqual(['', 1])
  const unknown = await broker.createTopic([{ value: new Uint8Array([0, 0, 0, 99, 99, 1]) }])
  expect((await millrace(`consume ${unknown} -e --filter value.orderId=123`)).err).toContain(
    'filtering offset 0',
  )
})

it('compares a whole key or value as bytes in a pipe, as release 0.6.0 does', async () => {
  const topic = await createPayments('AVRO')
  const { out, err } = await millrace(`consume ${topic} -e --filter value~orderId`)
  expect([out, err.includes('--decode')]).toEqual(['', true])
  expect(await offsets(`consume ${topic} --filter key!=k122`)).toBe('012')
})

it('stops asking the registry about binary values that only look as if they had a schema', async () => {
  const topic = await broker.createTopic(
    Array.from({ length: 200 }, (_, index) => ({ value: new Uint8Array([0, 0, 9, 0, index, 1]) })),
  )
  expect((await millrace(`consume ${topic} -e --filter value.id=1`)).err).toContain(
    '100 schema IDs are unknown',
  )
})
