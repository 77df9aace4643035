/** Limits the gateway to the topics that its settings list. */
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { findOpenGateway, GATEWAY_LISTS } from '../../broker/config/gateway-settings.ts'
import type { HttpGate } from '../../broker/network/http-gate.ts'
import { isInternalTopic } from '../../metadata/topic-name.ts'
import { GatewayError } from './gateway-error.ts'

/** @throws {GatewayError} If the topic is not listed, whether or not it exists. */
export function checkListed(
  config: BrokerConfig,
  gate: HttpGate,
  use: keyof typeof GATEWAY_LISTS,
  topic: string,
): void {
  const setting = GATEWAY_LISTS[use]
  if (!gate.isAnonymous && (!config.given.has(setting) || findOpenGateway(config) !== null)) return
  const matches = (item: string): boolean =>
    item.endsWith('*') ? topic.startsWith(item.slice(0, -1)) && !isInternalTopic(topic) : item === topic
  if ((use === 'post' ? config.gatewayPostTopics : config.gatewayStreamTopics).some(matches)) return
  const action = use === 'post' ? 'produce' : 'open the stream'
  throw new GatewayError(40301, `Cannot ${action}: topic ${topic} is not in ${setting}`)
}
