/**
 * The HTTP gateway: produce by POST, and topics as server-sent events. It stores nothing.
 *
 * @see docs/development/gateway-design.md
 */
import type { ServiceDefinition } from '../../broker/service.ts'
import { BrokerLinks } from './broker-links.ts'
import { isGatewayPath, respondAsGateway } from './gateway-endpoint.ts'
import { Gateway } from './gateway.ts'

interface GatewayParts {
  /** Both are null until `connect`. A broker whose gateway is off still serves the reads of the others. */
  readonly http: { links: BrokerLinks | null; gateway: Gateway | null }
}

export const gatewayService: ServiceDefinition<GatewayParts, unknown, never> = {
  apis: {},
  peerApis: {
    forward: {
      Fetch: ({ http }, request, from) => http.links!.serveRead('Fetch', request, from),
      ListOffsets: ({ http }, request, from) => http.links!.serveRead('ListOffsets', request, from),
    },
  },
  topic: null,
  http: {
    hasPath: isGatewayPath,
    respondAtGate: (parts, ...request) => respondAsGateway(parts?.http.gateway ?? null, ...request),
  },
  recovery: 'issues no numbers',
  create(env, node) {
    const http: GatewayParts['http'] = { links: null, gateway: null }
    return {
      parts: { http },
      coordinator: null,
      stateKinds: [],
      metrics: () => http.gateway?.metrics() ?? [],
      connect(services) {
        http.links = new BrokerLinks(services, node)
        if (node.config.isGatewayEnabled) http.gateway = new Gateway(http.links, env.random, node.onDefect)
      },
      apply: (delta) => http.gateway?.streams.apply(delta),
      drain: () => http.gateway?.stop(),
      whenDrained: () => http.gateway?.whenDrained() ?? null,
      close() {
        http.gateway?.stop()
        http.links?.close()
      },
    }
  },
}
