/** Administrative calls in which very many items fail. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { SimCluster } from '../../../src/sim/sim-cluster.ts'

const cluster = new SimCluster({ settings: { 'offsets.topic.num.partitions': '1' } })
const NAMES = Array.from({ length: 2000 }, (_, index) => `name-${index}`)
const errorOf = (call) => cluster.run(call.catch((error) => error))
let client

beforeAll(async () => {
  await cluster.begun()
  client = cluster.client('app')
  await errorOf(client.admin().describeGroups(['first']))
})
afterAll(() => cluster.run(client.close()))

it.each(['describeGroups', 'deleteGroups'])('%s attempts no further group after an abort', async (method) => {
  const controller = new AbortController()
  const call = client.admin()[method](NAMES, { signal: controller.signal })
  controller.abort()
  const { code, failures } = await errorOf(call)
  expect(code).toBe('CLIENT_ABORTED')
  expect(failures.map(({ item }) => item)).toEqual(NAMES)
  // Each attempt creates an error of its own.
  expect(new Set(failures.map(({ error }) => error)).size).toBeLessThan(100)
})

it('attempts no further group after the client has closed', async () => {
  const own = cluster.client('closing')
  await cluster.run(own.admin().listTopics())
  const call = own.admin().describeGroups(NAMES)
  const [{ failures }] = await cluster.run(Promise.all([call.catch((error) => error), own.close()]))
  expect(failures).toHaveLength(NAMES.length)
  expect(failures.at(-1).error.code).toBe('CLIENT_CLOSED')
  expect(new Set(failures.map(({ error }) => error)).size).toBeLessThan(100)
})

it('names the first 100 failures in the message, and lists them all', async () => {
  const { code, message, failures } = await errorOf(client.admin().deleteTopics(NAMES))
  expect(code).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  expect(failures).toHaveLength(NAMES.length)
  expect(message.match(/name-\d+: /g)).toHaveLength(100)
  expect(message).toMatch(/: 2000 failed: .*; and 1900 more$/)
})
