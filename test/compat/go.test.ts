/** The Go clients: franz-go with both group protocols, two versions of Sarama, and kafka-go. */
import { testClient } from './support/capabilities.ts'
import { goClient } from './support/go-client.ts'

testClient({ name: 'franz-go', ...goClient('franz') })
testClient({ name: 'franz-go, ServerSideBalancer', protocol: 'consumer', ...goClient('franz') })
testClient({ name: 'Sarama', ...goClient('sarama') })
testClient({ name: 'Sarama 1.43', ...goClient('sarama-1.43') })
testClient({
  name: 'kafka-go',
  cannot: { idempotence: 'it has no idempotent producer' },
  ...goClient('kafkago'),
})
