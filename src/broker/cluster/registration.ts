/**
 * Builds a broker's registration: its ID and incarnation, its listeners for clients, and its supported
 * features. Also builds the endpoints at which other nodes reach it.
 */
import type { Random } from '../../env/index.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { SupportedFeature } from '../../metadata/features.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { SECURITY_PROTOCOLS, isEveryAddress, type BoundListener } from '../config/listener-spec.ts'
import type { Endpoint } from '../../raft/voter-set.ts'
import type { MembershipOptions } from './membership.ts'
import type { Address } from './node-address.ts'
import { fixedMinIsrOf } from '../../metadata/replication-defaults.ts'

/**
 * The endpoints at which other nodes reach this one. A listener on a wildcard address is left out if it
 * advertises `localhost`, which other machines cannot use.
 */
export function endpointsOf(listeners: readonly BoundListener[]): readonly Endpoint[] {
  return listeners
    .filter(({ host, advertisedHost }) => !isEveryAddress(host) || advertisedHost !== 'localhost')
    .map(({ name, advertisedHost, advertisedPort }) => ({ name, host: advertisedHost, port: advertisedPort }))
}

export function advertisedAddresses(listeners: readonly BoundListener[]): readonly Address[] {
  return listeners.map(({ advertisedHost, advertisedPort }) => ({
    host: advertisedHost,
    port: advertisedPort,
  }))
}

/** @param random - Generates the incarnation ID. */
export function registrationOf(
  config: Pick<BrokerConfig, 'nodeId' | 'rack' | 'given' | 'isDedicatedController' | 'hasKafkaDefaults'>,
  { clusterId, directoryId }: Pick<LogManager, 'clusterId' | 'directoryId'>,
  listeners: readonly BoundListener[],
  random: Random,
  features: readonly SupportedFeature[],
): MembershipOptions['registration'] {
  const { isDedicatedController = false } = config
  return {
    isDedicatedController,
    minInsyncReplicas: fixedMinIsrOf(config),
    brokerId: config.nodeId,
    clusterId,
    incarnationId: random.uuid(),
    listeners: (isDedicatedController ? [] : listeners).map(
      ({ name, advertisedHost, advertisedPort, securityProtocol = 'PLAINTEXT' }) => ({
        name,
        host: advertisedHost,
        port: advertisedPort,
        securityProtocol: SECURITY_PROTOCOLS.indexOf(securityProtocol),
      }),
    ),
    features: features.map(({ name, min, max }) => ({
      name,
      minSupportedVersion: min,
      maxSupportedVersion: max,
    })),
    rack: config.rack,
    isMigratingZkBroker: false,
    logDirs: [directoryId],
  }
}
