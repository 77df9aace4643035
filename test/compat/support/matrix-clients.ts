/** The clients of the compatibility matrix, by family. Each function looks for its programs when it is called. */
import { join } from 'node:path'
import * as zlib from 'node:zlib'
import { webSocketSocketFactory } from '../../../src/kafkajs.ts'
import { kcat } from '../../support/programs.ts'
import { KafkaToolsDriver } from '../drivers/kafka-tools.ts'
import { KafkajsDriver } from '../drivers/kafkajs.ts'
import { KcatDriver } from '../drivers/kcat.ts'
import { kafkaMissing } from '../kafka/kafka.ts'
import type { CompatClient } from './capabilities.ts'
import { goClient } from './go-client.ts'
import { javaClient } from './java-client.ts'
import { librdkafkaClient } from './librdkafka-client.ts'
import { LineDriver } from './line-driver.ts'
import { findProgram } from './programs.ts'

const PROTOCOLS = ['classic', 'consumer'] as const
const NO_ASSIGNMENT = { assignment: 'its consumers always join a group' }

export async function allClients(): Promise<CompatClient[]> {
  const families = [javaClients, librdkafkaClients, goClients, pythonClients, kafkajsClients]
  return [...families.flatMap((list) => list()), kcatClient(), kafkaTools(), ...(await platformaticClients())]
}

export function javaClients(): CompatClient[] {
  return PROTOCOLS.map((protocol) => ({
    name: `Java client, group.protocol=${protocol}`,
    protocol,
    canAssign: true,
    ...javaClient,
  }))
}

export function librdkafkaClients(): CompatClient[] {
  const newest = librdkafkaClient()
  return [
    { name: 'librdkafka of Debian', ...librdkafkaClient('COMPAT_DEBIAN_PYTHON') },
    { name: 'librdkafka', canAssign: true, ...newest },
    { name: 'librdkafka, group.protocol=consumer', protocol: 'consumer', ...newest },
  ]
}

export function goClients(): CompatClient[] {
  return [
    { name: 'franz-go', canAssign: true, ...goClient('franz') },
    { name: 'franz-go, ServerSideBalancer', protocol: 'consumer', ...goClient('franz') },
    { name: 'Sarama', ...goClient('sarama') },
    { name: 'Sarama 1.43', ...goClient('sarama-1.43') },
    { name: 'kafka-go', cannot: { idempotence: 'it has no idempotent producer' }, ...goClient('kafkago') },
  ]
}

export function pythonClients(): CompatClient[] {
  return [kafkaPython(), pythonClient('aiokafka', 'aiokafka', 'aiokafka_driver.py')]
}

export function kafkaPython(): CompatClient {
  return { ...pythonClient('kafka-python', 'kafka', 'kafka_python.py'), canAssign: true }
}

export function kafkajsClients(): CompatClient[] {
  const common = { missing: null, cannot: NO_ASSIGNMENT }
  return [
    { name: 'kafkajs', ...common, open: (settings) => new KafkajsDriver(settings) },
    {
      name: 'kafkajs over WebSocket',
      ...common,
      open: (settings) => new KafkajsDriver(settings, webSocketSocketFactory()),
    },
  ]
}

export function kcatClient(): CompatClient {
  return {
    name: 'kcat',
    missing: kcat().missing,
    cannot: { admin: 'it has no command for topics' },
    open: (settings) => new KcatDriver(settings),
  }
}

export function kafkaTools(): CompatClient {
  return {
    name: 'Kafka command-line tools',
    missing: kafkaMissing,
    hasSlowCommands: true,
    open: (settings) => new KafkaToolsDriver(settings),
  }
}

export async function platformaticClients(): Promise<CompatClient[]> {
  // The run of a commit does not install this library.
  const { PlatformaticDriver } = await import('../drivers/platformatic.ts')
  const zstd = 'zstdCompressSync' in zlib ? {} : { 'produce: zstd': 'its zstd needs Node 22.15 or later' }
  return PROTOCOLS.map((protocol) => ({
    name: `@platformatic/kafka, groupProtocol=${protocol}`,
    missing: null,
    cannot: { ...NO_ASSIGNMENT, ...zstd },
    protocol,
    open: (settings) => new PlatformaticDriver(settings),
  }))
}

function pythonClient(name: string, module: string, driver: string): CompatClient {
  const { path, missing } = findProgram('COMPAT_PYTHON', ['-c', `import ${module}`])
  const command = [path, '-u', join(import.meta.dirname, '../drivers', driver)]
  return { name, missing, open: (settings) => new LineDriver(command, settings) }
}
