/**
 * Settings that enable Kafka behaviours which are off by default in Millrace, because they widen access or change what running
 * applications see.
 */
import { booleanConfig, defineConfig, splitList } from '../../metadata/config-table.ts'

export const compatibilitySettingsShape = {
  servesControllerClients: booleanConfig({
    name: 'controller.listener.clients.enable',
    fallback: 'false',
    update: 'read-only',
    documentation:
      'Whether controller listeners serve admin clients with bootstrap.controllers. The security protocol of the listener and the ACLs apply to them; cluster.secret does not.',
  }),
  followerServesWithoutRack: booleanConfig({
    name: 'follower.fetch.without.rack.enable',
    fallback: 'false',
    update: 'read-only',
    documentation:
      'Whether a follower also serves consumers that name no rack, as in Kafka. They may then see an older end of the log.',
  }),
  startsProducerIdsAtRandom: booleanConfig({
    name: 'producer.id.random.start.enable',
    fallback: 'true',
    update: 'read-only',
    documentation:
      'Whether a new cluster issues producer IDs from a random number. With false they start at 0, as in Kafka, and a producer that outlives an earlier cluster can lose acknowledged records.',
  }),
  rebalanceProtocols: defineConfig(
    {
      name: 'group.coordinator.rebalance.protocols',
      fallback: 'classic,consumer',
      update: 'read-only',
      documentation:
        'Enabled group protocols, if group.coordinator.rebalance.protocols.enforce is true. Only consumer can be disabled.',
    },
    'list',
    'a list of protocols',
    (text) => splitList(text.toLowerCase()),
  ),
  enforcesRebalanceProtocols: booleanConfig({
    name: 'group.coordinator.rebalance.protocols.enforce',
    fallback: 'false',
    update: 'read-only',
    documentation:
      'Whether members of the consumer protocol get UNSUPPORTED_VERSION if group.coordinator.rebalance.protocols omits it.',
  }),
  dynamicStoreDirectories: defineConfig(
    {
      name: 'dynamic.keystore.directories',
      fallback: '',
      update: 'read-only',
      documentation:
        'Directories with the keystores and truststores that AlterConfigs may assign to a listener. Empty: stores are not dynamic configs.',
    },
    'list',
    'a list of absolute paths',
    (text) =>
      splitList(text).every((path) => /^([A-Za-z]:)?[\\/]/.test(path)) ? splitList(text) : undefined,
  ),
} as const
