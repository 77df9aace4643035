/**
 * ListConfigResources (API key 74): names of the resources of a kind that can have settings (KIP-1142). Version 0 asks
 * for client-metrics resources.
 */
import type {
  ListConfigResourcesRequest,
  ListConfigResourcesResponseInput,
} from '../../../protocol/messages/list-config-resources.ts'
import {
  BROKER_RESOURCE,
  CLIENT_METRICS_RESOURCE,
  GROUP_RESOURCE,
  resourceOfKey,
  TOPIC_RESOURCE,
} from '../../../metadata/cluster-image.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { BROKER_LOGGER_RESOURCE } from '../../config/broker-loggers.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { onCluster } from './cluster-rules.ts'
import { BY_STATE } from '../api-limits.ts'

const KNOWN_TYPES: readonly number[] = [
  TOPIC_RESOURCE,
  BROKER_RESOURCE,
  BROKER_LOGGER_RESOURCE,
  CLIENT_METRICS_RESOURCE,
  GROUP_RESOURCE,
]

export const listConfigResourcesApi = anyBroker<'ListConfigResources'>(
  onCluster('DESCRIBE_CONFIGS', () => ({
    ...CLUSTER_DENIED,
    configResources: [],
  })),
  handleListConfigResources,
  {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  },
)

export function handleListConfigResources(
  services: BrokerServices,
  request: ListConfigResourcesRequest,
  context: RequestContext,
): ListConfigResourcesResponseInput {
  const asked = context.apiVersion === 0 ? [CLIENT_METRICS_RESOURCE] : request.resourceTypes
  if (!asked.every((type) => KNOWN_TYPES.includes(type))) {
    return { errorCode: errorCode('UNSUPPORTED_VERSION'), configResources: [] }
  }
  const types = new Set(asked.length === 0 ? KNOWN_TYPES : asked)
  const image = services.image()
  const brokerIds = [...image.brokers.keys()].map(String)
  const configured = [...image.configs.keys()]
    .map(resourceOfKey)
    .filter(({ type }) => type === GROUP_RESOURCE || type === CLIENT_METRICS_RESOURCE)
  const resources = [
    ...configured.map(({ name, type }) => ({ resourceName: name, resourceType: type })),
    ...[...image.topicsByName.keys()].map((name) => ({ resourceName: name, resourceType: TOPIC_RESOURCE })),
    ...brokerIds.map((id) => ({ resourceName: id, resourceType: BROKER_RESOURCE })),
    ...brokerIds.map((id) => ({ resourceName: id, resourceType: BROKER_LOGGER_RESOURCE })),
  ]
  return { errorCode: 0, configResources: resources.filter(({ resourceType }) => types.has(resourceType)) }
}
