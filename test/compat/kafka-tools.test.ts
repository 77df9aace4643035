/** Kafka's command-line tools as a client. */
import { KafkaToolsDriver } from './drivers/kafka-tools.ts'
import { kafkaMissing } from './kafka/kafka.ts'
import { testClient } from './support/capabilities.ts'

testClient({
  name: 'Kafka command-line tools',
  missing: kafkaMissing,
  hasSlowCommands: true,
  open: (settings) => new KafkaToolsDriver(settings),
})
