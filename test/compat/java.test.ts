/** Apache Kafka's own client in Java, in groups of both protocols. */
import { testClient } from './support/capabilities.ts'
import { javaClient } from './support/java-client.ts'

for (const protocol of ['classic', 'consumer'] as const)
  testClient({ name: `Java client, group.protocol=${protocol}`, protocol, ...javaClient })
