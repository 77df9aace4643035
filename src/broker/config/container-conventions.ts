/**
 * Derives settings from environment variables and volumes, as the start scripts of Kafka's container images (Apache, Confluent,
 * Bitnami, wurstmeister) do. An explicit setting takes precedence over a derived one.
 */
import { describeTextFault, findTextFault, withoutComments } from '../../base/decode-text.ts'
import { shellWord } from '../../base/shell-command.ts'
import { parseJaasFile } from '../../base/jaas.ts'
import { ConfigError } from '../../metadata/config-table.ts'
import {
  readText,
  type ConfigReport,
  type GivenSetting,
  type GivenSettings,
  type LocalFiles,
} from './given-setting.ts'
import { withoutQuotes } from './container-escapes.ts'
import { isKafkaDirectory } from './kafka-directory.ts'
import { baseKey, overrideKey } from './listener-settings.ts'
import { parseListenerSpecs } from './listener-spec.ts'
import { saslSettingsShape } from './sasl-settings.ts'
import { staticConfigShape } from './static-config.ts'
import { tlsSettingsShape } from './tls-settings.ts'

/** Matches the variables that this file reads and that do not correspond to a setting. */
export const CONTAINER_VARIABLE =
  /^KAFKA_(SSL_(KEY|TRUST)STORE_(FILENAME|CREDENTIALS)|SSL_KEY_CREDENTIALS|CERTIFICATE_PASSWORD|(CFG_)?TLS_(\w+_)?CLIENT_AUTH|CLIENT_(USERS|PASSWORDS))$/

/** The variables that hold JVM options, in the order in which they reach the JVM. The last value of a property applies. */
const JVM_OPTIONS = [
  'JAVA_TOOL_OPTIONS',
  'KAFKA_HEAP_OPTS',
  'KAFKA_JVM_PERFORMANCE_OPTS',
  'KAFKA_JMX_OPTS',
  'KAFKA_LOG4J_OPTS',
  'KAFKA_OPTS',
  'EXTRA_ARGS',
]
const SECRETS = '/etc/kafka/secrets'
const BITNAMI_CONFIG = ['/opt/bitnami/kafka/config', '/bitnami/kafka/config']
const BITNAMI_CERTIFICATES = BITNAMI_CONFIG.map((directory) => `${directory}/certs`)
/** Mount points, each with the path of the data directory below it. */
const VOLUMES = [
  ['/var/lib/kafka/data', ''],
  ['/var/lib/kafka', '/data'],
  ['/bitnami/kafka/data', ''],
  ['/bitnami/kafka', '/data'],
  ['/bitnami', '/kafka/data'],
  ['/tmp/kraft-combined-logs', ''],
  ['/tmp/kafka-logs', ''],
  ['/kafka', '/millrace-data'],
] as const

interface Container {
  readonly environment: ReadonlyMap<string, string>
  readonly given: GivenSettings
  readonly files: LocalFiles | undefined
  readonly report: ConfigReport
}

export function containerSettings(given: Container): GivenSetting[] {
  const container = { ...given, environment: unquoted(given) }
  return [listeners, dataVolume, keystores, clientCertificates, users].flatMap((convention) => [
    ...convention(container),
  ])
}

/**
 * Removes the quotes that an env file leaves around the values of variables. Passwords keep their quotes, unless the variable
 * with the user names is quoted too.
 */
function unquoted({ environment, report }: Container): Map<string, string> {
  // A list such as `"a","b"` does not count as quoted: its outer quotes do not belong together.
  const isQuoted = (value = ''): boolean => withoutQuotes(value) !== value && !/["'],\s*["']/.test(value)
  const variables = new Map(environment)
  for (const [source, value] of environment) {
    if (!CONTAINER_VARIABLE.test(source) || !isQuoted(value)) continue
    const isPassword =
      source === 'KAFKA_CERTIFICATE_PASSWORD' ||
      (source === 'KAFKA_CLIENT_PASSWORDS' && !isQuoted(environment.get('KAFKA_CLIENT_USERS')))
    if (isPassword)
      report.advise(`The value of ${source} includes its quotes. Remove them if that is not intended`)
    else variables.set(source, withoutQuotes(value))
  }
  return variables
}

/**
 * Warns about mounted server.properties files, which are read only with `--config`. Earlier releases ignore them, and reading one
 * could change the identity or retention of a broker that has data.
 */
export function reportMountedSettings(
  files: LocalFiles | undefined,
  usedPath: string | undefined,
  report: ConfigReport,
): void {
  for (const path of ['/mnt/shared/config', ...BITNAMI_CONFIG].map((each) => `${each}/server.properties`))
    if (path !== usedPath && readText(files, path) !== null)
      report.advise(`Ignoring ${path}: to apply it, add --config ${shellWord(path)}`)
}

function* listeners({ given }: Container): Generator<GivenSetting> {
  const advertised = given.get('advertised.listeners')
  if (advertised?.source.startsWith('KAFKA_') !== true) return
  const specs = parseListenerSpecs(advertised.value) ?? []
  if (
    specs.length === 0 ||
    specs.some(({ isKafkaStyle }) => isKafkaStyle !== true) ||
    !hasDefaultListeners(given)
  )
    return
  // Derive no listener here: Bitnami's container image listens on Kafka's default port, whatever port is advertised.
  if (advertised.source.startsWith('KAFKA_CFG_') && specs.length === 1 && specs[0]!.name === 'PLAINTEXT')
    return
  yield {
    name: 'listeners',
    value: specs.map(({ name, port }) => `${name}://0.0.0.0:${port}`).join(),
    source: advertised.source,
  }
}

/** Whether `listeners` is unset. The value in the properties file of Millrace's own container image counts as unset. */
export function hasDefaultListeners(given: GivenSettings): boolean {
  const setting = given.get('listeners')
  return setting === undefined || setting.javaValue === 'any://0.0.0.0:9092'
}

function* dataVolume({ given, files, report }: Container): Generator<GivenSetting> {
  if (files === undefined) return
  const mounted = VOLUMES.filter(([path]) => files.isMountPoint(path))
  const used = mounted.find(
    (parts) =>
      files.list(parts.join('')).includes('meta.properties') && !isKafkaDirectory(files, parts.join('')),
  )
  const [volume, below] = used ?? mounted[0] ?? []
  if (volume === undefined) return
  const directory = volume + below
  const current = given.get('log.dir')?.value ?? staticConfigShape.dataDirectory.fallback
  if (mounted.some(([path]) => `${current}/`.startsWith(`${path}/`))) return
  let cause: string | null = null
  if (given.has('log.dir')) {
    report.advise(
      `Keeping the data in ${current}, not on the volume ${volume}: log.dirs names another directory`,
    )
    return
  }
  if (files.list(current).length > 0)
    cause = `the broker already has data. To use the volume, stop the broker and move the data to ${directory}`
  else if (isKafkaDirectory(files, directory) || isKafkaDirectory(files, volume))
    cause = 'it holds the data of Apache Kafka. Mount an empty volume, and copy topics with "millrace mirror"'
  else if (used === undefined && !files.isWritable(volume) && !files.isWritable(directory))
    cause = 'this user cannot write to it. Change its owner'
  if (cause === null) yield { name: 'log.dir', value: directory, source: `the volume ${volume}` }
  else
    report.refuse(
      `Cannot use the volume ${volume}: ${cause}. To keep the data outside the volume, where it may be lost with the container, set MILLRACE_LOG_DIR=${current}`,
    )
}

/**
 * Whether the node sets a keystore explicitly and has no ZooKeeper setting. Such a node already worked in earlier Millrace
 * releases, so TLS settings derived from container variables must not change which certificates it trusts.
 */
function hasOwnTls(given: GivenSettings): boolean {
  return (
    (given.get('zookeeper.connect')?.value ?? '') === '' &&
    [...given.keys()].some((key) => /^ssl\.keystore\.(location|key)$/.test(baseKey(key)))
  )
}

/** Derives `ssl.client.auth`. Bitnami's container image requires client certificates by default. */
function* clientCertificates({ environment, given, files, report }: Container): Generator<GivenSetting> {
  const { name: key, parse } = tlsSettingsShape.sslClientAuth
  const found = new Map<string, GivenSetting>()
  const directory = BITNAMI_CERTIFICATES.find((path) =>
    files?.list(path).some((name) => name.startsWith('kafka.keystore.')),
  )
  if (directory !== undefined) found.set(key, { name: key, value: 'required', source: directory })
  for (const [source, value] of environment) {
    const match = /^KAFKA_(?:CFG_)?TLS_(?:(\w+)_)?CLIENT_AUTH$/.exec(source)
    const name = match?.[1] === undefined ? key : overrideKey(match[1], key)
    if (match !== null && value !== '') found.set(name, { name, value: value.trim(), source })
  }
  for (const setting of found.values()) {
    const { name, value, source } = setting
    if (given.has(name)) continue
    if (hasOwnTls(given))
      report.advise(
        `Not applying ${name}=${value}: the keystore is set explicitly. Set this too (from ${source})`,
      )
    else if (parse(value) !== undefined) yield setting
    else {
      report.advise(`Requiring client certificates: ${source} must be required, requested or none`)
      yield { ...setting, value: 'required' }
    }
  }
}

function* keystores({ environment, given, files, report }: Container): Generator<GivenSetting> {
  const hasKeystore = given.has('ssl.keystore.location') || given.has('ssl.keystore.key')
  const hasTruststore = given.has('ssl.truststore.location') || given.has('ssl.truststore.certificates')
  const asksClients = [...given].some(
    ([key, { value }]) => baseKey(key) === 'ssl.client.auth' && value !== 'none',
  )
  for (const store of ['keystore', 'key', 'truststore']) {
    const variable = `KAFKA_SSL_${store.toUpperCase()}`
    const [location, password] = [`ssl.${store}.location`, `ssl.${store}.password`]
    if (!given.has(location) && !(store === 'truststore' ? hasTruststore : hasKeystore)) {
      const filename = environment.get(`${variable}_FILENAME`)
      const names = store === 'key' ? ['kafka.keystore.key'] : [`kafka.${store}.pem`, `kafka.${store}.jks`]
      const [found] = BITNAMI_CERTIFICATES.flatMap((directory) =>
        names.filter((name) => files?.list(directory).includes(name)).map((name) => `${directory}/${name}`),
      )
      if (hasOwnTls(given) && !(store === 'truststore' && asksClients)) {
        const ignored = filename ?? found
        if (ignored !== undefined)
          report.advise(`Ignoring ${ignored}: a keystore is set explicitly. To use it, set ${location}`)
      } else if (filename !== undefined)
        yield { name: location, value: `${SECRETS}/${filename}`, source: `${variable}_FILENAME` }
      else if (found !== undefined) yield { name: location, value: found, source: 'a mounted file' }
    }
    if (given.has(password)) continue
    const credentials = environment.get(`${variable}_CREDENTIALS`)
    const source = credentials === undefined ? 'KAFKA_CERTIFICATE_PASSWORD' : `${variable}_CREDENTIALS`
    const text =
      credentials === undefined ? environment.get(source) : readText(files, `${SECRETS}/${credentials}`)
    if (text === null) report.advise(`Ignoring ${source}: it names no readable file in ${SECRETS}`)
    else if (text !== undefined) {
      if (credentials !== undefined) checkText(`${SECRETS}/${credentials}`, text, report)
      yield { name: password, value: text.trim(), source }
    }
  }
}

/** Derives bootstrap users from the JAAS file or the user variables. They neither replace nor lock out a user that the cluster stores. */
function* users({ environment, given, files, report }: Container): Generator<GivenSetting> {
  const { saslPlainUsers, saslBootstrapUsers, saslMechanisms } = saslSettingsShape
  let definedBy = [...given].find(([key, { value }]) =>
    [saslPlainUsers, saslBootstrapUsers].some(
      ({ name, parse }) => baseKey(key) === name && (parse(value)?.size ?? 0) > 0,
    ),
  )?.[0]
  const options = JVM_OPTIONS.map((name) => environment.get(name) ?? '').join(' ')
  const path =
    [...options.matchAll(/-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)/g)].at(-1)?.[1] ??
    BITNAMI_CONFIG.map((directory) => `${directory}/kafka_jaas.conf`).find(
      (each) => readText(files, each) !== null,
    )
  if (path !== undefined) {
    const text = readText(files, path)
    if (text !== null && definedBy === undefined) checkText(path, withoutComments(text), report)
    const sections = text === null ? undefined : parseJaasFile(text)
    const servers = [...(sections ?? [])].filter(([section]) => /(^|\.)KafkaServer$/.test(section))
    const ignore = (cause: string): void => report.advise(`Ignoring the JAAS file ${path}: ${cause}`)
    if (definedBy !== undefined) ignore(`${definedBy} defines the users`)
    else if (sections === undefined)
      ignore(
        `it ${text === null ? 'cannot be read' : 'is not valid'}. Correct that, or set ${saslBootstrapUsers.name}`,
      )
    else if (servers.every(([, found]) => found.size === 0))
      ignore(`its KafkaServer section has no PLAIN users. Set ${saslBootstrapUsers.name}`)
    else {
      definedBy = path
      for (const [section, found] of servers) {
        const listener = section.split('.').slice(0, -1).join('.')
        yield {
          name: listener === '' ? saslBootstrapUsers.name : overrideKey(listener, saslBootstrapUsers.name),
          value: formatUsers([...found]),
          source: path,
        }
      }
      // As in Kafka, PLAIN users have no access to a listener without that mechanism.
      const specs = ['listeners', 'advertised.listeners'].flatMap(
        (key) => parseListenerSpecs(given.get(key)?.value ?? '') ?? [],
      )
      for (const name of new Set(specs.map((spec) => spec.name))) {
        const enabled = given.get(overrideKey(name, saslMechanisms.name)) ?? given.get(saslMechanisms.name)
        if (enabled === undefined || saslMechanisms.parse(enabled.value)?.includes('PLAIN') === true) continue
        report.advise(
          `Ignoring the JAAS file ${path} on listener ${name}: PLAIN is not enabled. Set ${saslBootstrapUsers.name} for the first SCRAM user`,
        )
        yield { name: overrideKey(name, saslBootstrapUsers.name), value: '', source: path }
      }
    }
  }
  const source = 'KAFKA_CLIENT_USERS'
  const names = environment.get(source)?.split(/[,; ]+/)
  const passwords = environment.get('KAFKA_CLIENT_PASSWORDS')?.split(/[,; ]+/) ?? []
  if (names === undefined) return
  if (definedBy !== undefined) report.warnings.push(`Ignoring ${source}: ${definedBy} defines the users`)
  else if (names.length !== passwords.length)
    report.warnings.push(`Ignoring ${source}: KAFKA_CLIENT_PASSWORDS must have one password for each user`)
  else
    yield {
      name: saslBootstrapUsers.name,
      value: formatUsers(names.map((name, index) => [name, passwords[index]!])),
      source,
    }
}

/** Formats users as the value of `sasl.bootstrap.users`. It omits users with an empty password, which never authenticates. */
function formatUsers(pairs: readonly (readonly [string, string])[]): string {
  return pairs
    .filter(([, password]) => password !== '')
    .map((pair) => pair.map((text) => `"${text.replace(/["\\]/g, '\\$&')}"`).join('='))
    .join(' ')
}

function checkText(path: string, text: string, report: ConfigReport): void {
  const fault = findTextFault(text, 'value')
  if (fault !== null) report.add(new ConfigError('CONFIG_INVALID', '', describeTextFault(path, fault)))
}
