/**
 * Apache Kafka: three KRaft nodes, each broker and controller, with the heap and collector of its own start script. Its
 * jars come from Maven Central (bench/peers/install.ts), unless COMPAT_KAFKA_LIBS names a folder with them.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { newClusterId } from '../../src/env/node/launch/cluster-settings.ts'
import { freePorts } from '../../src/env/node/launch/free-ports.ts'
import { Client, silentLogger, type NodeClientOptions } from '../../src/index.ts'
import { startDelayRelays } from '../load/delay-relay.ts'
import { createTopic, deleteTopic } from '../load/topics.ts'
import type { WorkloadContext } from '../workload.ts'
import { awaitServing } from './await-serving.ts'
import { KAFKA_JARS } from './install.ts'
import { findCommand, ServerGroup, ServerProcess } from './server-process.ts'
import { REPLICAS, type System } from './system.ts'

/** Those of Kafka's start scripts, for brokers and tools alike. */
export const JVM_FLAGS = [
  ...['-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'],
  ...[
    '-XX:InitiatingHeapOccupancyPercent=35',
    '-XX:+ExplicitGCInvokesConcurrent',
    '-Djava.awt.headless=true',
  ],
]
const FORMAT_MS_MAX = 60_000

export const jarsOf = ({ packages }: WorkloadContext): string =>
  process.env['COMPAT_KAFKA_LIBS'] ?? join(packages, KAFKA_JARS)

export const kafka: System = {
  name: 'Apache Kafka',
  findObstacle: async (context) => {
    if (findCommand('java') === null) return 'there is no java: install a Java 17 runtime'
    return existsSync(jarsOf(context)) ? null : 'its jars are missing: npm run bench -- install-peers'
  },
}

/** Starts three nodes, and waits until they replicate a topic. @param ca - Turns TLS on, with the stores in `settings`. */
export async function startServingKafka(
  context: WorkloadContext,
  directory: string,
  settings: KafkaOptions['settings'] = {},
  ca?: string,
  roundTripMs = 0,
): Promise<ServerGroup & { readonly bootstrap: string }> {
  const { servers, bootstrap } = await startKafka(context, directory, {
    settings,
    roundTripMs,
    protocol: ca === undefined ? 'PLAINTEXT' : 'SSL',
  })
  await awaitKafka(servers, { bootstrap, ...(ca !== undefined && { tls: { ca } }) })
  return Object.assign(servers, { bootstrap })
}

export function awaitKafka(servers: ServerGroup, options: NodeClientOptions): Promise<void> {
  return awaitServing(servers, async (topic) => {
    await using client = new Client({ ...options, logger: silentLogger })
    await createTopic(client, {
      topic,
      partitions: 1,
      durability: 'os',
      replicas: servers.pids.length,
      configs: {},
    })
    await deleteTopic(client, topic)
  })
}

export interface KafkaOptions {
  /** Default 3. */
  readonly nodes?: number
  /** Of every listener. Default `PLAINTEXT`. */
  readonly protocol?: 'PLAINTEXT' | 'SSL'
  /** Of replication. Default 0. */
  readonly roundTripMs?: number
  /** Added to each node's server.properties. */
  readonly settings?: Readonly<Record<string, string | number>>
}

/** Formats and starts the nodes. It does not wait until they accept requests. */
export async function startKafka(
  context: WorkloadContext,
  directory: string,
  { nodes = REPLICAS, protocol = 'PLAINTEXT', settings = {}, roundTripMs = 0 }: KafkaOptions = {},
): Promise<{ servers: ServerGroup; bootstrap: string }> {
  const ports = await freePorts(3 * nodes)
  const replicaPorts = ports.splice(2 * nodes)
  const relayPorts = roundTripMs > 0 ? await startDelayRelays(context, replicaPorts, roundTripMs) : null
  const controllerPorts = ports.splice(nodes)
  const clusterId = newClusterId()
  const voters = controllerPorts.map((port, index) => `${index + 1}@127.0.0.1:${port}`).join(',')
  const classPath = join(jarsOf(context), '*')
  const java = findCommand('java')!
  const processes = ports.map((port, index) => {
    const own = join(directory, `kafka-${index}`)
    mkdirSync(own, { recursive: true })
    const path = join(own, 'server.properties')
    const properties = {
      'process.roles': 'broker,controller',
      'node.id': index + 1,
      'controller.quorum.voters': voters,
      listeners: `${protocol}://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPorts[index]!}`,
      'advertised.listeners': `${protocol}://127.0.0.1:${port}`,
      'controller.listener.names': 'CONTROLLER',
      'listener.security.protocol.map': `${protocol}:${protocol},CONTROLLER:${protocol}`,
      'inter.broker.listener.name': relayPorts === null ? protocol : 'REPLICA',
      'log.dirs': join(own, 'data'),
      'offsets.topic.replication.factor': nodes,
      'min.insync.replicas': Math.max(1, nodes - 1),
      // Deleted topics leave the page cache at once, as Millrace's do, instead of being written back for a minute.
      'log.segment.delete.delay.ms': 100,
      // Retention otherwise begins 30 s after the start.
      'log.initial.task.delay.ms': 1000,
      ...settings,
    }
    if (relayPorts !== null) {
      properties.listeners += `,REPLICA://127.0.0.1:${replicaPorts[index]!}`
      properties['advertised.listeners'] += `,REPLICA://127.0.0.1:${relayPorts[index]!}`
      properties['listener.security.protocol.map'] += `,REPLICA:${protocol}`
    }
    const lines = Object.entries(properties).map(([key, value]) => `${key}=${value}\n`)
    writeFileSync(path, lines.join(''))
    const format = [
      '-cp',
      classPath,
      'kafka.tools.StorageTool',
      'format',
      `--cluster-id=${clusterId}`,
      '-c',
      path,
    ]
    execFileSync(java, format, { stdio: 'ignore', timeout: FORMAT_MS_MAX })
    const commandLine = ['-Xms1G', '-Xmx1G', ...JVM_FLAGS, '-cp', classPath, 'kafka.Kafka', path]
    return new ServerProcess(context, { command: java, commandLine, logPath: join(own, 'log') })
  })
  const servers = new ServerGroup(processes)
  const bootstrap = ports.map((port) => `127.0.0.1:${port}`).join(',')
  return { servers, bootstrap }
}
