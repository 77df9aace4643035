/** Clients in Python that share no code with librdkafka: kafka-python and aiokafka. */
import { testClient } from './support/capabilities.ts'
import { pythonClients } from './support/matrix-clients.ts'

for (const client of pythonClients()) testClient(client)
