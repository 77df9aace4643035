/**
 * What a broker registers itself with: who it is, in this life, where clients reach it, and what it can do. And where the
 * other nodes do.
 */
import type { Random } from '../../env/index.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { SupportedFeature } from '../../metadata/features.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { SECURITY_PROTOCOLS, isEveryAddress } from '../config/listener-spec.ts'
import type { Endpoint } from '../../raft/voter-set.ts'
import type { BoundListener } from '../config/listener-spec.ts'
import type { MembershipOptions } from './membership.ts'
import type { Address } from './node-address.ts'

/** Where other nodes find this one; a listener of which no other machine could tell where it is, is not among them. */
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

/** @param random - Gives this life its id. */
export function registrationOf(
  config: Pick<BrokerConfig, 'nodeId' | 'rack' | 'given' | 'isDedicatedController'>,
  { clusterId, directoryId }: Pick<LogManager, 'clusterId' | 'directoryId'>,
  listeners: readonly BoundListener[],
  random: Random,
  features: readonly SupportedFeature[],
): MembershipOptions['registration'] {
  const { isDedicatedController = false } = config
  return {
    isDedicatedController,
    minInsyncReplicas: Number(config.given.get('min.insync.replicas') ?? 0),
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
