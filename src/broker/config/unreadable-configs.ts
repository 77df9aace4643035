/** Reports stored settings that this version cannot read, or that have no effect. metadata/config-resolution.ts decides what applies instead. */
import type { Logger } from '../../env/index.ts'
import { brokerConfigs } from '../../metadata/broker-config.ts'
import {
  BROKER_RESOURCE,
  CLIENT_METRICS_RESOURCE,
  configsOf,
  GROUP_RESOURCE,
  TOPIC_RESOURCE,
} from '../../metadata/cluster-image.ts'
import { clientMetricsConfigs } from '../../metadata/config-client-metrics.ts'
import { groupConfigs } from '../../metadata/config-groups.ts'
import { isKeystoreKey } from '../../metadata/config-keystores.ts'
import { isValidConfig } from '../../metadata/config-table.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import { topicConfigs } from '../../metadata/topic-config.ts'

const TABLES = {
  [TOPIC_RESOURCE]: topicConfigs,
  [BROKER_RESOURCE]: brokerConfigs,
  [CLIENT_METRICS_RESOURCE]: clientMetricsConfigs,
  [GROUP_RESOURCE]: groupConfigs,
}

export function reportUnreadableConfigs(logger: Logger, { changedConfigs, after }: ImageDelta): void {
  for (const resource of changedConfigs) {
    const table = TABLES[resource.type]
    for (const [key, value] of configsOf(after, resource)) {
      if (resource.type === BROKER_RESOURCE && isKeystoreKey(key)) continue
      const definition = table.find(key)
      if (definition?.isInert === true && value !== definition.fallback)
        logger.warn('Ignoring a stored config that has no effect in Millrace', {
          event: 'config.inert',
          resourceType: table.resource,
          resource: resource.name,
          key,
        })
      if (definition !== undefined && isValidConfig(definition, value)) continue
      logger.warn(
        'Cannot apply a stored config: this version does not support it. Change or delete the config, or upgrade the broker',
        {
          event: 'config.unreadable',
          resourceType: table.resource,
          resource: resource.name,
          key,
          using: definition?.failSafe,
        },
      )
    }
  }
}
