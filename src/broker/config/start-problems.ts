/**
 * Checks in advance for the problems that a broker's start would find one at a time after loading its configuration. A failed
 * start can then list all necessary edits at once.
 */
import type { BrokerConfig } from './broker-config.ts'
import { findClusterProblems } from './cluster-config.ts'
import type { LocalFiles } from './given-setting.ts'
import { isKafkaDirectory, kafkaDirectoryProblem } from './kafka-directory.ts'
import { listenerSettings } from './listener-settings.ts'
import { usesSasl, usesTls } from './listener-spec.ts'
import { findSaslProblem, saslSettingsShape } from './sasl-settings.ts'
import { tlsSettingsOf } from './tls-settings.ts'

/** The first bytes of JKS and JCEKS files. */
const JAVA_KEYSTORES = [
  [0xfe, 0xed, 0xfe, 0xed],
  [0xce, 0xce, 0xce, 0xce],
]

/** The bytes of the object identifiers of RSA with MD5 and with SHA-1, which OpenSSL refuses. JKS does not encrypt certificates. */
const WEAK_SIGNATURE = /,42,134,72,134,247,13,1,1,[45],/

/** Returns one message for each check that would fail later in the broker's start. */
export function findStartProblems(config: BrokerConfig, files: LocalFiles): string[] {
  const { dataDirectory, listeners, peerListener } = config
  const isKafkas = isKafkaDirectory(files, dataDirectory)
  const problems = new Set(isKafkas ? [kafkaDirectoryProblem(dataDirectory)] : [])
  const cluster = findClusterProblems(
    config,
    isKafkas || !files.list(dataDirectory).includes('meta.properties'),
  )
  if (cluster.length > 0) problems.add(cluster.join('\n'))
  for (const listener of [...listeners, ...(peerListener ? [peerListener] : [])].filter(usesTls)) {
    const { keystore, truststore } = tlsSettingsOf(config, listener)
    for (const store of [keystore, truststore]) {
      if (!store || !('path' in store)) continue
      const bytes = files.read(store.path)
      if (bytes === null)
        problems.add(`Cannot load ${store.path}: it is not a readable file. Provide it as PEM or PKCS#12`)
      else if (JAVA_KEYSTORES.some((magic) => magic.every((byte, index) => bytes[index] === byte)))
        problems.add(
          `Cannot load ${store.path}: JKS is not supported; convert it with keytool -importkeystore -deststoretype PKCS12${store === keystore && WEAK_SIGNATURE.test(bytes.join()) ? '. Also replace its certificates that are signed with SHA-1 or MD5' : ''}`,
        )
    }
  }
  for (const { name } of listeners.filter(usesSasl)) {
    const mechanisms = listenerSettings(config, name, saslSettingsShape).saslMechanisms.filter(
      (each) => each !== 'GSSAPI',
    )
    const problem = findSaslProblem(
      new Map(
        mechanisms.map((each) => [
          each,
          listenerSettings(config, name, saslSettingsShape, each.toLowerCase()),
        ]),
      ),
    )
    if (problem !== null) problems.add(`Cannot enable SASL on listener ${name}: ${problem}`)
  }
  return [...problems]
}
