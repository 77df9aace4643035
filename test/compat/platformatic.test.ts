/** @platformatic/kafka, in groups of both protocols. */
import { testClient } from './support/capabilities.ts'
import { platformaticClients } from './support/matrix-clients.ts'

for (const client of await platformaticClients()) testClient(client)
