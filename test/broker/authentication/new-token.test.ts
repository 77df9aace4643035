/** After a denial, a client with a token function asks once for a new token. */
import { expect, it, onTestFinished } from 'vitest'
import { createToken } from '../../../src/index.ts'
import { Cluster } from '../../../src/testing.ts'
import { bearer, clientOf, SASL_SETTINGS, saslBroker, SECRET } from './support.ts'

const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' }

async function openPage(server = undefined) {
  server ??= (await saslBroker()).broker
  const admin = server.client().admin()
  await admin.createTopics(['lobby', 'team', 'news'].map((name) => ({ name, partitions: 3 })))
  await server
    .client()
    .producer()
    .sendAll(['lobby', 'team', 'news'].map((topic) => ({ topic, value: topic })))
  const page = {
    admin,
    count: 0,
    claims: { user: 'visitor', topics: ['lobby', 'news'], operations: ['READ'] },
  }
  const token = () => {
    page.count++
    return createToken({ secret: SECRET, ...page.claims })
  }
  page.client = clientOf(server.bootstrap, bearer(token))
  page.read = async (topic, options = {}) => {
    for await (const { value } of page.client.consumer({ topics: [topic], from: 'beginning', ...options }))
      return String(value)
  }
  expect(await page.read('lobby')).toBe('lobby')
  return page
}

it('reads and writes a new room at every broker, in order', async () => {
  const cluster = await Cluster.start({ settings: SASL_SETTINGS })
  onTestFinished(() => cluster.close())
  const page = await openPage(cluster)
  page.claims.topics.push('team')
  expect(await page.read('team')).toBe('team')
  page.claims.operations.push('WRITE')
  const producer = page.client.producer({ batchBytesMax: 1024 })
  for (const partition of [0, 1, 2]) {
    const sent = await Promise.all(
      Array.from({ length: 20 }, () => producer.send({ topic: 'team', partition, value: 'x'.repeat(900) })),
    )
    expect(sent.map(({ offset }) => offset - sent[0].offset)).toEqual([...sent.keys()])
  }
})

it('asks once for each denied call, and not for other calls', async () => {
  const page = await openPage()
  page.count = 0
  await expect(page.read('team')).rejects.toMatchObject(DENIED)
  expect(page.count).toBe(1)
  // The refresh names the denied topic too. Only the consumer's new connection needs a token.
  expect(await page.read('news')).toBe('news')
  expect(page.count).toBe(2)
  await expect(
    page.client.producer({ idempotent: false }).send({ topic: 'news', value: 'x' }),
  ).rejects.toMatchObject(DENIED)
  expect(page.count).toBe(3)
  page.claims.topics.push('team')
  expect(await page.read('team')).toBe('team')
})

it('reports the denial and keeps its session if the token function fails', async () => {
  const page = await openPage()
  page.claims.secret = 'short'
  await expect(page.read('team')).rejects.toMatchObject(DENIED)
  expect(await page.client.admin().listTopics()).toHaveLength(2)
})

it('reconnects if the new token names another user', async () => {
  const page = await openPage()
  Object.assign(page.claims, { user: 'member', topics: ['team'] })
  expect(await page.read('team')).toBe('team')
})

it('joins a group and writes a key that only the new token covers', async () => {
  const page = await openPage()
  Object.assign(page.claims, { groups: ['g'], topics: ['team'] })
  expect(await page.read('team', { group: 'g' })).toBe('team')
  Object.assign(page.claims, { topics: ['@keys/a'], operations: ['READ', 'WRITE'] })
  await page.client.keys().put('a', '1')
  expect(String((await page.client.keys().get('a')).value)).toBe('1')
})

it('does not repeat a request of which a part took effect', async () => {
  const page = await openPage()
  page.claims.operations.push('DELETE')
  await page.client.admin().deleteTopics(['news'])
  page.count = 0
  await expect(page.client.admin().deleteTopics(['lobby', 'team'])).rejects.toMatchObject(DENIED)
  expect(page.count).toBe(0)
})

it.each([true, false])(
  'writes each record once if only one topic of a request is denied (idempotent: %s)',
  async (idempotent) => {
    const page = await openPage()
    page.claims.topics.push('team')
    page.claims.operations.push('WRITE')
    const producer = page.client.producer({ idempotent, batchBytesMax: 1024 })
    const send = (topic) => producer.send({ topic, partition: 0, value: 'x'.repeat(900) })
    const starts = [await send('lobby'), await send('team')]
    // A denial makes the session lose a topic that the producer knows.
    page.claims.topics = ['lobby']
    await expect(page.client.admin().deleteTopics(['news'])).rejects.toMatchObject(DENIED)
    page.claims.topics.push('team')
    page.count = 0
    const rounds = await Promise.all(
      Array.from({ length: 10 }, () => Promise.all([send('lobby'), send('team')])),
    )
    expect(page.count).toBe(1)
    expect(rounds.map((sent) => sent.map(({ offset }, index) => offset - starts[index].offset - 1))).toEqual(
      rounds.map((_, index) => [index, index]),
    )
  },
)

it('commits a transaction in a new room', async () => {
  const page = await openPage()
  Object.assign(page.claims, { transactionalIds: ['t'], operations: ['READ', 'WRITE'] })
  await page.admin.createTopics([{ name: 'empty' }])
  const transaction = await page.client.producer({ transactionalId: 't' }).beginTransaction()
  await transaction.send({ topic: 'lobby', value: '1' })
  page.claims.topics.push('empty')
  await transaction.send({ topic: 'empty', value: '2' })
  await transaction.commit()
  expect(await page.read('empty')).toBe('2')
})
