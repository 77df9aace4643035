/**
 * Forwards these requests to the active controller, whichever broker received them: CreateTopics, DeleteTopics, CreatePartitions,
 * AlterConfigs, IncrementalAlterConfigs (KIP-339), ElectLeaders (KIP-460), AlterPartitionReassignments and
 * ListPartitionReassignments (KIP-455), DescribeQuorum (KIP-595), AddRaftVoter and RemoveRaftVoter (KIP-853),
 * UnregisterBroker, DrainBroker.
 *
 * The response to a change is sent when the change is committed and applied on every live broker, so the
 * client's next request sees it.
 *
 * A topic is not rejected because the disk has no space for one of its logs. By then the topic is committed,
 * with its name and ID, and undoing that would need disk space too. The partition has no leader in Metadata
 * (LEADER_NOT_AVAILABLE) until its log can be opened, which is retried every few seconds
 * (docs/development/faults.md ST-8).
 */
import { liveBrokers } from '../../metadata/cluster-image.ts'
import type { ClientApiName, ResponseInputOf } from '../../protocol/apis.ts'
import type { ControllerApi } from '../cluster/controller-gateway.ts'
import type { BrokerServices, Handler } from '../services.ts'
import type { GrowingApi } from '../limits/metadata-growth.ts'

/** The timeout for a request that has none of its own, in ms. */
const TIMEOUT_MS = 30_000
/** The longest time that a request may wait for a controller, in ms. */
const TIMEOUT_MS_MAX = 300_000
/** The shortest timeout, in ms. Some clients request less time than a controller election takes. */
const TIMEOUT_MS_MIN = 1000

/** Returns a handler that forwards the request to the active controller. */
export function askController<A extends ControllerApi & ClientApiName>(api: A): Handler<A> {
  // The cast is safe: the decoded and the encodable form of a response have the same fields.
  return ({ controller }, request, { apiVersion }) =>
    controller.call(api, request, timeoutOf(request), apiVersion) as unknown as Promise<ResponseInputOf<A>>
}

/** As `askController`, for a request that adds partitions or configs to the metadata. */
export function askControllerToGrow<A extends GrowingApi & ClientApiName>(api: A): Handler<A> {
  const ask = askController(api)
  return (services, request, context) =>
    services.limits.growMetadata(
      api,
      request,
      context,
      () => ask(services, request, context) as Promise<ResponseInputOf<A>>,
    )
}

/**
 * The controller ID to advertise to clients. Clients know only brokers, so a live broker is advertised in place of a dedicated
 * controller.
 */
export function advertisedControllerId({ config, controller, image }: BrokerServices): number {
  const { dedicatedControllers } = image()
  const id = controller.leaderId ?? config.nodeId
  if (!dedicatedControllers.includes(id)) return id
  const live = liveBrokers(image())
  return (live.find((broker) => broker.id === config.nodeId) ?? live[0])?.id ?? -1
}

function timeoutOf(request: object): number {
  const named = 'timeoutMs' in request ? request.timeoutMs : null
  const timeoutMs = typeof named === 'number' ? named : TIMEOUT_MS
  return Math.max(TIMEOUT_MS_MIN, Math.min(timeoutMs, TIMEOUT_MS_MAX))
}
