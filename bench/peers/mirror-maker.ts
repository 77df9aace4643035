/** Kafka's MirrorMaker 2 in its dedicated mode, with the heap and collector of its own start script. */
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { WorkloadContext } from '../workload.ts'
import { jarsOf, JVM_FLAGS } from './kafka.ts'
import { findCommand, ServerProcess } from './server-process.ts'

export interface MirrorMakerOptions {
  /** The source's alias. MirrorMaker keeps its progress under it, so a new one starts from the beginning. */
  readonly name: string
  readonly source: string
  readonly target: string
  readonly topic: string
  readonly settings: Readonly<Record<string, string | number>>
}

export function hasMirrorMaker(context: WorkloadContext): boolean {
  const jars = existsSync(jarsOf(context)) ? readdirSync(jarsOf(context)) : []
  return findCommand('java') !== null && jars.some((name) => name.startsWith('connect-mirror-'))
}

export function startMirrorMaker(
  context: WorkloadContext,
  { name, source, target, topic, settings }: MirrorMakerOptions,
): ServerProcess {
  const properties = {
    clusters: `${name},target`,
    [`${name}.bootstrap.servers`]: source,
    'target.bootstrap.servers': target,
    [`${name}->target.enabled`]: 'true',
    topics: topic,
    'replication.factor': 3,
    'replication.policy.class': 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'offset-syncs.topic.location': 'target',
    'emit.heartbeats.enabled': 'false',
    'sync.topic.acls.enabled': 'false',
    [`${name}.consumer.isolation.level`]: 'read_committed',
    // Its own topics, which would only lengthen its start.
    'offset.storage.partitions': 1,
    'status.storage.partitions': 1,
    ...settings,
  }
  const path = join(context.directory, `${name}.properties`)
  const lines = Object.entries(properties).map(([key, value]) => `${key}=${value}\n`)
  writeFileSync(path, lines.join(''))
  return new ServerProcess(context, {
    command: findCommand('java')!,
    commandLine: [
      ...['-Xms256M', '-Xmx2G', ...JVM_FLAGS, '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'],
      ...['-cp', join(jarsOf(context), '*'), 'org.apache.kafka.connect.mirror.MirrorMaker', path],
    ],
    logPath: join(context.directory, `${name}.log`),
  })
}
