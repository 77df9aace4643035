/**
 * Reports each SASL listener that has no users, because it starts normally but rejects every login. Kafka gets its first SCRAM
 * user from its storage tool, which is not run here.
 */
import type { Logger } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { listenerSettings } from '../config/listener-settings.ts'
import { usesSasl } from '../config/listener-spec.ts'
import { saslSettingsShape } from '../config/sasl-settings.ts'

export function reportListenersWithoutUsers(logger: Logger, config: BrokerConfig, image: ClusterImage): void {
  if (image.scramCredentials.size > 0) return
  for (const { name, isController } of config.listeners.filter(usesSasl)) {
    if (isController === true && !config.servesControllerClients) continue
    const { saslMechanisms, saslBootstrapUsers } = listenerSettings(config, name, saslSettingsShape)
    const { saslPlainUsers } = listenerSettings(config, name, saslSettingsShape, 'plain')
    const hasPlainUsers = saslMechanisms.includes('PLAIN') && saslPlainUsers.size > 0
    if (hasPlainUsers || saslBootstrapUsers.size > 0 || saslMechanisms.includes('OAUTHBEARER')) continue
    logger.warn('Cannot accept logins: the listener has no users. Set sasl.bootstrap.users', {
      event: 'sasl.no_users',
      listener: name,
    })
  }
}
