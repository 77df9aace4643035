/** Kafka's command-line tools as a client. */
import { testClient } from './support/capabilities.ts'
import { kafkaTools } from './support/matrix-clients.ts'

testClient(kafkaTools())
