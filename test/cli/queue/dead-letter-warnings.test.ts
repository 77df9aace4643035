/** The warnings about a dead-letter topic that is compacted or taken away. */
import { expect, it, onTestFinished } from 'vitest'
import { Client, json, silentLogger } from '../../../src/index.ts'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
const COMPACTED = { 'cleanup.policy': 'compact' }
const createCompacted = (name) =>
  broker.client.admin().createTopics([{ name, partitions: 1, configs: COMPACTED }])

/** @returns How often the command printed the words. */
async function countWarnings(words, line, file = {}) {
  const { code, err } = await broker.millrace(line, JSON.stringify(file))
  expect(code, err).toBe(0)
  return err.split(words).length - 1
}

function listeningClient() {
  const events = []
  const logger = { ...silentLogger, warn: (_, { event }) => events.push(event) }
  const client = new Client({ bootstrap: broker.bootstrap, logger })
  onTestFinished(() => client.close())
  return { client, events }
}

it('each command warns once of a compacted topic, and the remedy in health keeps old dead letters', async () => {
  await createCompacted('failed')
  const file = { queues: [{ name: 'invoices', deadLetterTopic: 'failed' }] }
  for (const line of [
    'apply -f - --dry-run',
    'apply -f -',
    'apply -f -',
    'queue create invoices',
    'queue configure invoices --dead-letter-topic failed',
    'cluster health',
  ])
    expect(await countWarnings('failed is compacted', line, file), line).toBe(1)
  const { err } = await broker.millrace('cluster health')
  await broker.millrace(/`millrace (topic alter failed.*?)`/.exec(err)[1] + ' --yes')
  for (const line of ['apply -f -', 'cluster health'])
    expect(await countWarnings('compacted', line, file)).toBe(0)
  expect(await countWarnings('expire', 'queue create invoices')).toBe(0)
})

it('apply judges the policy that the file gives the topic', async () => {
  const withPolicy = (policy) => ({
    topics: [{ name: 'declared', configs: { 'cleanup.policy': policy } }],
    queues: [{ name: 'letters', deadLetterTopic: 'declared' }],
  })
  expect(await countWarnings('is compacted', 'apply -f - --dry-run', withPolicy('compact'))).toBe(1)
  await createCompacted('declared')
  expect(await countWarnings('is compacted', 'apply -f - --shorten-retention', withPolicy('delete'))).toBe(0)
})

it('apply warns when a file takes the topic away, and only then', async () => {
  await broker.millrace('queue create mails')
  const file = { queues: [{ name: 'mails', deadLetterTopic: '' }] }
  const counts = []
  for (const flags of [' --dry-run', '', ''])
    counts.push(await countWarnings('drops the jobs that fail', `apply -f -${flags}`, file))
  expect(counts).toEqual([1, 1, 0])
})

it.each(['createQueue', 'configureQueue'])('%s warns of both', async (method) => {
  const { client, events } = listeningClient()
  await createCompacted(`of-${method}`)
  for (const deadLetterTopic of [`of-${method}`, null, null])
    await client.admin()[method](method, { deadLetterTopic })
  expect(events).toEqual(['client.dead_letters_compacted', 'client.dead_letters_dropped'])
})

it('a consumer warns once when it copies records to a compacted topic', async () => {
  const { client, events } = listeningClient()
  await createCompacted('unreadable')
  const topic = await broker.createTopic(['{', '[', '1'].map((value) => ({ key: 'same', value })))
  const onDeserializeError = { deadLetterTopic: 'unreadable' }
  const consumer = client.consumer({
    topics: [topic],
    from: 'beginning',
    untilEnd: true,
    value: json(),
    onDeserializeError,
  })
  for await (const { value } of consumer) expect(value).toBe(1)
  await expect
    .poll(() => events.filter((event) => event === 'client.dead_letters_compacted'), { timeout: 10_000 })
    .toHaveLength(1)
})
