/**
 * What `millrace start` prints once it serves: where it listens, where its data is, what an acknowledgement means, and
 * what to try next.
 */
import { resolve } from 'node:path'
import { shellWord } from '../../src/base/shell-command.ts'
import type { Broker, BrokerConfig, ConfigSources } from '../../src/index.ts'
import { hasOtherDefault } from '../connect.ts'
import type { Context } from '../context.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import type { ClientAccess } from './start-secure.ts'
import { packageVersion } from '../version.ts'

/** Testcontainers and similar tools wait for one of these phrases. */
export const KAFKA_READY_LINE =
  "Ready. For tools that wait for Kafka's log: Transitioning from RECOVERY to RUNNING. Kafka Server started"

/** What an acknowledgement means under each durability, for the topics that do not override it. */
const DURABILITY_MEANINGS: ReadonlyMap<string, string> = new Map([
  ['disk', 'an acknowledged record is on stable storage'],
  ['os', 'an acknowledged record is in the page cache: it survives a process crash, but not a power loss'],
  ['memory', 'records are gone when the broker stops'],
])

export async function describePlace(
  broker: Broker,
  sources: ConfigSources,
  isEphemeral: boolean,
): Promise<StartedBroker> {
  const { explainBrokerConfig, loadBrokerConfig } = await import('../../src/index.ts')
  const config = loadBrokerConfig(sources)
  const durability =
    explainBrokerConfig(sources).find(({ name }) => name === 'log.durability')?.value ?? 'disk'
  return {
    version: packageVersion(),
    pid: process.pid,
    clusterId: broker.clusterId,
    nodeId: broker.nodeId,
    listeners: broker.listeners.map((bound) => {
      const { name, host, port, securityProtocol } = bound
      const scheme = securityProtocol?.endsWith('SSL') === true ? 'wss' : 'ws'
      const protocol = config.listeners.find((listener) => listener.name === name)?.protocol ?? 'any'
      const address = `${reachable(bound)}:${port}`
      return {
        name,
        host,
        port,
        bootstrap: protocol === 'http' ? null : address,
        url:
          protocol === 'kafka'
            ? null
            : `${scheme}://${address}${config.webSocketPath === '/' ? '' : config.webSocketPath}`,
      }
    }),
    ...(config.isDedicatedController === true ? { isDedicatedController: true } : {}),
    ...((broker.listeners[0]?.securityProtocol ?? 'PLAINTEXT') === 'PLAINTEXT' ? {} : { isSecured: true }),
    consoleUrl: findConsoleUrl(broker, config),
    dataDirectory: isEphemeral ? null : resolve(config.dataDirectory),
    durability: isEphemeral ? 'memory' : durability,
  }
}

function findConsoleUrl({ listeners }: Broker, config: BrokerConfig): string | null {
  const spec = config.listeners.find(
    ({ protocol, isController }) => protocol !== 'kafka' && isController !== true,
  )
  const listener = listeners.find(({ name }) => name === spec?.name)
  if (config.consoleMode === 'off' || listener === undefined) return null
  const scheme = listener.securityProtocol?.endsWith('SSL') === true ? 'https' : 'http'
  return `${scheme}://${reachable(listener)}:${listener.port}/`
}

/** Returns a host name by which clients on this machine can reach the listener. */
function reachable({ host, isIpv6LoopbackTaken }: Broker['listeners'][number]): string {
  if (isIpv6LoopbackTaken === true) return host
  if (host === '0.0.0.0' || host === '::' || host === '127.0.0.1') return 'localhost'
  return host.includes(':') ? `[${host}]` : host
}

const KAFKA_PORT = 9092

/** Whether commands reach the listener without `-b`. The bootstrap address is 127.0.0.1 only if `localhost` may resolve to another server. */
function isDefaultAddress(listener: StartedBroker['listeners'][number] | undefined): boolean {
  return listener?.port === KAFKA_PORT && listener.bootstrap?.startsWith('127.0.0.1:') !== true
}

export function bootstrapOf(brokers: readonly StartedBroker[]): string {
  return brokers.map(({ listeners: [first] }) => first?.bootstrap ?? first?.url).join(',')
}

function securityRows(access: ClientAccess | undefined, bootstrap: string): (readonly [string, string])[] {
  if (access === undefined) return []
  return [
    [
      'Security',
      `SASL_SSL with ACLs; the files below hold the password of the super user ${access.username}`,
    ],
    ['CA', access.caFile],
    ['kcat', `kcat -F ${shellWord(access.kcatFile)} -L`],
    [
      'Java',
      `kafka-topics.sh --bootstrap-server ${shellWord(bootstrap)} --command-config ${shellWord(access.javaFile)} --list`,
    ],
  ]
}

function profileFlag(access: ClientAccess | undefined): string | null {
  return typeof access?.profile === 'string' ? ` --profile ${shellWord(access.profile)}` : null
}

/**
 * Prints the banner for the processes of one machine. Only the first process's addresses are shown, because clients discover the
 * others through it.
 */
export async function printPlace(
  context: Context,
  places: readonly StartedBroker[],
  access?: ClientAccess,
): Promise<void> {
  const { out } = context
  const place = places[0]!
  const row = (title: string, value: string): Promise<void> =>
    out.line(`  ${out.style('dim', title.padEnd(12))}${value}`)
  await out.line(`${out.style('bold', 'Millrace')} ${place.version}`)
  await out.line()
  for (const { bootstrap, url } of place.listeners) {
    if (bootstrap !== null) await row('Kafka', out.style('green', bootstrap))
    if (url !== null) await row('WebSocket', out.style('green', url))
  }
  const { consoleUrl, dataDirectory, durability } = place
  if (consoleUrl !== null) await row('Console', out.style('green', consoleUrl))
  await row('Data', dataDirectory ?? 'in memory, gone when it stops')
  if (dataDirectory !== null)
    await row('Durability', `${durability}: ${DURABILITY_MEANINGS.get(durability) ?? ''}`)
  await row('Cluster', `${place.clusterId}, node ${place.nodeId}`)
  for (const [index, { nodeId, pid, listeners }] of places.length > 1 ? places.entries() : [])
    await row(
      `Process ${index + 1}`,
      `node ${nodeId}, port ${listeners.map(({ port }) => port).join(' and ')}, pid ${pid}`,
    )
  for (const [title, value] of securityRows(access, bootstrapOf([place]))) await row(title, value)
  await out.line()
  const [first] = place.listeners
  const address = first?.bootstrap ?? first?.url ?? null
  const where =
    profileFlag(access) ??
    (address === null || (isDefaultAddress(first) && !(await hasOtherDefault(context)))
      ? ''
      : ` -b ${shellWord(address)}`)
  if (place.isDedicatedController === true) await row('Role', 'controller; clients connect to the brokers')
  else if (access === undefined && place.isSecured === true)
    await row('Try it', 'save the address, CA and login in a profile: npx millrace profile set --help')
  else {
    await row('Try it', `npx millrace topic create events${where}`)
    await row('', `echo hello | npx millrace produce events${where}`)
    await row('', `npx millrace tail events${where}`)
  }
  await row('Stop it', 'Ctrl-C')
  await out.line()
}

/** Prints the banner for `--brokers`, with a bootstrap list of all its brokers. */
export async function printClusterPlace(
  context: Context,
  brokers: readonly StartedBroker[],
  dataDirectory: string,
  access?: ClientAccess,
): Promise<void> {
  const { out } = context
  const row = (title: string, value: string): Promise<void> =>
    out.line(`  ${out.style('dim', title.padEnd(12))}${value}`)
  const listeners = brokers.flatMap(({ listeners: [first] }) => (first === undefined ? [] : [first]))
  const bootstrap = listeners.flatMap((each) => (each.bootstrap === null ? [] : [each.bootstrap])).join(',')
  await out.line(
    `${out.style('bold', 'Millrace')} ${packageVersion()}, ${brokers.length} brokers on this machine`,
  )
  await out.line()
  if (bootstrap !== '') await row('Kafka', out.style('green', bootstrap))
  for (const { url } of listeners) if (url !== null) await row('WebSocket', out.style('green', url))
  const consoleUrl = brokers[0]?.consoleUrl ?? null
  if (consoleUrl !== null) await row('Console', out.style('green', consoleUrl))
  await row('Data', resolve(dataDirectory))
  const durability = brokers[0]?.durability ?? 'disk'
  await row(
    'Durability',
    `${durability}, at every in-sync replica: ${DURABILITY_MEANINGS.get(durability) ?? ''}`,
  )
  await row('Cluster', `${brokers[0]!.clusterId}, processes ${brokers.map(({ pid }) => pid).join(', ')}`)
  for (const [title, value] of securityRows(access, bootstrap)) await row(title, value)
  await out.line()
  const where =
    profileFlag(access) ??
    (isDefaultAddress(listeners[0]) && !(await hasOtherDefault(context)) ? '' : ` -b ${shellWord(bootstrap)}`)
  await row('Try it', `npx millrace topic create events${where}`)
  await row('', `npx millrace topic describe events${where}`)
  await row('', 'Then kill one of the processes, and describe the topic again')
  await row('Stop it', 'Ctrl-C')
  await out.line()
}
