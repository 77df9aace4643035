/**
 * Validates dynamic keystore configs. A node checks them when they are set and again when it applies them, so no request
 * can make it open a path outside `dynamic.keystore.directories`.
 */
import { BROKER_RESOURCE, configsOf, type ClusterImage } from '../../metadata/cluster-image.ts'
import { keystoreEntries } from '../../metadata/config-keystores.ts'
import { quote, type ConfigEntries } from '../../metadata/config-table.ts'
import type { BrokerConfig } from './broker-config.ts'
import { overrideKey } from './listener-settings.ts'
import type { ListenerSecurity } from './listener-spec.ts'
import { findTlsProblem } from './security-checks.ts'
import { tlsSettingsOf, type ListenerTlsSettings } from './tls-settings.ts'

export function storedKeystores(image: ClusterImage, nodeId: number): Map<string, string> {
  return keystoreEntries(configsOf(image, { type: BROKER_RESOURCE, name: String(nodeId) }))
}

/** @throws {Error} With the cause, unless the static settings allow these configs. */
export function checkDirectories({ dynamicStoreDirectories }: BrokerConfig, dynamic: ConfigEntries): void {
  for (const [name, value] of dynamic) {
    if (dynamicStoreDirectories.length === 0)
      throw new Error('a store is not a dynamic broker config unless dynamic.keystore.directories is set')
    const path = value.trim()
    if (
      name.endsWith('.location') &&
      path !== '' &&
      !dynamicStoreDirectories.some((each) => isBelow(each, path))
    )
      throw new Error(`${quote(path)} is not in dynamic.keystore.directories`)
  }
}

/** The settings of a TLS listener under the dynamic configs. @throws {Error} With the cause, if they are not acceptable. */
export function dynamicTlsSettings(
  config: BrokerConfig,
  listener: ListenerSecurity,
  dynamic: ConfigEntries,
): ListenerTlsSettings {
  const own = new Map([...dynamic].filter(([name]) => name.startsWith(overrideKey(listener.name, 'ssl.'))))
  const spec = config.listeners.find(({ name }) => name === listener.name)
  if (own.size === 0) return tlsSettingsOf(config, listener)
  checkDirectories(config, own)
  // Reject changes to a listener that connects the nodes. A node needs its keystores to read the metadata, so it could not learn
  // of a change or of its correction.
  const isForNodes = [config.peerListener?.name, config.interBrokerListener].includes(listener.name)
  if (spec === undefined || (isForNodes && config.quorumVoters.length > 0))
    throw new Error(`listener ${listener.name} connects the nodes. Replace its files instead`)
  const changed = { ...config, listenerOverrides: new Map([...config.listenerOverrides, ...own]) }
  const problem = findTlsProblem(changed, spec)
  if (problem !== null) throw new Error(`listener ${spec.name}: ${problem}`)
  return tlsSettingsOf(changed, spec)
}

function isBelow(directory: string, path: string): boolean {
  const prefix = /[\\/]$/.test(directory) ? directory : directory + (directory.includes('\\') ? '\\' : '/')
  return path.startsWith(prefix) && !path.split(/[\\/]/).includes('..')
}
