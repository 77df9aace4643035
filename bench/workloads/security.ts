/**
 * The cost of security on one broker: each repetition writes a partition and reads it back, with the same client for all
 * servers. Kafka is left out unless its jars are installed.
 */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, createSecureContext } from 'node:tls'
import type { TLSSocket } from 'node:tls'
import { Client, prepareLocalSecurity } from '../../src/index.ts'
import type { LocalSecurity, NodeClientOptions } from '../../src/index.ts'
import { BrokerProcess } from '../broker-process.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import { kafka, startKafka } from '../peers/kafka.ts'
import { measureUsage, memoryMetrics } from '../usage.ts'
import type { LoadResult, Measured } from '../usage.ts'
import { NO_CONDITIONS } from '../workload.ts'
import type { Case, Workload, WorkloadContext } from '../workload.ts'

type Settings = Readonly<Record<string, string>>

const RECORD_BYTES = 1024
const FULL = { records: 384 * 1024, acls: 10_000, connections: 1000, holdMs: 1000 }
const TOY = { records: 4 * 1024, acls: 100, connections: 20, holdMs: 50 }
const ACLS_PER_REQUEST = 1000
const KAFKA_START_ATTEMPTS = 300
const RETRY_MS = 200
const MAP_KEY = 'listener.security.protocol.map'

const sizeOf = ({ isToy }: WorkloadContext): typeof FULL => (isToy ? TOY : FULL)

export const security: Workload = {
  name: 'security',
  summary: 'throughput with SASL, ACLs and TLS; memory under unauthenticated connections',
  open: async (context) => {
    const local = await prepareLocalSecurity(join(context.directory, 'security'))
    const tls = { ca: await readFile(local.caFile, 'utf8') }
    const stores = Object.fromEntries(
      Object.entries(local.settings).filter(([key]) => key.startsWith('ssl.')),
    )
    const open = await startBroker(context, 'open', {})
    const encrypted = await startBroker(context, 'tls', { ...stores, [MAP_KEY]: 'ANY:SSL' })
    return [
      await throughputCase(context, 'open', open, { bootstrap: open.bootstrap }),
      await aclCase(context, local),
      await throughputCase(context, 'TLS', encrypted, { bootstrap: encrypted.bootstrap, tls }),
      ...(await kafkaCases(context, stores, tls)),
      unauthenticatedCase(context, local, tls),
    ]
  },
}

function startBroker(context: WorkloadContext, name: string, settings: Settings): Promise<BrokerProcess> {
  return BrokerProcess.start(context, { directory: join(context.directory, name), settings })
}

/** The user is not a super user, so every request is checked against the ACLs. */
async function aclCase(
  context: WorkloadContext,
  { settings, username, password }: LocalSecurity,
): Promise<Case> {
  const broker = await startBroker(context, 'sasl', { ...settings, [MAP_KEY]: 'ANY:SASL_PLAINTEXT' })
  const { bootstrap } = broker
  const sasl = { mechanism: 'SCRAM-SHA-256', username, password } as const
  await using client = new Client({ bootstrap, sasl })
  await client.admin().setUser('app', { password })
  const acls = Array.from(
    { length: sizeOf(context).acls },
    (_, index) =>
      ({
        principal: index % 10 === 0 ? 'User:app' : `User:other-${index % 500}`,
        resourceType: 'TOPIC',
        resourceName: index === 0 ? 'security-' : `security-other-${index}`,
        patternType: index % 2 === 0 ? 'PREFIXED' : 'LITERAL',
        operation: 'ALL',
      }) as const,
  )
  while (acls.length > 0) await client.admin().createAcls(acls.splice(0, ACLS_PER_REQUEST))
  return await throughputCase(context, 'SASL and ACLs', broker, {
    bootstrap,
    sasl: { ...sasl, username: 'app' },
  })
}

async function kafkaCases(context: WorkloadContext, stores: Settings, tls: { ca: string }): Promise<Case[]> {
  const peerContext = { ...context, packages: resolve('bench-results/packages') }
  if ((await kafka.findObstacle(peerContext)) !== null) return []
  const { servers, bootstrap } = await startKafka(peerContext, context.directory, {
    nodes: 1,
    protocol: 'SSL',
    settings: {
      ...stores,
      'ssl.keystore.type': 'PEM',
      'ssl.truststore.type': 'PEM',
      'log.segment.delete.delay.ms': 0,
      'log.initial.task.delay.ms': 0,
    },
  })
  for (let attempt = 1; ; attempt++) {
    servers.requireRunning()
    await using client = new Client({ bootstrap, tls })
    try {
      await client.connect()
      break
    } catch (error) {
      if (attempt === KAFKA_START_ATTEMPTS) throw error
      await sleep(RETRY_MS)
    }
  }
  const configs = context.durability === 'disk' ? { 'flush.messages': 1 } : {}
  return [await throughputCase(context, 'Apache Kafka, TLS', servers, { bootstrap, tls }, configs)]
}

async function throughputCase(
  context: WorkloadContext,
  name: string,
  server: Measured,
  options: NodeClientOptions,
  configs?: TopicSpec['configs'],
): Promise<Case> {
  const { durability } = context
  const { records } = sizeOf(context)
  const producer = await startLoad(context, 'client-load', options)
  const consumer = await startLoad(context, 'client-load', options)
  let topicCount = 0
  return {
    name,
    conditions: {
      ...NO_CONDITIONS,
      durability,
      acks: 'all',
      recordBytes: RECORD_BYTES,
      replicas: 1,
      partitions: 1,
      transport: 'TCP',
    },
    run: async () => {
      const topic = `security-${topicCount++}`
      await producer.call('prepare', { topic, partitions: 1, durability, configs, recordBytes: RECORD_BYTES })
      const written = await measureUsage(
        server,
        () => producer.call('run', { records }) as Promise<LoadResult>,
      )
      const read = (await consumer.call('read', {
        topic,
        passes: 1,
        group: null,
      })) as LoadResult
      await producer.call('remove')
      return {
        metrics: [
          ...written.metrics,
          {
            name: 'consume throughput',
            unit: 'MB/s',
            value: read.bytes / 1e3 / read.elapsedMs,
            better: 'higher',
          },
        ],
        work: `${written.work}, ${read.work}`,
      }
    },
  }
}

/** The largest request that a broker accepts before authentication. */
const UNAUTHENTICATED_BYTES = 32 * 1024

/** Each connection completes the TLS handshake, and sends all but the last byte of the largest allowed request. */
function unauthenticatedCase(context: WorkloadContext, local: LocalSecurity, tls: { ca: string }): Case {
  const { connections, holdMs } = sizeOf(context)
  const secureContext = createSecureContext(tls)
  const unfinished = Buffer.alloc(4 + UNAUTHENTICATED_BYTES - 1)
  unfinished.writeInt32BE(UNAUTHENTICATED_BYTES)
  return {
    name: 'unauthenticated connections',
    conditions: { ...NO_CONDITIONS, transport: 'TCP' },
    run: async () => {
      const broker = await startBroker(context, 'unauthenticated', {
        ...local.settings,
        [MAP_KEY]: 'ANY:SASL_SSL',
        // Keeps the first connections open until the last one is established.
        'connection.handshake.timeout.ms': '120000',
        'connection.message.timeout.ms': '120000',
        'sasl.authentication.timeout.ms': '120000',
      })
      const sockets: TLSSocket[] = []
      try {
        while (sockets.length < connections) {
          const socket = connect({ host: '127.0.0.1', port: Number(new URL(broker.url).port), secureContext })
          sockets.push(socket.on('error', () => undefined).resume())
          await once(socket, 'secureConnect')
          socket.write(unfinished)
        }
        await sleep(holdMs)
        const value = sockets.filter(({ destroyed }) => !destroyed).length
        if (value < connections)
          throw new Error(`Cannot measure memory: only ${value} of ${connections} connections are open`)
        return {
          metrics: [
            ...memoryMetrics(broker),
            { name: 'still open', unit: 'connections', value, better: 'higher' },
          ],
          work: `${connections} unauthenticated connections`,
        }
      } finally {
        for (const socket of sockets) socket.destroy()
        await broker.stop()
      }
    },
  }
}
