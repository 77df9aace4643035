/** Apache Kafka for tests: a cluster on loopback, and the command-line tools. install.sh provides the jars. */
import { randomUUID } from 'node:crypto'
import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LineProcess, run } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const LIBS = process.env['COMPAT_KAFKA_LIBS'] ?? ''

/** Why Kafka cannot run here, or null if it can. */
export const kafkaMissing: string | null = existsSync(join(LIBS, 'kafka-nodes.jar'))
  ? null
  : 'COMPAT_KAFKA_LIBS has no Kafka jars; npm run compat installs them'

const LIBS_3 = process.env['COMPAT_KAFKA_3_LIBS'] ?? ''

/** The same for Kafka 3.9. */
export const kafka3Missing: string | null = existsSync(join(LIBS_3, 'kafka-nodes.jar'))
  ? null
  : 'COMPAT_KAFKA_3_LIBS has no Kafka jars; npm run compat installs them'

const JVM_OPTIONS = [
  '-XX:TieredStopAtLevel=1',
  '-XX:+UseSerialGC',
  '-Xmx1g',
  '-Xlog:disable',
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
]
const JVM_FLAGS = [...JVM_OPTIONS, '-cp', join(LIBS, '*')]

/** Main classes by the name of the script in Kafka's bin directory. */
const TOOLS: Readonly<Record<string, string>> = {
  'connect-mirror-maker': 'org.apache.kafka.connect.mirror.MirrorMaker',
  'kafka-broker-api-versions': 'org.apache.kafka.tools.BrokerApiVersionsCommand',
  'kafka-cluster': 'org.apache.kafka.tools.ClusterTool',
  'kafka-configs': 'kafka.admin.ConfigCommand',
  'kafka-console-consumer': 'org.apache.kafka.tools.consumer.ConsoleConsumer',
  'kafka-console-producer': 'org.apache.kafka.tools.ConsoleProducer',
  'kafka-console-share-consumer': 'org.apache.kafka.tools.consumer.ConsoleShareConsumer',
  'kafka-consumer-groups': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'kafka-delete-records': 'org.apache.kafka.tools.DeleteRecordsCommand',
  'kafka-dump-log': 'org.apache.kafka.tools.DumpLogSegments',
  'kafka-features': 'org.apache.kafka.tools.FeatureCommand',
  'kafka-get-offsets': 'org.apache.kafka.tools.GetOffsetShell',
  'kafka-groups': 'org.apache.kafka.tools.GroupsCommand',
  'kafka-leader-election': 'org.apache.kafka.tools.LeaderElectionCommand',
  'kafka-log-dirs': 'org.apache.kafka.tools.LogDirsCommand',
  'kafka-metadata-quorum': 'org.apache.kafka.tools.MetadataQuorumCommand',
  'kafka-reassign-partitions': 'org.apache.kafka.tools.reassign.ReassignPartitionsCommand',
  'kafka-share-groups': 'org.apache.kafka.tools.consumer.group.ShareGroupCommand',
  'kafka-topics': 'org.apache.kafka.tools.TopicCommand',
}

/** The first successful tool run saves its loaded classes here, which shortens the startup of later runs. */
const CLASS_ARCHIVE = join(LIBS, 'tools.jsa')

export interface ToolResult {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

/**
 * Runs a tool until it exits.
 * @param tool - A script name such as `kafka-topics`, or a main class.
 */
export async function runKafkaTool(tool: string, args: readonly string[], input = ''): Promise<ToolResult> {
  const draft = `${CLASS_ARCHIVE}.${randomUUID()}`
  const archive = existsSync(CLASS_ARCHIVE)
    ? `-XX:SharedArchiveFile=${CLASS_ARCHIVE}`
    : `-XX:ArchiveClassesAtExit=${draft}`
  const { code, out, err } = await run('java', [archive, ...JVM_FLAGS, TOOLS[tool] ?? tool, ...args], {
    input,
  })
  if (code === 0 && existsSync(draft)) renameSync(draft, CLASS_ARCHIVE)
  return { code, out: out.toString(), err }
}

/** Starts a tool that keeps running. It is killed at the latest when the test file ends. */
export function startKafkaTool(tool: string, args: readonly string[]): LineProcess {
  return new LineProcess('java', [
    `-XX:SharedArchiveFile=${CLASS_ARCHIVE}`,
    ...JVM_FLAGS,
    TOOLS[tool] ?? tool,
    ...args,
  ])
}

export interface KafkaOptions {
  /** Default 1. Node IDs start at 1, and every node is both broker and controller. */
  readonly brokers?: number
  /** Default 4.3. */
  readonly version?: '3.9' | '4.3'
  readonly settings?: Readonly<Record<string, string>>
}

export interface KafkaCluster {
  /** `host:port` of each broker, in the order of node IDs. */
  readonly bootstrap: readonly string[]
  /** The log directory of each broker. */
  readonly directories: readonly string[]
  /** Warnings and errors logged so far. */
  readonly log: readonly string[]
  /** A controlled shutdown. */
  stopNode(nodeId: number): Promise<void>
  stop(): Promise<void>
}

/** Starts a new cluster. It is killed and deleted at the latest when the test file ends. */
export async function startKafka({
  brokers = 1,
  version = '4.3',
  settings = {},
}: KafkaOptions = {}): Promise<KafkaCluster> {
  const root = temporaryDirectory('kafka')
  const addresses = (await reservePorts(2 * brokers)).map((port) => `127.0.0.1:${port}`)
  const bootstrap = addresses.slice(0, brokers)
  const controllers = addresses.slice(brokers)
  const directories = bootstrap.map((_, index) => join(root, `node-${index + 1}`))
  const files = directories.map((directory, index) => {
    const file = `${directory}.properties`
    writeProperties(file, {
      'process.roles': 'broker,controller',
      'node.id': index + 1,
      'controller.quorum.voters': controllers.map((address, at) => `${at + 1}@${address}`).join(','),
      listeners: `PLAINTEXT://${bootstrap[index]},CONTROLLER://${controllers[index]}`,
      'controller.listener.names': 'CONTROLLER',
      'log.dirs': directory,
      'offsets.topic.replication.factor': brokers,
      'offsets.topic.num.partitions': 3,
      'transaction.state.log.replication.factor': brokers,
      'transaction.state.log.num.partitions': 3,
      'transaction.state.log.min.isr': 1,
      'share.coordinator.state.topic.replication.factor': brokers,
      'share.coordinator.state.topic.num.partitions': 3,
      'share.coordinator.state.topic.min.isr': 1,
      'group.share.assignment.interval.ms': 0,
      'group.initial.rebalance.delay.ms': 0,
      'log.cleaner.dedupe.buffer.size': 4 * 1024 * 1024,
      // A busy machine must not cause a failover.
      'controller.quorum.fetch.timeout.ms': 20_000,
      'broker.session.timeout.ms': 60_000,
      'initial.broker.registration.timeout.ms': 180_000,
      ...settings,
    })
    return file
  })
  const classPath = join(version === '3.9' ? LIBS_3 : LIBS, '*')
  const jvm = new LineProcess('java', [...JVM_OPTIONS, '-cp', classPath, 'KafkaNodes', ...files])
  await jvm.line((line) => line === 'ready')
  return {
    bootstrap,
    directories,
    log: jvm.errLines,
    async stopNode(nodeId) {
      jvm.write(`${nodeId}\n`)
      await jvm.line((line) => line === `stopped ${nodeId}`)
    },
    async stop() {
      await jvm.kill('SIGKILL')
    },
  }
}

export function writeProperties(file: string, properties: Readonly<Record<string, string | number>>): void {
  const lines = Object.entries(properties).map(
    ([key, value]) => `${key}=${String(value).replaceAll('\\', '\\\\')}\n`,
  )
  writeFileSync(file, lines.join(''))
}
