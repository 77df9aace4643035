/**
 * Reads settings from `MILLRACE_*` variables, and from `KAFKA_*` variables as Kafka's container images define them. The
 * environment is shared with other software, so a variable that names no setting is not an error.
 */
import { editDistance } from '../../base/edit-distance.ts'
import { isValidConfig, type ConfigTable } from '../../metadata/config-table.ts'
import type { ConfigReport, GivenSetting } from './given-setting.ts'
import { isKafkaKey } from './kafka-keys.ts'
import { CONTAINER_VARIABLE } from './container-conventions.ts'
import { readContainerValue } from './container-escapes.ts'
import { baseKey } from './listener-settings.ts'

type Environment = ReadonlyMap<string, string>

/** Matches the variables that Kubernetes injects for every Service whose name starts with `MILLRACE` or `KAFKA`. */
const SERVICE_LINK = /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_\w+)?)?)$/
const CLI_VARIABLE = /^MILLRACE_(BOOTSTRAP|CONFIG|PARENT|PROFILE)$/
const JVM_VARIABLE = /^KAFKA_(\w*OPTS|\w*LOG4J\w*|JMX_\w+|HOME|VERSION|DEBUG)$/
const TYPO_DISTANCE_MAX = 1

export function readMillraceVariables(
  environment: Environment,
  table: ConfigTable,
  report: ConfigReport,
): GivenSetting[] {
  const settings: GivenSetting[] = []
  for (const [source, value] of environment) {
    if (!source.startsWith('MILLRACE_') || CLI_VARIABLE.test(source) || SERVICE_LINK.test(source)) continue
    const setting = { name: keyOf(source), value: value.trim(), source }
    // A misspelled setting is kept, so that validation rejects it. Ignoring it could mean default retention
    // or the wrong directory.
    if (isKnownKey(table, setting.name) || isTypo(table, setting)) settings.push(setting)
    else report.warnings.push(`Ignoring ${source}: there is no setting ${setting.name}`)
  }
  return settings
}

/** @param isEnabled - If false, no `KAFKA_*` variable is applied, and a warning reports those that would have had an effect. */
export function readKafkaVariables(
  environment: Environment,
  isEnabled: boolean,
  table: ConfigTable,
  report: ConfigReport,
): GivenSetting[] {
  const settings: GivenSetting[] = []
  for (const [source, value] of environment) {
    const isCandidate = source.startsWith('KAFKA_') || (isEnabled && source === 'CLUSTER_ID')
    const isPort = isEnabled && /^KAFKA_(CFG_)?(ADVERTISED_)?PORT$/.test(source) && /^\d+$/.test(value)
    if (
      !isCandidate ||
      JVM_VARIABLE.test(source) ||
      CONTAINER_VARIABLE.test(source) ||
      (SERVICE_LINK.test(source) && !isPort)
    )
      continue
    const name = source === 'KAFKA_KRAFT_CLUSTER_ID' ? 'cluster.id' : imageKeyOf(source)
    if (isKnownKey(table, name))
      settings.push({
        name,
        source,
        value: isEnabled ? readContainerValue({ name, value, source }, report) : value,
      })
    else if (isEnabled && source === 'KAFKA_CREATE_TOPICS')
      report.warnings.push(`Ignoring ${source}: create the topics with "millrace topic create"`)
    else if (isEnabled) report.warnings.push(`Ignoring ${source}: there is no setting ${name}`)
  }
  if (isEnabled || settings.length === 0) return settings
  const names = settings.map(({ source }) => source).join(', ')
  report.warnings.push(`Ignoring ${names}: KAFKA_* variables apply only with --kafka-env`)
  return []
}

export function isKnownKey(table: ConfigTable, name: string): boolean {
  return table.find(name) !== undefined || isKafkaKey(name)
}

/** Converts a variable name to a setting key: one underscore becomes a dot, two an underscore, and three a dash. */
function keyOf(variable: string): string {
  return variable
    .replace(/^(MILLRACE|KAFKA_CFG|KAFKA)_/, '')
    .toLowerCase()
    .replace(/_{1,3}/g, ({ length }) => '._-'.charAt(length - 1))
}

/**
 * Like `keyOf`, but restores the underscore in the listener names SASL_SSL and SASL_PLAINTEXT, as Bitnami's container image does.
 * That image has no escape for underscores.
 */
function imageKeyOf(variable: string): string {
  const key = keyOf(variable)
  const restored = key.replace(/^(listener\.name\.sasl)\.(ssl|plaintext)\./, '$1_$2.')
  return variable.startsWith('KAFKA_CFG_') && baseKey(restored) !== restored ? restored : key
}

/**
 * Whether the name looks like a misspelled setting and the value is valid for that setting. MILLRACE_NODE_IP=10.0.0.1, for
 * example, is not a misspelled node.id.
 */
function isTypo(table: ConfigTable, { name, value }: GivenSetting): boolean {
  return table.definitions.some(
    (definition) =>
      editDistance(name, definition.name) <= TYPO_DISTANCE_MAX && isValidConfig(definition, value),
  )
}
