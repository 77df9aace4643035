/**
 * Combines service definitions, and lets the compiler check that each service's dependencies are present and that every API has a
 * declaration.
 */
import type { DeclaredCall } from '../broker/calls/peer-call.ts'
import { nodeCalls, nodePeerApis } from '../broker/dispatch/peer-apis.ts'
import type { ApiDeclarations } from '../broker/handlers/api-declaration.ts'
import { ApiTable } from '../broker/handlers/api-table.ts'
import { nodeApis } from '../broker/handlers/node-apis.ts'
import type { ServicePorts } from '../broker/service-ports.ts'
import type { NodeParts, Service, ServiceDefinition } from '../broker/service.ts'
import { countLosses } from '../controller/recovered-image.ts'
import type { Env } from '../env/index.ts'
import type { ClientApiName } from '../protocol/apis.ts'

/** The type of any definition in the complete list, where all dependencies are available. */
type Listed = ServiceDefinition<ServicePorts, unknown, never>

export interface ServiceSet {
  readonly definitions: readonly Listed[]
  readonly apis: ApiTable
  readonly calls: readonly DeclaredCall<never>[]
  /** @returns The services in list order, and the combined parts that they provide. */
  create(
    env: Env,
    node: NodeParts,
  ): { readonly services: readonly Service<object>[]; readonly parts: ServicePorts }
}

export interface ServiceList<Parts, Apis> {
  /** Adds a service to the list. It can use the parts of the services before it. */
  with<Own, OwnApis extends ClientApiName = never>(
    definition: ServiceDefinition<Own, Parts, OwnApis>,
  ): ServiceList<Parts & Own, Apis | OwnApis>
  readonly complete: [Parts, ClientApiName] extends [ServicePorts, Apis | keyof typeof nodeApis]
    ? () => ServiceSet
    : { readonly undeclaredApis: Exclude<ClientApiName, Apis | keyof typeof nodeApis> }
}

export function serviceList(definitions: readonly Listed[] = []): ServiceList<unknown, never> {
  const list = {
    with: (definition: Listed) => serviceList([...definitions, definition]),
    complete: () => setOf(definitions),
  }
  return list as unknown as ServiceList<unknown, never>
}

function setOf(definitions: readonly Listed[]): ServiceSet {
  const declarations = definitions.reduce((all, { apis }) => ({ ...all, ...apis }), nodeApis)
  const calls = [...nodeCalls, ...definitions.flatMap((definition) => definition.calls)]
  return {
    definitions,
    calls,
    apis: new ApiTable(declarations as ApiDeclarations<ClientApiName>, [
      nodePeerApis,
      ...calls.map(({ connection, api, handle }) => ({ [connection]: { [api]: handle } })),
    ]),
    create(env, node) {
      const parts = {} as ServicePorts
      const services = definitions.map((definition) => {
        const sources = { ...node, ...parts }
        const topic = definition.topic?.(node.config).name ?? ''
        const service =
          definition.recovery === 'skips a range'
            ? definition.create(env, sources, () => countLosses(node.image(), topic))
            : definition.create(env, sources)
        Object.assign(parts, service.parts)
        return service
      })
      return { services, parts }
    },
  }
}
