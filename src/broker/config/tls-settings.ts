/** The `ssl.*` settings. Only keystores and truststores can be changed at runtime, within the limits that dynamic-keystores.ts checks. */
import type { Keystore, KeystoreSources, ListenTls, TlsOptions, TlsVersion } from '../../env/tls.ts'
import { defineConfig, intConfig, splitList, type ConfigDefinition } from '../../metadata/config-table.ts'
import { listenerSettings, overrideKey, type ListenerEntries } from './listener-settings.ts'
import type { ListenerSecurity } from './listener-spec.ts'
import { parseMappingRules, type MappingRule } from './principal-mapping.ts'

const PEM_LENGTH_MAX = 1_048_576
const VERSIONS: readonly TlsVersion[] = ['TLSv1.2', 'TLSv1.3']
const STORE_TYPES = ['PEM', 'PKCS12', 'JKS']
const CIPHER_SUITE =
  /^TLS_(?:ECDHE_(RSA|ECDSA)_WITH_)?(AES_128_GCM_SHA256|AES_256_GCM_SHA384|CHACHA20_POLY1305_SHA256)$/

function pathConfig(name: string, documentation: string): ConfigDefinition<string> {
  return defineConfig({ name, fallback: '', update: 'read-only', documentation }, 'string', 'a path', String)
}

function secretConfig(name: string, documentation: string): ConfigDefinition<string> {
  return { ...pathConfig(name, documentation), allowed: 'text', isSensitive: true, lengthMax: PEM_LENGTH_MAX }
}

/** One of `words`, in any letter case. The first is the default. */
function choiceConfig<const W extends string>(
  name: string,
  words: readonly W[],
  documentation: string,
): ConfigDefinition<W> {
  return defineConfig(
    { name, fallback: words[0]!, update: 'read-only', documentation },
    'string',
    words.map((word) => (word === '' ? 'empty' : word)).join(' or '),
    (text) => words.find((word) => word.toLowerCase() === text.toLowerCase()),
  )
}

export const tlsSettingsShape = {
  sslKeystoreLocation: pathConfig(
    'ssl.keystore.location',
    'PEM or PKCS#12 file with the private key and certificate chain of the broker.',
  ),
  sslKeyLocation: pathConfig(
    'ssl.key.location',
    'PEM file with the private key, if ssl.keystore.location holds only certificates.',
  ),
  sslKeystoreType: choiceConfig(
    'ssl.keystore.type',
    STORE_TYPES,
    'Optional: the format is detected from the content. A file in JKS format must be converted.',
  ),
  sslKeystorePassword: secretConfig('ssl.keystore.password', 'Password of a PKCS#12 keystore.'),
  sslKeyPassword: secretConfig('ssl.key.password', 'Password of an encrypted PEM key.'),
  sslKeystoreKey: secretConfig(
    'ssl.keystore.key',
    'Private key as PEM text, in place of ssl.keystore.location.',
  ),
  sslKeystoreChain: secretConfig(
    'ssl.keystore.certificate.chain',
    'Certificate chain of ssl.keystore.key as PEM text.',
  ),
  sslTruststoreLocation: pathConfig(
    'ssl.truststore.location',
    'PEM or PKCS#12 file with the CAs that sign the certificates of clients and other nodes.',
  ),
  sslTruststoreType: choiceConfig(
    'ssl.truststore.type',
    STORE_TYPES,
    'Optional: the format is detected from the content.',
  ),
  sslTruststorePassword: secretConfig('ssl.truststore.password', 'Password of a PKCS#12 truststore.'),
  sslTruststoreCertificates: secretConfig(
    'ssl.truststore.certificates',
    'Trusted CAs as PEM text, in place of ssl.truststore.location.',
  ),
  sslClientAuth: choiceConfig(
    'ssl.client.auth',
    ['none', 'requested', 'required'],
    'Whether clients present a certificate. For a SASL_SSL listener it applies only with the prefix listener.name.NAME.',
  ),
  sslEndpointIdentification: choiceConfig(
    'ssl.endpoint.identification.algorithm',
    ['https', ''],
    'Empty disables host name verification of other nodes.',
  ),
  sslVersions: defineConfig(
    {
      name: 'ssl.enabled.protocols',
      fallback: VERSIONS.join(),
      update: 'read-only',
      documentation: 'TLS versions. Versions before 1.2 stay disabled even if listed.',
    },
    'list',
    'a list with TLSv1.2, TLSv1.3 or both',
    (text) => {
      const listed = splitList(text)
      const versions = VERSIONS.filter((version) => listed.includes(version))
      return versions.length > 0 && listed.every((name) => /^TLSv1(\.[123])?$/.test(name))
        ? versions
        : undefined
    },
  ),
  sslCiphers: defineConfig(
    {
      name: 'ssl.cipher.suites',
      fallback: '',
      update: 'read-only',
      documentation: 'Cipher suites by IANA name. Empty: the defaults of Node.js.',
    },
    'list',
    'a list of TLS 1.3 or ECDHE suites with AES-GCM or ChaCha20, such as TLS_AES_256_GCM_SHA384',
    (text) => {
      const names = splitList(text).map(openSslName)
      return names.every((name) => name !== undefined) ? names : undefined
    },
  ),
  sslMappingRules: defineConfig(
    {
      name: 'ssl.principal.mapping.rules',
      fallback: 'DEFAULT',
      update: 'read-only',
      documentation:
        'Rules that map the subject of a client certificate to a user name. A client that matches no rule is disconnected.',
    },
    'string',
    'a list of DEFAULT and RULE:pattern/replacement/ with an optional L or U, with patterns that are valid in JavaScript',
    parseMappingRules,
  ),
  sslReloadMs: intConfig({
    name: 'ssl.reload.interval.ms',
    min: 100,
    fallback: '10000',
    update: 'read-only',
    documentation: 'Interval at which keystore and truststore files are checked for changes.',
  }),
} as const

export interface ListenerTlsSettings extends KeystoreSources {
  readonly clientAuth: ListenTls['clientAuth']
  readonly options: Pick<TlsOptions, 'versions' | 'ciphers' | 'verifyHostname'>
  readonly mappingRules: readonly MappingRule[]
  readonly reloadMs: number
  /** Why the settings contradict each other, or null. */
  readonly conflict: string | null
}

export function tlsSettingsOf(
  config: ListenerEntries,
  { name, securityProtocol }: ListenerSecurity,
): ListenerTlsSettings {
  const settings = listenerSettings(config, name, tlsSettingsShape)
  const { sslCiphers, sslKeystoreLocation, sslTruststoreLocation, sslTruststoreCertificates } = settings
  const { sslKeyLocation } = settings
  const inlineKeystore = settings.sslKeystoreKey + settings.sslKeystoreChain
  const hasClientAuth =
    securityProtocol === 'SSL' || config.listenerOverrides.has(overrideKey(name, 'ssl.client.auth'))
  // Drop each TLS version for which `ssl.cipher.suites` lists no suite, because OpenSSL would use its default suites for that version.
  const versions = settings.sslVersions.filter(
    (version) =>
      sslCiphers.length === 0 ||
      sslCiphers.some((cipher) => cipher.startsWith('TLS_') === (version === 'TLSv1.3')),
  )
  let conflict: string | null = null
  if (versions.length === 0) conflict = 'ssl.cipher.suites has no suite for ssl.enabled.protocols'
  else if (sslKeystoreLocation !== '' && inlineKeystore !== '')
    conflict = 'both ssl.keystore.location and an inline keystore are set. Remove one'
  else if (sslKeyLocation !== '' && sslKeystoreLocation === '')
    conflict = 'ssl.key.location is set without a certificate file. Set ssl.keystore.location'
  else if (sslTruststoreLocation !== '' && sslTruststoreCertificates !== '')
    conflict = 'both ssl.truststore.location and ssl.truststore.certificates are set. Remove one'
  return {
    keystore: storeOf(sslKeystoreLocation, settings.sslKeystorePassword, inlineKeystore),
    truststore: storeOf(sslTruststoreLocation, settings.sslTruststorePassword, sslTruststoreCertificates),
    keyFile: sslKeyLocation === '' ? undefined : sslKeyLocation,
    keyPassword: settings.sslKeyPassword,
    clientAuth: hasClientAuth ? settings.sslClientAuth : 'none',
    options: {
      versions,
      ciphers: sslCiphers.length === 0 ? undefined : sslCiphers.join(':'),
      verifyHostname: settings.sslEndpointIdentification !== '',
    },
    mappingRules: settings.sslMappingRules,
    reloadMs: settings.sslReloadMs,
    conflict,
  }
}

function storeOf(path: string, password: string, pem: string): Keystore | null {
  if (path !== '') return { path, password }
  return pem === '' ? null : { pem }
}

function openSslName(suite: string): string | undefined {
  const [, signature, cipher] = CIPHER_SUITE.exec(suite) ?? []
  if (cipher === undefined) return undefined
  if (signature === undefined) return suite
  return `ECDHE-${signature}-${cipher.replace('AES_', 'AES').replace('1305_SHA256', '1305').replaceAll('_', '-')}`
}
