/**
 * Loads a broker's configuration from its sources into a typed object.
 *
 * Sources, highest precedence first: flags, `MILLRACE_*` variables, `KAFKA_*` variables if enabled, the properties file,
 * defaults. Every source is checked against one table, and all errors are reported together.
 */
import { findTextFault } from '../../base/decode-text.ts'
import { brokerConfigTable, clusterConfigShape, type ClusterConfig } from '../../metadata/broker-config.ts'
import { findLockout } from '../../metadata/config-limits.ts'
import { multiplied, resolveConfigs } from '../../metadata/config-resolution.ts'
import {
  ConfigError,
  isValidConfig,
  quote,
  splitList,
  type ConfigEntries,
  type ConfigOf,
  type ConfigTable,
} from '../../metadata/config-table.ts'
import { topicConfigs } from '../../metadata/topic-config.ts'
import { isKnownKey, readKafkaVariables, readMillraceVariables } from './environment-source.ts'
import {
  ConfigReport,
  readText,
  type GivenSetting,
  type GivenSettings,
  type LocalFiles,
} from './given-setting.ts'
import {
  findUnsupported,
  isKafkaKey,
  isVendorKey,
  KEY_ALIASES,
  TOPOLOGY_KEYS,
  UNLIMITED_VALUES,
  ONCE_INERT_KEYS,
} from './kafka-keys.ts'
import { resolveTopology, type Topology } from './kafka-topology.ts'
import { baseKey, type ListenerEntries } from './listener-settings.ts'
import { readProperties } from './properties-source.ts'
import { checkRemoteSettings } from './remote-settings.ts'
import { checkGateway } from './gateway-settings.ts'
import { checkSecurity } from './security-checks.ts'
import { intendedDirectory, intendedValue, plainValue } from './setting-value.ts'
import { staticConfigShape } from './static-config.ts'
import { excludedConfig, minIsrOriginConfig } from '../../metadata/config-runtime.ts'
import { containerSettings, reportMountedSettings } from './container-conventions.ts'
import { isKafkaDirectory, kafkaDirectoryProblem } from './kafka-directory.ts'
import { findStartProblems } from './start-problems.ts'
import {
  checkStartRefusals,
  findStartRefusals,
  refuseIgnoredClientAuth,
  refuseIgnoredSecurity,
  SECURE_START_FILE,
} from './start-refusals.ts'
import { applyDefaultListener, checkZooKeeper, withStandardAuthorizer } from './zookeeper-settings.ts'

export const brokerTable: ConfigTable = brokerConfigTable(staticConfigShape)

export interface BrokerConfig
  extends ConfigOf<typeof staticConfigShape>, ClusterConfig, Topology, ListenerEntries {
  /** The settings that any source set explicitly, including the static defaults for topics. */
  readonly given: ConfigEntries
  /** Whether a listener on 127.0.0.1 also serves `::1`. */
  readonly addsIpv6Loopback: boolean
  /** Ignored settings and ambiguous values. `startBroker` logs them. */
  readonly warnings: readonly string[]
  /** `log.dir` as written, if quotes, escapes, a comment or `~` make it differ from `dataDirectory`; otherwise null. */
  readonly literalDataDirectory: string | null
  /** True if the bootstrap users come from a container image's JAAS file or variables, and not from a setting. @internal */
  readonly hasImageUsers?: boolean
  /** `--kafka-env`: Kafka's defaults apply, and what they leave open need not be written out. @internal */
  readonly hasKafkaDefaults?: boolean
  /** The reasons to refuse a start that lie in variables and volumes, and not in the settings. @internal */
  readonly sourceRefusals?: readonly string[]
}

export interface ConfigSources {
  /** Settings from flags, by key, with the flag as the user wrote it. */
  readonly flags?: ReadonlyMap<string, { readonly value: string; readonly flag: string }> | undefined
  readonly environment?: ReadonlyMap<string, string> | undefined
  readonly file?: { readonly path: string; readonly text: string } | undefined
  /** Also apply the `KAFKA_*` variables of `environment`, as Kafka's container images do. Default false. */
  readonly kafkaEnvironment?: boolean | undefined
  /** Advertised for a listener without a host, such as `PLAINTEXT://:9092`. Default `localhost`. */
  readonly hostName?: string | undefined
  /**
   * Use the value of `log.dir` exactly as written, without resolving quotes, escapes, a trailing comment or `~`. `startBroker`
   * does so by itself if a directory with that literal name exists. Default false.
   */
  readonly literalLogDir?: boolean | undefined
  /** Access to local files. If omitted, the volumes and files that variables name are not checked. @internal */
  readonly localFiles?: LocalFiles
  /**
   * Also check for configuration problems that would otherwise appear only later in the broker's start. If there are several,
   * loading fails with all of them. @internal
   */
  readonly isStarting?: boolean
  /** Add a warning for each problem that would make the broker's start fail after the configuration is loaded. @internal */
  readonly warnsOfStart?: boolean
  /** Also fail if the data directory is Apache Kafka's. @internal */
  readonly refusesKafkaDirectory?: boolean
  /** Also fail if a start would be refused (start-refusals.ts). @internal */
  readonly checksRefusals?: boolean
}

/** Settings as a program gives them, by key, such as `{ 'num.partitions': 3 }`. */
export type Settings = Readonly<Record<string, string | number | boolean>>

export function flagsOf(settings: Settings): NonNullable<ConfigSources['flags']> {
  const entries = Object.entries(settings)
  return new Map(entries.map(([key, value]) => [key, { value: String(value), flag: `setting ${key}` }]))
}

/** One row of `config explain`. */
export interface ExplainedSetting {
  readonly name: string
  readonly value: string
  /** Such as `default`, `--port`, `MILLRACE_LOG_DIR` or `broker.properties:3`. */
  readonly source: string
  readonly documentation: string
}

/**
 * Reads the configuration.
 *
 * @throws {ConfigError} `CONFIG_UNKNOWN`, `CONFIG_INVALID`. The message has one line per error, with its source.
 */
export function loadBrokerConfig(sources: ConfigSources = {}): BrokerConfig {
  return load(sources).config
}

/**
 * Lists every setting with its value and source, then the Kafka-only keys that were given. @throws {ConfigError} As
 * `loadBrokerConfig` does.
 */
export function explainBrokerConfig(sources: ConfigSources = {}): readonly ExplainedSetting[] {
  const { given } = load(sources)
  const rows = brokerTable.definitions.map(({ name, fallback, documentation, isSensitive }) => {
    const found = given.get(name)
    const value = isSensitive ? '(hidden)' : (found?.value ?? fallback)
    return { name, value, source: found?.source ?? 'default', documentation }
  })
  for (const [name, { value, source }] of given) {
    if (brokerTable.find(name) !== undefined) continue
    const overridden = brokerTable.find(baseKey(name))
    const documentation = overridden?.documentation ?? TOPOLOGY_KEYS.get(name)
    // Hide the value of an ignored key, because it may be a password.
    if (documentation === undefined)
      rows.push({ name, value: '(ignored)', source, documentation: 'No effect.' })
    else
      rows.push({ name, value: overridden?.isSensitive === true ? '(hidden)' : value, source, documentation })
  }
  return rows
}

function load(sources: ConfigSources): { config: BrokerConfig; given: GivenSettings } {
  const report = new ConfigReport()
  const { given, literalDataDirectory, hasImageUsers } = merge(sources, report)
  const own = [...given].filter(([name]) => brokerTable.find(name) !== undefined)
  const entries = new Map(own.map(([name, { value }]) => [name, value]))
  const typed = resolveConfigs({ ...staticConfigShape, ...clusterConfigShape }, [
    { source: 'static broker', entries },
  ])
  const topology = resolveTopology(typed, given, sources.hostName, report)
  checkKafkaKeys(given, report)
  checkZooKeeper(given, report)
  const excluded = given.get(excludedConfig.name)
  if (excluded !== undefined)
    report.reject(excluded, 'it can only be set at run time. Use `millrace broker config`')
  const origin = given.get(minIsrOriginConfig.name)
  if (origin !== undefined) report.reject(origin, 'the controller maintains it. Remove it')
  checkScaledDefaults(given, report)
  const lockout = findLockout(typed)
  if (lockout !== null) report.add(new ConfigError('CONFIG_INVALID', 'max.connections.per.ip', lockout))
  const overrides = [...given].filter(([name]) => baseKey(name) !== name)
  const config = {
    ...typed,
    ...topology,
    // A bucket without a URL shares the broker's disk, so a deletion must free its space.
    ...(typed.remoteUrl === '' &&
      !given.has('remote.log.restore.point.retention.ms') && { restorePointRetentionMs: 0 }),
    addsIpv6Loopback: typed.ipv6Loopback === 'auto' ? !given.has('listeners') : typed.ipv6Loopback === 'true',
    given: entries,
    listenerOverrides: new Map(overrides.map(([name, { value }]) => [name.toLowerCase(), value])),
    warnings: report.warnings,
    literalDataDirectory,
    hasKafkaDefaults: sources.kafkaEnvironment === true,
    sourceRefusals: report.refusals,
    ...(hasImageUsers && { hasImageUsers }),
  }
  if (!typed.enforcesRebalanceProtocols && !typed.rebalanceProtocols.includes('consumer'))
    report.warnings.push(
      'Ignoring group.coordinator.rebalance.protocols: set group.coordinator.rebalance.protocols.enforce=true to disable the consumer protocol',
    )
  checkSecurity(config, report)
  checkGateway(config, report)
  refuseIgnoredSecurity(config, sources.environment ?? new Map<string, string>(), report)
  refuseIgnoredClientAuth(config, given, report)
  checkRemoteSettings(config, given, report)
  if (sources.localFiles !== undefined && (report.hasErrors || sources.isStarting === true)) {
    const problems = findStartProblems(config, sources.localFiles)
    // If only one check of the broker's start would fail, do not report it here: the start reports it later, with a specific error code.
    if (report.hasErrors || problems.length > 1)
      for (const problem of problems) report.add(new ConfigError('CONFIG_INVALID', '', problem))
  }
  report.throwIfAny()
  const wasSecured = (): boolean =>
    readText(sources.localFiles, `${config.dataDirectory}/${SECURE_START_FILE}`) !== null
  if (sources.localFiles !== undefined && sources.warnsOfStart === true) {
    const problems = [
      ...findStartRefusals(config, wasSecured()),
      ...findStartProblems(config, sources.localFiles),
    ]
    for (const problem of problems.flatMap((lines) => lines.split('\n')))
      report.warnings.push(`A start would fail. ${problem}`)
  }
  if (
    sources.refusesKafkaDirectory === true &&
    sources.localFiles !== undefined &&
    isKafkaDirectory(sources.localFiles, config.dataDirectory)
  )
    throw new ConfigError('CONFIG_INVALID', 'log.dir', kafkaDirectoryProblem(config.dataDirectory))
  if (sources.checksRefusals === true) checkStartRefusals(config, wasSecured())
  return { config, given }
}

/** The settings of each source, lowest precedence first. */
function readSources(sources: ConfigSources, report: ConfigReport): GivenSetting[][] {
  const { file, flags, environment = new Map<string, string>() } = sources
  if (sources.kafkaEnvironment === true) reportMountedSettings(sources.localFiles, file?.path, report)
  return [
    file === undefined ? [] : readProperties(file, (name) => isKnownKey(brokerTable, name), report),
    readKafkaVariables(environment, sources.kafkaEnvironment === true, brokerTable, report),
    readMillraceVariables(environment, brokerTable, report),
    [...(flags ?? [])].map(([name, { value, flag }]) => ({ name, value: value.trim(), source: flag })),
  ]
}

/** Merges all sources, and returns the valid settings by canonical key. Escapes, quotes and units in their values are resolved. */
function merge(
  sources: ConfigSources,
  report: ConfigReport,
): { given: GivenSettings; literalDataDirectory: string | null; hasImageUsers: boolean } {
  const given = new Map<string, GivenSetting>()
  let literalDataDirectory: string | null = null
  for (const setting of readSources(sources, report).flatMap((each) =>
    withoutShadowedAliases(each, report).map((one) => withStandardAuthorizer(one, report)),
  )) {
    const { name, source } = setting
    const key = KEY_ALIASES.get(name) ?? name
    if (brokerTable.find(baseKey(key)) === undefined && isKafkaKey(key)) {
      given.set(key, { ...setting, value: plainValue(setting) })
    } else if (UNLIMITED_VALUES.get(key) === plainValue(setting)) {
      given.delete(key)
      report.warnings.push(
        `Cannot make ${key} unlimited: using the default, ${brokerTable.get(key).fallback} (from ${source})`,
      )
    } else {
      try {
        const value =
          key === 'log.dir'
            ? directoryOf(setting, sources, report)
            : intendedValue(setting, brokerTable.get(baseKey(key)), report)
        const fault = setting.javaValue === undefined ? null : findTextFault(value, 'value')
        if (fault !== null)
          throw new ConfigError('CONFIG_INVALID', key, `Cannot read ${name}: ${fault.cause}. ${fault.remedy}`)
        brokerTable.check(baseKey(key), value)
        given.set(key, { ...setting, value })
        if (key === 'log.dir')
          literalDataDirectory = name === key && value !== setting.value ? setting.value : null
      } catch (error) {
        if (!(error instanceof ConfigError)) throw error
        if (ONCE_INERT_KEYS.has(key)) report.warnings.push(`${error.message}. Ignoring it (from ${source})`)
        else report.add(new ConfigError(error.code, key, `${error.message} (from ${source})`))
      }
    }
  }
  const { kafkaEnvironment, environment = new Map<string, string>(), localFiles: files } = sources
  const derived = kafkaEnvironment === true ? containerSettings({ environment, given, files, report }) : []
  for (const setting of derived) given.set(setting.name, setting)
  const hasImageUsers = derived.some(({ name }) => baseKey(name) === 'sasl.bootstrap.users')
  applyDefaultListener(given, report)
  return { given, literalDataDirectory, hasImageUsers }
}

/** Kafka's rules within one source: log.dirs overrides log.dir, and broker.id is -1 or equal to node.id. */
function withoutShadowedAliases(settings: readonly GivenSetting[], report: ConfigReport): GivenSetting[] {
  const byName = new Map(settings.map((setting) => [setting.name, setting]))
  return settings.filter((setting) => {
    if (setting.name === 'log.dir' && byName.has('log.dirs')) {
      report.warnings.push(`Ignoring log.dir: log.dirs takes precedence (from ${setting.source})`)
      return false
    }
    if (setting.name !== 'broker.id') return true
    if (plainValue(setting) === '-1') return false
    const nodeId = byName.get('node.id')
    if (nodeId !== undefined && plainValue(nodeId) !== plainValue(setting))
      report.reject(setting, `it differs from node.id, which is ${quote(nodeId.value)}`)
    return nodeId === undefined
  })
}

function directoryOf(
  setting: GivenSetting,
  { environment, literalLogDir }: ConfigSources,
  report: ConfigReport,
): string {
  const { name, value, source } = setting
  const home = environment?.get('HOME') ?? environment?.get('USERPROFILE')
  const isLiteral = name === 'log.dir' && literalLogDir === true
  const path = intendedDirectory(setting, home, isLiteral ? new ConfigReport() : report)
  if (isLiteral && path !== value) {
    report.warnings.push(
      `Using the existing directory ${quote(value)}, with quotes, escapes, # and ~ taken literally. To use ${quote(path)}, stop the broker and move the directory there (from ${source})`,
    )
    return value
  }
  if (name === 'log.dir') return path
  const paths = splitList(path)
  if (paths.length > 1)
    report.reject(
      setting,
      `it lists ${paths.length} directories, but a broker has only one. Combine the disks in one volume, or run one broker per disk`,
    )
  return paths[0] ?? ''
}

/**
 * Rejects unsupported Kafka settings and warns of those without effect. It runs after the merge, so that a flag can turn off what
 * the file requests.
 */
function checkKafkaKeys(given: GivenSettings, report: ConfigReport): void {
  const inert: string[] = []
  for (const [name, setting] of given) {
    const definition = brokerTable.find(baseKey(name))
    if (TOPOLOGY_KEYS.has(name) || (definition !== undefined && definition.isInert !== true)) continue
    const cause = findUnsupported(name, setting.value)
    if (cause === null) inert.push(name)
    // If a Kafka vendor's unsupported setting comes from an environment variable, warn instead of failing. Earlier Millrace
    // releases start with such a variable unless ZooKeeper is configured.
    else if (
      isVendorKey(name) &&
      (given.get('zookeeper.connect')?.value ?? '') === '' &&
      /^(KAFKA|MILLRACE)_\w+$/.test(setting.source)
    )
      report.warnings.push(`Ignoring ${setting.source}: ${cause}`)
    else report.reject(setting, `${cause}. Remove the setting to start without it`)
  }
  if (inert.length > 0)
    report.warnings.push(`Ignoring Kafka settings that have no effect in Millrace: ${inert.join(', ')}`)
}

/** Checks that each broker default given in hours or minutes is, once converted, within the range of its topic setting. */
function checkScaledDefaults(given: GivenSettings, report: ConfigReport): void {
  for (const definition of topicConfigs.definitions) {
    const synonym = definition.synonyms.find(({ name }) => given.has(name))
    if (synonym === undefined || synonym.factor === 1) continue
    const setting = given.get(synonym.name)!
    if (!isValidConfig(definition, multiplied(setting.value, synonym.factor)))
      report.reject(setting, `it is the default of ${definition.name}, which must be ${definition.allowed}`)
  }
}
