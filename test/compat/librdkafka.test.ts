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

// Its install script downloads a binary from GitHub, or builds with headers of nodejs.org: no registry of packages has either.
// The librdkafka in it is the one that runs above.
testClient({
  name: '@confluentinc/kafka-javascript',
  missing: 'its install script needs GitHub or nodejs.org; librdkafka itself runs by its binding for Python',
  open: () => {
    throw new Error('Cannot open @confluentinc/kafka-javascript: it is not installed')
  },
})
