/** Apache Kafka's own client in Java, in groups of both protocols. */
import { testClient } from './support/capabilities.ts'
import { javaClients } from './support/matrix-clients.ts'

for (const client of javaClients()) testClient(client)
