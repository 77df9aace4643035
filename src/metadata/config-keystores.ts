/** The keystore and truststore of one listener as dynamic configs of one broker (KIP-226): `listener.name.NAME.ssl.…`. */
import { ALL_BROKERS, BROKER_RESOURCE, resourceOfKey, type ClusterImage } from './cluster-image.ts'
import { ConfigError, defineConfig, type ConfigDefinition, type ConfigEntries } from './config-table.ts'
import { ImageBuilder } from './image-builder.ts'

const KEY =
  /^listener\.name\.[a-z\d._-]{1,64}\.ssl\.((key|trust)store\.(location|password|type)|key\.(location|password)|keystore\.(key|certificate\.chain)|truststore\.certificates)$/
/** The longest value, which is enough for a PEM chain. In UTF-8 it always fits the 32,767 bytes of a config record's value. */
const VALUE_LENGTH_MAX = 10_000
/** The most keystore configs for one broker. Listener names are free text, so nothing else limits this metadata. */
const KEYS_MAX = 64

export function isKeystoreKey(name: string): boolean {
  return KEY.test(name)
}

export function keystoreEntries(entries: ConfigEntries): Map<string, string> {
  return new Map([...entries].filter(([name]) => isKeystoreKey(name)))
}

/** Returns the image without keystore configs. Metadata that leaves the cluster must not contain private keys or their passwords. */
export function withoutKeystores(image: ClusterImage): ClusterImage {
  const builder = new ImageBuilder(image)
  for (const [key, entries] of image.configs) {
    const { type: resourceType, name: resourceName } = resourceOfKey(key)
    if (resourceType !== BROKER_RESOURCE) continue
    for (const name of keystoreEntries(entries).keys())
      builder.replay({ kind: 'config', resourceType, resourceName, name, value: null })
  }
  return builder.finish(image.endOffset, image.epoch).image
}

export function keystoreDefinition(name: string): ConfigDefinition<string> {
  const isSensitive = !/\.(location|type)$/.test(name)
  const documentation = 'Overrides the ssl.* setting for one listener.'
  return defineConfig({ name, fallback: '', isSensitive, documentation }, 'string', 'text', String)
}

/** Checks the entry `name` among a broker's new `entries`. @throws {ConfigError} `CONFIG_INVALID`. The message never includes the value. */
export function checkKeystoreEntry(broker: string, entries: ConfigEntries, name: string): void {
  const invalid = (cause: string): ConfigError =>
    new ConfigError('CONFIG_INVALID', name, `Cannot set ${name}: ${cause}`)
  const value = entries.get(name) ?? ''
  if (broker === ALL_BROKERS) throw invalid('it has no cluster default. Name one broker')
  if (value.length > VALUE_LENGTH_MAX) throw invalid(`it exceeds ${VALUE_LENGTH_MAX} characters. Use a file`)
  if (name.endsWith('.type') && !/^(PEM|PKCS12|JKS)$/i.test(value.trim()))
    throw invalid('it must be PEM, PKCS12 or JKS')
  if (keystoreEntries(entries).size > KEYS_MAX)
    throw invalid(`a broker can have ${KEYS_MAX} such configs. Delete unused ones`)
}
