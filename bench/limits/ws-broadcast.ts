/**
 * A bare `ws` server that sends the body of each POST to all its clients: the baseline of the `gateway` workload.
 *
 * It is a program, not a task: a worker has loaded every task, and subscribers would fit into the memory that this left free.
 */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import process from 'node:process'
import { buffer } from 'node:stream/consumers'
import { WebSocketServer } from 'ws'

const server = createServer((request, response) => {
  void buffer(request).then((body) => {
    for (const client of webSockets.clients) client.send(body)
    response.end()
  })
})
const webSockets = new WebSocketServer({ server })
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port))
process.on('disconnect', () => process.exit(0))
