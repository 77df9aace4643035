// Runs every Millrace node of one test JVM, over real sockets and files. Host.java writes one JSON request per line
// and reads one reply per line. Logs go to the working directory.
import { appendFileSync } from 'node:fs'
import type { Server } from 'node:net'
import { createInterface } from 'node:readline'
import type * as Millrace from '../../../../src/index.ts'
import { openLoginPort, type Login } from './login-port.ts'

interface Start {
  readonly operation: 'start'
  readonly settings: Record<string, string>
  readonly logins: Login[]
  readonly test: string
}
type Request = { id: number; node: string } & (
  | Start
  | { operation: 'stop'; handsOver: boolean }
  | { operation: 'image' }
  | { operation: 'replica'; topic: string; index: number }
)
type Broker = Awaited<ReturnType<typeof Millrace.startBroker>>

/** The lower bounds that Millrace's settings have. */
const MINIMUMS = [1, 100, 1000, 1024]
/** Tests read the last state of nodes that they stopped, so the newest are kept. */
const STOPPED_NODES_MAX = 12

const library = new URL('dist/lib/index.js', import.meta.url).href
const { startBroker, loadBrokerConfig } = (await import(library)) as typeof Millrace
const running = new Map<string, { broker: Broker; loginPorts: Server[] }>()
const stopped = new Map<string, Broker>()

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line) as Request
  void serve(request)
    .then(
      (value) => ({ value }),
      (error: unknown) => ({ error: String(error) }),
    )
    .then((reply) => process.stdout.write(`${JSON.stringify({ id: request.id, ...reply })}\n`))
}
process.exit()

async function serve(request: Request): Promise<unknown> {
  if (request.operation === 'start') return start(request.node, request)
  if (request.operation === 'stop') return stop(request.node, request.handsOver)
  const broker = running.get(request.node)?.broker ?? stopped.get(request.node)
  if (broker === undefined) throw new Error(`Cannot inspect node ${request.node}: it has not started`)
  return request.operation === 'image' ? imageOf(broker) : replicaOf(broker, request.topic, request.index)
}

async function start(node: string, { settings, logins, test }: Start): Promise<void> {
  const broker = await startBroker({
    flags: acceptedFlags(settings, test),
    kafkaEnvironment: true, // For Kafka's defaults, of replication and for logins without an authorizer.
    logLevel: 'warn',
    logTo: (line) => {
      if (!line.includes('config.warning')) appendFileSync('brokers.log', `${test} ${node} ${line}\n`)
    },
  })
  running.set(node, { broker, loginPorts: logins.map(openLoginPort) })
}

async function stop(node: string, handsOver: boolean): Promise<void> {
  const entry = running.get(node)
  if (entry === undefined) return
  running.delete(node)
  stopped.delete(node)
  stopped.set(node, entry.broker)
  for (const old of [...stopped.keys()].slice(0, -STOPPED_NODES_MAX)) stopped.delete(old)
  for (const port of entry.loginPorts) port.close()
  await entry.broker.close({ handsOver })
}

/** Raises or drops each setting that Millrace refuses, and records it in settings.log: Kafka accepted it. */
function acceptedFlags(settings: Record<string, string>, test: string) {
  const flags = new Map(Object.entries(settings).map(([key, value]) => [key, { value, flag: key }]))
  for (;;) {
    try {
      loadBrokerConfig({ flags })
      return flags
    } catch (error) {
      const { key, message } = error as Error & { key: string }
      const refused = flags.get(key) ?? flags.get(/\(from ([^)]+)\)/.exec(message)?.[1] ?? '')
      if (refused === undefined || refused.flag === 'listeners') throw error
      const cause = message.replace(/\n.*/s, '')
      appendFileSync('settings.log', `${refused.flag}=${refused.value}\t${test}\t${cause}\n`)
      const raised = MINIMUMS.find((minimum) => minimum > parseInt(refused.value))
      if (raised === undefined) flags.delete(refused.flag)
      else refused.value = String(raised)
    }
  }
}

function imageOf({ image, view }: Broker): object {
  return {
    endOffset: image.endOffset,
    epoch: image.epoch,
    leaderId: view.quorum.describe().leaderId,
    isActive: view.controller.isActive,
    brokers: [...image.brokers.values()],
    topics: [...image.topicsByName.values()],
    configs: [...image.configs].map(([resource, entries]) => [resource, Object.fromEntries(entries)]),
    acls: [...image.acls.byId.values()],
  }
}

function replicaOf({ view }: Broker, topic: string, index: number): object | null {
  const replica = view.partitions.lookupReplica(topic, index)
  if (typeof replica === 'string') return null
  const { isLeader, leaderEpoch, highWatermark, lastStableOffset } = replica
  const { logStartOffset, logEndOffset, sizeBytes: size } = replica.log
  return { isLeader, leaderEpoch, highWatermark, lastStableOffset, logStartOffset, logEndOffset, size }
}
