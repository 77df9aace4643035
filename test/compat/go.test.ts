/** The Go clients: franz-go with both group protocols, two versions of Sarama, and kafka-go. */
import { testClient } from './support/capabilities.ts'
import { goClients } from './support/matrix-clients.ts'

for (const client of goClients()) testClient(client)
