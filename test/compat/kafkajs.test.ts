/** kafkajs over TCP, and over WebSocket by our socket factory. */
import { testClient } from './support/capabilities.ts'
import { kafkajsClients } from './support/matrix-clients.ts'

for (const client of kafkajsClients()) testClient(client)
