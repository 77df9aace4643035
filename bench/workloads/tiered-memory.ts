/** The memory of one broker that has uploaded many segments to a directory, and has searched all of their manifests. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from '../../src/index.ts'
import { BrokerProcess } from '../broker-process.ts'
import { NO_CONDITIONS, type Case, type WorkloadContext } from '../workload.ts'

export const TIERING = {
  'remote.log.storage.system.enable': 'true',
  'remote.log.manager.task.interval.ms': '100',
  'log.retention.check.interval.ms': '500',
}

const TOPIC = 'segments'
const PARTITIONS = 10
/** Each batch fills a segment. */
const VALUE = new Uint8Array(800)
/** Segments of a partition that may wait for their upload: the local ones have a cost of their own. */
const BACKLOG = 100
const WAIT_MS_MAX = 120_000

interface Storage {
  /** Of the largest replica. */
  readonly localBytes: number
  readonly remoteBytes: number
}

export async function storageOf(client: Client, name: string): Promise<Storage> {
  const logDirs = await client.admin().describeLogDirs()
  const replicas = logDirs.flatMap(({ partitions }) => partitions).filter(({ topic }) => topic === name)
  return {
    localBytes: Math.max(...replicas.map(({ sizeBytes }) => sizeBytes)),
    remoteBytes: replicas.reduce((sum, { remote }) => sum + (remote?.sizeBytes ?? 0), 0),
  }
}

export async function awaitStorage(
  client: Client,
  topic: string,
  holds: (storage: Storage) => boolean,
): Promise<void> {
  const endMs = performance.now() + WAIT_MS_MAX
  while (!holds(await storageOf(client, topic))) {
    if (performance.now() > endMs) throw new Error(`Cannot measure ${topic}: its segments stay on the disks`)
    await sleep(50)
  }
}

export function memoryCases(context: WorkloadContext): Case[] {
  const firstMs = Date.now() - 3_600_000
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }))
  let started: { readonly broker: BrokerProcess; readonly client: Client } | null = null
  let endOffset = 0
  return (context.isToy ? [20, 200] : [10_000, 100_000]).map((segments) => ({
    name: `${segments} remote segments`,
    section: `memory with ${segments}`,
    conditions: { ...NO_CONDITIONS, durability: 'os', replicas: 1, partitions: PARTITIONS },
    run: async () => {
      const { broker, client } = (started ??= await start(context))
      const producer = client.producer()
      while (endOffset < segments / PARTITIONS) {
        const timestamp = firstMs + endOffset++
        await producer.sendAll(partitions.map((each) => ({ ...each, value: VALUE, timestamp })))
        if (endOffset % BACKLOG === 0)
          await awaitStorage(client, TOPIC, ({ localBytes }) => localBytes < BACKLOG * VALUE.length)
      }
      await producer.close()
      await client.admin().createRestorePoint()
      for (let offset = 0; offset < endOffset; offset += BACKLOG) {
        const at = { timestamp: firstMs + offset }
        const found = await client.admin().listOffsets(partitions.map((each) => ({ ...each, at })))
        if (found.some((each) => each.offset !== offset))
          throw new Error(`Cannot measure memory: a lookup by time did not find offset ${offset}`)
      }
      const bytes = broker.findResidentSet()?.bytes
      return {
        metrics:
          bytes === undefined
            ? []
            : [{ name: 'broker RSS', unit: 'MB', value: bytes / 1e6, better: 'lower' }],
        work: `${segments} segments`,
      }
    },
  }))
}

async function start(context: WorkloadContext): Promise<{ broker: BrokerProcess; client: Client }> {
  const broker = await BrokerProcess.start(context, {
    directory: join(context.directory, 'single'),
    settings: TIERING,
  })
  const client = new Client({ bootstrap: broker.bootstrap })
  context.onClose(() => client.close())
  const configs = {
    durability: 'os',
    'remote.storage.enable': 'true',
    'segment.bytes': 1024,
    'local.retention.bytes': 1,
    'file.delete.delay.ms': 0,
  }
  await client.admin().createTopics([{ name: TOPIC, partitions: PARTITIONS, configs }])
  return { broker, client }
}
