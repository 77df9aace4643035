// An order service that commits each order together with its event, and never connects to a broker.
// It needs `npm install fastify pg zod`. docs/applications/outbox.md explains it.
//
//   DATABASE_URL=postgres://localhost/shop node examples/outbox/service.ts
//   curl localhost:3000/orders -H 'Content-Type: application/json' -d '{"id":"1","customer":"ada","total":12}'
import Fastify from 'fastify'
import { z } from 'zod'
import { addEvent, connect, inTransaction } from './database.ts'

const Name = z.string().regex(/^[\w.@-]{1,100}$/)
const Order = z.object({ id: Name, customer: Name, total: z.int32() })
type Order = z.output<typeof Order>

const pool = connect()

/** A caller that got no response can repeat its order, which makes no second event. */
function place(order: Order): Promise<'placed' | 'repeated' | 'conflict'> {
  const row = [order.id, order.customer, order.total]
  return inTransaction(pool, async (transaction) => {
    const inserted = await transaction.query(
      'INSERT INTO orders VALUES ($1, $2, $3) ON CONFLICT DO NOTHING',
      row,
    )
    if (inserted.rowCount === 0) {
      const same = await transaction.query(
        'SELECT FROM orders WHERE (id, customer, total) = ($1, $2, $3)',
        row,
      )
      return same.rowCount === 1 ? 'repeated' : 'conflict'
    }
    await addEvent(transaction, order.customer, { type: 'order-placed', ...order })
    return 'placed'
  })
}

const app = Fastify({ logger: { level: 'warn' } })
app.post('/orders', async ({ body, log }, reply) => {
  const { data: order, error } = Order.safeParse(body)
  if (error) return reply.code(400).send({ error: `Cannot read the order: ${z.prettifyError(error)}` })
  try {
    const outcome = await place(order)
    if (outcome === 'conflict')
      return reply.code(409).send({ error: 'Cannot place the order: another one has its ID' })
    return reply.code(outcome === 'placed' ? 201 : 200).send(order)
  } catch (cause) {
    log.error(cause)
    return reply.code(503).send({ error: 'Cannot confirm the order: the database failed. Send it again' })
  }
})
app.addHook('onClose', () => pool.end())
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void app.close())
console.log(`Listening on ${await app.listen({ port: Number(process.env['PORT'] ?? 3000) })}`)
