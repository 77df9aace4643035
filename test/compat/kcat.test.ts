/** kcat of Debian: librdkafka in C, as people use it in a shell. */
import { testClient } from './support/capabilities.ts'
import { kcatClient } from './support/matrix-clients.ts'

testClient(kcatClient())
