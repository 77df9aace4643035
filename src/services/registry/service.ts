/** The schema registry, over HTTP and over the Kafka protocol, and the validation of produced records against it. */
import { FORWARD_READ, FORWARD_WRITE, schemaRegistryApi, type RegistryParts } from './registry-api.ts'
import { respondAsRegistry } from './registry-endpoint.ts'
import { isRegistryPath } from './registry-routes.ts'
import { RegistryServer } from './registry-server.ts'
import { SchemaCoordination, schemasTopicSpec } from './schema-coordination.ts'
import { SchemaValidation } from './schema-validation.ts'
import type { ServicePorts } from '../../broker/service-ports.ts'
import type { ServiceDefinition } from '../../broker/service.ts'
import type { ChargedStateKind } from '../../broker/limits/state-accounts.ts'
import { registryShares } from './registry-shares.ts'

export const registryService: ServiceDefinition<
  RegistryParts & Pick<ServicePorts, 'schemaValidation'>,
  unknown,
  'SchemaRegistry'
> = {
  apis: { SchemaRegistry: schemaRegistryApi },
  calls: [FORWARD_READ, FORWARD_WRITE],
  topic: schemasTopicSpec,
  http: {
    hasPath: isRegistryPath,
    respond: (parts, ...request) => respondAsRegistry(parts?.schemas ?? null, ...request),
  },
  recovery: 'skips a range',
  create(env, node, recoveryCount) {
    const coordination = new SchemaCoordination(env, { ...node, recoveryCount })
    const schemas = new RegistryServer(env, { ...node, coordination })
    const kind: ChargedStateKind<string> = {
      sizeOf: (user) => schemas.bytesByOwner?.get(user) ?? 0,
      keys: () => schemas.bytesByOwner?.keys() ?? [],
    }
    return {
      parts: { schemas, schemaValidation: new SchemaValidation(env.clock, schemas) },
      coordinator: null,
      stateKinds: [kind],
      metrics: () => [],
      connect: ({ limits: { state, requests, responses, unsent } }) =>
        schemas.useBudgets(registryShares({ state, kind, requests, responses, unsent })),
      apply: (delta) => coordination.apply(delta),
      close() {
        schemas.close()
        coordination.close()
      },
    }
  },
}
