/**
 * Translates the settings of ZooKeeper-based Kafka releases. It rejects the settings of a broker in a multi-broker cluster,
 * because without ZooKeeper that broker would run alone.
 */
import { STANDARD_AUTHORIZER } from './authorization-settings.ts'
import type { ConfigReport, GivenSetting, GivenSettings } from './given-setting.ts'
import { hasDefaultListeners } from './container-conventions.ts'
import { parseListenerSpec } from './listener-spec.ts'
import { plainValue } from './setting-value.ts'

const ZOOKEEPER_AUTHORIZERS = [
  'kafka.security.authorizer.AclAuthorizer',
  'kafka.security.auth.SimpleAclAuthorizer',
]
/** The settings in which a value above 1 suggests that the cluster has other brokers. */
const CLUSTER_SIGNS = [
  'default.replication.factor',
  'offsets.topic.replication.factor',
  'transaction.state.log.replication.factor',
  'min.insync.replicas',
  'node.id',
]

export function withStandardAuthorizer(setting: GivenSetting, report: ConfigReport): GivenSetting {
  const { name, source } = setting
  if (name !== 'authorizer.class.name' || !ZOOKEEPER_AUTHORIZERS.includes(plainValue(setting))) return setting
  report.warnings.push(
    `Using the standard authorizer: ACLs in ZooKeeper are not read, so create them again (from ${source})`,
  )
  return { name, source, value: STANDARD_AUTHORIZER }
}

/** Replaces `port`, `host.name` and their advertised forms with Kafka's default listener, if no other is set. */
export function applyDefaultListener(given: Map<string, GivenSetting>, report: ConfigReport): void {
  if (!hasDefaultListeners(given) || report.hasRejected('listeners')) return
  const advertised = given.get('advertised.listeners')
  if (advertised !== undefined && parseListenerSpec(advertised.value)?.name !== 'PLAINTEXT') return
  const keys = ['host.name', 'port', 'advertised.host.name', 'advertised.port']
  const [host, port, advertisedHost = host, advertisedPort = port] = keys.map((key) => given.get(key))
  // Look for `advertised.host.name` and `advertised.port` in the properties file, where they show that the broker should be
  // reachable from the network. Environment variables of these names do not show that, because other software sets them too.
  const inFile = [advertisedHost, advertisedPort].find((setting) => setting?.javaValue !== undefined)
  const zookeeper = given.get('zookeeper.connect')
  const inImage = given.has('listeners') || advertisedHost !== undefined || advertisedPort !== undefined
  const cause = advertised ?? inFile ?? (inImage && zookeeper?.value !== '' ? zookeeper : undefined)
  if (cause === undefined) return
  const set = (name: string, hostName = '', portNumber = '9092'): void => {
    const setting = { name, value: `PLAINTEXT://${hostName}:${portNumber}`, source: cause.source }
    if (parseListenerSpec(setting.value) === undefined)
      report.reject(
        setting,
        `${setting.value} is not a valid address. Correct ${keys.filter((key) => given.has(key)).join(' or ')}`,
      )
    else given.set(name, setting)
  }
  set('listeners', host?.value, port?.value)
  if (advertised === undefined) set('advertised.listeners', advertisedHost?.value, advertisedPort?.value)
  for (const key of keys) given.delete(key)
}

export function checkZooKeeper(given: GivenSettings, report: ConfigReport): void {
  const setting = given.get('zookeeper.connect')
  if (
    setting === undefined ||
    setting.value === '' ||
    (given.get('controller.quorum.voters')?.value ?? '') !== ''
  )
    return
  const advertised = given.get('advertised.listeners')
  if (advertised?.value.includes('_{') === true)
    report.reject(
      advertised,
      'commands such as HOSTNAME_COMMAND are not run. Replace the placeholder with its value',
    )
  const edits =
    'For a cluster, give every broker an empty data directory, its own broker.id, and the same controller.quorum.voters (ID@HOST:PORT of each inter-broker listener), cluster.id (22 letters or digits) and cluster.secret (at least 16 characters)'
  // Collect the settings that were derived from this one, such as the listeners. The advice to remove this setting must say to
  // set those explicitly.
  const kept = [...given.values()]
    .filter((each) => each !== setting && each.source === setting.source)
    .map(({ name, value }) => ` and set ${name}=${value}`)
  const sign = CLUSTER_SIGNS.map((key) => given.get(key)).find((each) => Number(each?.value) > 1)
  if (sign === undefined) report.warnings.push(`Running as a single broker: ZooKeeper is not used. ${edits}`)
  else
    report.reject(
      setting,
      `ZooKeeper is not used, so this node would not join the cluster that ${sign.name}=${sign.value} suggests. ${edits}. For a single broker, remove the setting${kept.join('')}`,
    )
}
