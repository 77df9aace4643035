/**
 * Lets any broker serve a WebSocket client, by forwarding the requests that another broker must handle. One
 * URL behind one load balancer is therefore enough for browsers, which cannot reach individual brokers.
 *
 *   client ──> this broker: whose request? ──── here ──> handler
 *                  │ another (the `route` of the API's declaration)
 *                  └─ Forward ──> that broker: handler ── response ──> client
 *
 * Clients over TCP find the leaders themselves, as usual in Kafka. Their requests are never forwarded.
 *
 * Invariants:
 * - A request is forwarded at most once: a request that another broker has forwarded is handled here
 *   (forwarded-requests.ts).
 * - One client's waiting request delays no other client, and a forwarded request has only the rights of a
 *   client (docs/development/faults.md X4).
 */
import { ByteBudget } from '../../rpc/byte-budget.ts'
import type { Peers } from '../../rpc/peers.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import { ForwardedFetchBudget } from './response-budget.ts'
import {
  ForwardingClient,
  type AnyResponse,
  type ForwardableCall,
  type ForwardingPorts,
} from './forwarding-client.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { RoutePorts } from '../handlers/routes.ts'
import { serveLocally } from '../handlers/serve-request.ts'
import { GROUP_KEY_TYPE } from '../coordinator/coordinator-kind.ts'

/** The limit on the requests that are still being forwarded for closed connections. They pile up while another broker stalls. */
const OUTLIVING_BYTES_MAX = 16 * 2 ** 20

/** Creates a broker's forwarding, and the services with which it handles the requests that other brokers forward. */
export function forwardingBetween(services: BrokerServices, peers: Peers) {
  const { config, image, partitions } = services
  const findCoordinatorOf = (keyType: number, key: string): number | null =>
    services.coordinators.get(keyType)?.find(key) ?? null
  const route = {
    nodeId: config.nodeId,
    image,
    partitions,
    findCoordinator: (groupId: string) => findCoordinatorOf(GROUP_KEY_TYPE, groupId),
    findCoordinatorOf,
    hasSharedAddress: config.webSocketAddress !== null,
  }
  const routeFor = (context: RequestContext, api: string): RoutePorts => {
    const access = services.authorizer.accessOf(context, api)
    return access === null
      ? route
      : { ...route, isHidden: (topic) => access.operations('TOPIC', topic) === 0 }
  }
  return {
    forwarded: { ...services, responseBudget: peers.forwardResponseBudget },
    forwarding: new RequestForwarding({
      serveLocally,
      acquire: (nodeId, kind, signal, user) => peers.forwards.acquire(nodeId, kind, signal, user),
      targetOf: ({ api, header, body, context }) =>
        api.forwarding?.route(routeFor(context, api.name), body, header.apiVersion) ?? null,
      partsOf: ({ api, body, context }) =>
        api.forwarding?.fanOut?.split(routeFor(context, api.name), body) ?? null,
      fetchBudget: new ForwardedFetchBudget(config.responseBytesMax),
      outlivingBudget: new ByteBudget(OUTLIVING_BYTES_MAX),
    }),
  }
}

export class RequestForwarding {
  readonly #ports: ForwardingPorts
  readonly #clients = new WeakMap<ServerChannel, ForwardingClient>()

  constructor(ports: ForwardingPorts) {
    this.#ports = ports
  }

  /** Handles a request of an API that declares `forwarding`, on this broker or by forwarding it. */
  handle(call: ForwardableCall): AnyResponse | Promise<AnyResponse> {
    let client = this.#clients.get(call.channel)
    if (client === undefined) {
      client = new ForwardingClient(this.#ports, call.channel)
      this.#clients.set(call.channel, client)
    }
    return client.handle(call)
  }
}
