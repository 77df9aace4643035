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
import type { Exchange, ServerChannel } from '../../rpc/server-channel.ts'
import { AnswerRoom } from './response-budget.ts'
import { ForwardingClient } from './forwarding-client.ts'
import type { Answer, ClientRequest, ForwardingPorts, Passage } from './forwarding-client.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { RoutePorts } from '../handlers/routes.ts'
import type { ApiTable } from '../handlers/api-table.ts'
import { GROUP_KEY_TYPE } from '../coordinator/coordinator-kind.ts'

/** Bounds what clients that connect, write and close can leave behind while another broker stalls. */
const OUTLIVING_BYTES_MAX = 16 * 2 ** 20

/** What a broker of a cluster forwards with, both ways. */
export function forwardingBetween(services: BrokerServices, peers: Peers, apis: ApiTable) {
  const { clock, config, image, partitions } = services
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
      clock,
      services,
      apis,
      acquire: (nodeId, kind, signal, user) => peers.forwards.acquire(nodeId, kind, signal, user),
      answererOf: ({ name, header, body }, context) =>
        apis.get(name).forwarding?.route(routeFor(context, name), body, header.apiVersion) ?? null,
      partsOf: ({ name, body }, context) =>
        apis.get(name).forwarding?.fanOut?.split(routeFor(context, name), body) ?? null,
      answerRoom: new AnswerRoom(config.responseBytesMax),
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

  /**
   * Handles a request of an API that declares `forwarding`, on this broker or by forwarding it.
   *
   * @param here - Handles the request on this broker.
   */
  handle(
    request: ClientRequest,
    exchange: Exchange,
    context: RequestContext,
    here: Passage['here'],
  ): Answer | Promise<Answer> {
    if (context.transport !== 'websocket') return here()
    const { channel, frame } = exchange
    let client = this.#clients.get(channel)
    if (client === undefined) {
      client = new ForwardingClient(this.#ports, channel)
      this.#clients.set(channel, client)
    }
    return client.handle({ request, frame, context, here })
  }
}
