/** Kafka's keys that tools read from DescribeConfigs, and that Millrace derives from its own settings. */
import {
  ConfigTable,
  defineConfig,
  type ConfigEntries,
  type ConfigType,
} from '../../metadata/config-table.ts'
import { topicConfigs } from '../../metadata/topic-config.ts'
import { brokerTable, type BrokerConfig } from './broker-config.ts'

const DERIVED: readonly (readonly [
  name: string,
  type: ConfigType,
  valueOf: (config: BrokerConfig) => string,
])[] = [
  ['broker.id', 'int', ({ nodeId }) => String(nodeId)],
  // The Kafka release whose protocol the broker follows. Web consoles use it to enable features.
  ['inter.broker.protocol.version', 'string', () => '4.3'],
  ['log.dirs', 'list', ({ dataDirectory }) => dataDirectory],
  [
    'process.roles',
    'list',
    ({ nodeId, quorumVoters, isDedicatedController }) => {
      if (isDedicatedController === true) return 'controller'
      return quorumVoters.length === 0 || quorumVoters.some((voter) => voter.nodeId === nodeId)
        ? 'broker,controller'
        : 'broker'
    },
  ],
  [
    'listener.security.protocol.map',
    'string',
    ({ listeners }) =>
      listeners.map(({ name, securityProtocol = 'PLAINTEXT' }) => `${name}:${securityProtocol}`).join(),
  ],
]

/**
 * The default values of the broker settings that are given in hours. Kafka reports its defaults under these keys, and tools parse
 * them as numbers.
 */
const DEFAULTS_IN_HOURS = topicConfigs.definitions.flatMap(({ synonyms, fallback }) =>
  synonyms
    .filter(({ name }) => name.endsWith('.hours'))
    .map(
      ({ name, factor }) =>
        [name, { ...brokerTable.get(name), fallback: String(Number(fallback) / factor) }] as const,
    ),
)

export const describedBrokerTable: ConfigTable = new ConfigTable('broker', {
  ...brokerTable.shape,
  ...Object.fromEntries(DEFAULTS_IN_HOURS),
  ...Object.fromEntries(
    DERIVED.map(([name, type]) => [
      name,
      defineConfig(
        { name, fallback: '', update: 'read-only', documentation: 'Derived from the settings of the node.' },
        type,
        'text',
        String,
      ),
    ]),
  ),
})

export function derivedEntries(config: BrokerConfig): ConfigEntries {
  return new Map(DERIVED.map(([name, , valueOf]) => [name, valueOf(config)]))
}
