/** librdkafka, old as Debian has it and new as PyPI does, in groups of both protocols. */
import { testClient } from './support/capabilities.ts'
import { librdkafkaClients } from './support/matrix-clients.ts'

for (const client of librdkafkaClients()) testClient(client)
