// An order service. Its routes write orders to a topic, and its worker stores each order in a database that has an HTTP API.
// docs/applications/services.md explains it.
import type { FastifyInstance } from 'fastify'
import { ClientError, json, RejectError, text, type Client } from 'millrace'
import { z } from 'zod'

const Order = z.object({ id: z.string(), customer: z.string(), total: z.number() })
const order = json(Order)

const ORDERS = 'orders'
const DEAD_LETTERS = 'orders-dead-letters'

export function addOrderService(app: FastifyInstance, client: Client, databaseUrl: string) {
  // While no broker is up, a route responds with 503 after seconds instead of minutes.
  const sending = { value: order, lineTimeoutMs: 5000, deliveryTimeoutMs: 10_000 }
  const producer = client.producer(sending)
  const consumer = client.consumer({
    group: 'order-store',
    topics: [ORDERS],
    value: order,
  })

  app.post<{ Body: z.input<typeof Order> }>('/orders', ({ body }) =>
    producer.send({ topic: ORDERS, key: body.customer, value: body }),
  )

  // A route may also create its own producer or reader. Both are freed after the request.
  app.post<{ Body: z.input<typeof Order> }>('/refunds', ({ body }) =>
    client
      .producer(sending)
      .send({ topic: ORDERS, key: body.customer, value: { ...body, total: -body.total } }),
  )

  app.get('/dead-letters', async () => {
    const values: (string | null)[] = []
    const reader = client.consumer({ topics: [DEAD_LETTERS], untilEnd: true, value: text })
    for await (const { value } of reader.records({ signal: AbortSignal.timeout(10_000) })) values.push(value)
    return values
  })

  app.post('/pause', async () => consumer.pause())
  app.post('/resume', async () => consumer.resume())

  app.setErrorHandler((error, _request, reply) => {
    if (!(error instanceof ClientError)) return reply.send(error)
    return reply.code(error.code === 'CLIENT_BAD_FORMAT' ? 400 : 503).send({ error: error.message })
  })

  /** A record can arrive twice, so the write is idempotent. */
  async function store(value: z.output<typeof Order>, signal: AbortSignal): Promise<void> {
    const url = `${databaseUrl}/orders/${encodeURIComponent(value.id)}`
    const response = await fetch(url, { method: 'PUT', body: JSON.stringify(value), signal })
    await response.body?.cancel()
    if (response.status === 422) throw new RejectError('The database rejected the order')
    if (!response.ok) throw new Error(`The database responded with ${response.status}`)
  }

  /** Resolves when the signal has aborted, or the client has closed. */
  async function work(shutdown: AbortSignal): Promise<void> {
    while (!shutdown.aborted) {
      try {
        // `run` would create the dead-letter topic at its first failure, but a route reads it before that.
        const deadLetters = { name: DEAD_LETTERS, configs: { 'retention.ms': -1 } }
        await client.admin().createTopics([{ name: ORDERS, partitions: 12 }, deadLetters], {
          ifNotExists: true,
          signal: shutdown,
        })
        return await consumer.run(({ value }, { signal }) => value && store(value, signal), {
          signal: shutdown,
          drainTimeoutMs: 5000,
          // An outage of the database may last, so only a RejectError or an invalid record makes a dead letter.
          deliveryLimit: Infinity,
          retryBackoffMs: 100,
          retryBackoffMaxMs: 5000,
          deadLetterTopic: DEAD_LETTERS,
        })
      } catch (error) {
        if (error instanceof ClientError && error.code === 'CLIENT_ABORTED') return
        if (!(error instanceof ClientError && error.retriable)) throw error
        app.log.warn(error, 'No broker is available; trying again')
      }
    }
  }

  return { work }
}
