// Runs the order service. It needs `npm install fastify zod`.
//
//   DATABASE_URL=http://localhost:5984 node examples/service/main.ts
//   curl localhost:3000/orders -H 'Content-Type: application/json' -d '{"id":"1","customer":"ada","total":12}'
import Fastify from 'fastify'
import { Client } from 'millrace'
import { addOrderService } from './service.ts'

const { BOOTSTRAP = 'localhost:9092', DATABASE_URL, PORT = '3000', LOG_LEVEL = 'info' } = process.env
if (DATABASE_URL === undefined) throw new Error('Cannot start: set DATABASE_URL')

const shutdown = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shutdown.abort())

const app = Fastify({ logger: { level: LOG_LEVEL } })
const client = new Client({ bootstrap: BOOTSTRAP, logger: app.log, closeTimeoutMs: 5000 })
const service = addOrderService(app, client, DATABASE_URL)
// A connection that is kept alive after its last response would hold up `app.close()`.
app.addHook('onSend', async (_request, reply) => {
  if (shutdown.signal.aborted) reply.header('connection', 'close')
})
let closing: Promise<unknown> | undefined
try {
  await app.listen({ port: Number(PORT) })
  // Requests and handlers end at the same time, so their waits do not add up.
  shutdown.signal.addEventListener('abort', () => (closing = app.close()))
  await service.work(shutdown.signal)
} finally {
  await (closing ?? app.close()) // Requests in progress can still send.
  await client.close() // Leaves the group, so that the other instances take over at once.
}
