/**
 * The HTTP gateway: produce by POST, and topics as server-sent events. It stores nothing.
 *
 * @see docs/development/gateway-design.md
 */
import type { ServiceDefinition } from '../../broker/service.ts'
import { BrokerAccess, FIND_OFFSETS, FORWARD_PRODUCE, READ_RECORDS } from './broker-access.ts'
import { isGatewayPath, respondAsGateway } from './gateway-endpoint.ts'
import { Gateway } from './gateway.ts'

interface GatewayParts {
  /** Null until `connect`. A broker whose gateway is off still serves the reads of the others. */
  readonly http: { gateway: Gateway | null }
}

export const gatewayService: ServiceDefinition<GatewayParts, unknown, never> = {
  apis: {},
  calls: [READ_RECORDS, FIND_OFFSETS, FORWARD_PRODUCE],
  topic: null,
  http: {
    hasPath: isGatewayPath,
    respondAtGate: (parts, ...request) => respondAsGateway(parts?.http.gateway ?? null, ...request),
  },
  recovery: 'issues no numbers',
  create(env, node) {
    const http: GatewayParts['http'] = { gateway: null }
    return {
      parts: { http },
      coordinator: null,
      stateKinds: [],
      metrics: () => http.gateway?.metrics() ?? [],
      connect(services) {
        if (node.config.isGatewayEnabled)
          http.gateway = new Gateway(new BrokerAccess(services, node), env.random, node.onDefect)
      },
      apply: (delta) => http.gateway?.streams.apply(delta),
      drain: () => http.gateway?.stop(),
      whenDrained: () => http.gateway?.whenDrained() ?? null,
      close: () => http.gateway?.stop(),
    }
  },
}
