/** librdkafka, old as Debian has it and new as PyPI does, in groups of both protocols. */
import { testClient } from './support/capabilities.ts'
import { librdkafkaClient } from './support/librdkafka-client.ts'

const CLIENTS = [
  { name: 'librdkafka of Debian', variable: 'COMPAT_DEBIAN_PYTHON', protocol: 'classic' },
  { name: 'librdkafka', variable: 'COMPAT_PYTHON', protocol: 'classic' },
  { name: 'librdkafka, group.protocol=consumer', variable: 'COMPAT_PYTHON', protocol: 'consumer' },
] as const

for (const { name, variable, protocol } of CLIENTS)
  testClient({ name, protocol, ...librdkafkaClient(variable) })
