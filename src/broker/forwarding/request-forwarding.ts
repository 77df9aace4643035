/**
 * Any broker answers a WebSocket client: what another broker must answer is passed on to it. So one URL behind one load balancer
 * is enough for browsers, which reach no broker by itself.
 *
 *   client ──> this broker: who must answer? ── here ──> handler
 *                  │ another (the `route` of the API's declaration)
 *                  └─ Forward ──> that broker: handler, whatever it says ── answer ──> client
 *
 * Clients over TCP find leaders themselves, as everywhere with Kafka: nothing of theirs is passed on.
 *
 * Invariants:
 * - A request is passed on once at most: what another broker has passed on is answered here (forwarded-requests.ts).
 * - What one client waits for holds up no other, and what is passed on has the rights of a client alone (docs/development/faults.md X4).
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

  /** Answers a request of an API with `forwarding`, here or by another broker. @param here - Answers it here. */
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
