/** The disks of a cluster that has been in use and has stopped, and the kinds of files on them. */
import { newDirectory, newFile, type DirectoryInode, type Inode } from '../../../src/env/sim/disk-image.ts'
import { numbered, sendEach } from './records.ts'
import { DIRECTORY, SimCluster, type Host } from './sim-cluster.ts'

export type Stop = 'close' | 'crash'

export const STOPPED_SETTINGS = {
  'log.flush.offset.checkpoint.interval.ms': '600000',
  'log.journal.min.partitions': '1',
  'log.cleaner.backoff.ms': '500',
  'metadata.log.max.record.bytes.between.snapshots': '1024',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}
const PADDING = 'x'.repeat(200)
/** Records of `orders` that DeleteRecords has removed. */
export const TRIMMED_COUNT = 2

export interface StoppedCluster {
  /** By broker ID, from 1. */
  readonly disks: readonly DirectoryInode[]
  /** The same, halfway through the cluster's life. */
  readonly oldDisks: readonly DirectoryInode[]
  /** The committed records of `orders` from its log start offset. */
  readonly orders: readonly string[]
  /** The last value of each key of the compacted topic `table`. */
  readonly table: Readonly<Record<string, string>>
}

/** Broker 1 leads both topics, and stops last. */
export async function stopAfterUse(stop: Stop): Promise<StoppedCluster> {
  const cluster = await SimCluster.start({ seed: 'stopped cluster', settings: STOPPED_SETTINGS })
  const assignments = [[1, 2, 3]]
  const small = { 'segment.bytes': '1024' }
  const compacted = { ...small, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
  await cluster.createTopic('orders', { assignments, configs: small })
  await cluster.createTopic('table', { assignments, configs: compacted })
  const client = cluster.client('user')
  const producer = client.producer()
  const transactional = client.producer({ transactionalId: 'transfers' })
  const orders: string[] = []
  const table: Record<string, string> = {}
  const use = async (round: string): Promise<void> => {
    for (const id of numbered(round, 4)) {
      const [key, value] = [`key ${orders.length % 5}`, `${id}|${PADDING}`]
      await cluster.run(producer.send({ topic: 'orders', value }))
      await cluster.run(producer.send({ topic: 'table', key, value }))
      orders.push(id)
      table[key] = id
    }
    for (const verdict of ['abort', 'commit'] as const) {
      const transaction = await cluster.run(transactional.beginTransaction())
      await cluster.run(transaction.send({ topic: 'orders', value: `${round} ${verdict}|` }))
      await cluster.run(transaction[verdict]())
    }
    orders.push(`${round} commit`)
  }
  const checkpoint = async (): Promise<void> => {
    await cluster.pass(1000)
    for (const { broker } of cluster.hosts) await cluster.run(broker!.view.logs.maintenance.checkpoint())
  }
  await use('a')
  await cluster.run(client.admin().deleteRecords([{ topic: 'orders', partition: 0, before: TRIMMED_COUNT }]))
  await checkpoint()
  await use('b')
  const oldDisks = cluster.hosts.map(copyDisk)
  // A new leader epoch, so that the old copies of the epoch checkpoint and of the clean shutdown marker differ.
  for (const host of cluster.hosts) {
    await cluster.run(cluster.end(host, 'close'))
    const marker = host.node.disk.find(`${DIRECTORY}/.kafka_cleanshutdown`)!
    setEntry(findEntry(oldDisks[host.id - 1]!, '') as DirectoryInode, '.kafka_cleanshutdown', copyOf(marker))
    await cluster.run(cluster.revive(host))
    await cluster.untilWhole()
  }
  await cluster.run(
    client.admin().electLeaders(['orders', 'table'].map((topic) => ({ topic, partition: 0 }))),
  )
  await use('c')
  await checkpoint()
  await use('d')
  await sendEach(cluster, 'orders', ['last'])
  await cluster.run(client.close())
  for (const host of cluster.hosts.toReversed()) {
    if (stop === 'close') await cluster.run(cluster.end(host, stop))
    else cluster.kill(host, stop)
  }
  return {
    disks: cluster.hosts.map(copyDisk),
    oldDisks,
    orders: [...orders.slice(TRIMMED_COUNT), 'last'],
    table,
  }
}

/**
 * One path below the data directory for each kind of file or directory. Names that differ only in their numbers are one kind in each
 * position: the oldest, one in the middle, and the newest.
 */
export function findKinds(disk: DirectoryInode): Map<string, string> {
  const pathsByPattern = new Map<string, string[]>()
  const visit = (directory: DirectoryInode, prefix: string): void => {
    for (const [name, inode] of [...directory.live].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const pattern = prefix + name.replace(/\d{10,}/g, 'N')
      pathsByPattern.set(pattern, [...(pathsByPattern.get(pattern) ?? []), prefix + name])
      if (inode.kind === 'directory') visit(inode, `${prefix}${name}/`)
    }
  }
  visit(findEntry(disk, '') as DirectoryInode, '')
  const kinds = new Map([['the data directory', '']])
  for (const [pattern, paths] of pathsByPattern) {
    kinds.set(paths.length === 1 ? pattern : `newest ${pattern}`, paths.at(-1)!)
    if (paths.length > 1) kinds.set(`oldest ${pattern}`, paths[0]!)
    if (paths.length > 2) kinds.set(`middle ${pattern}`, paths[paths.length >> 1]!)
  }
  return kinds
}

/** @param path - Below the data directory. */
export function findEntry(disk: DirectoryInode, path: string): Inode | undefined {
  let inode: Inode | undefined = disk
  for (const name of `${DIRECTORY}/${path}`.split('/').filter((part) => part !== ''))
    inode = inode?.kind === 'directory' ? inode.live.get(name) : undefined
  return inode
}

/** @param inode - Undefined removes the name. */
export function setEntry(directory: DirectoryInode, name: string, inode: Inode | undefined): void {
  for (const names of [directory.live, directory.durable]) {
    if (inode === undefined) names.delete(name)
    else names.set(name, inode)
  }
}

export function fileOf(bytes: Uint8Array): Inode {
  const file = newFile(0)
  for (const content of [file.live, file.durable]) content.append(bytes.slice())
  return file
}

/** With what only the page cache holds, as `cp` sees it. */
export function copyOf(inode: Inode): Inode {
  if (inode.kind === 'file') return fileOf(inode.live.read(0, inode.live.size))
  const copy = newDirectory(0)
  for (const [name, child] of inode.live) setEntry(copy, name, copyOf(child))
  return copy
}

function copyDisk({ node }: Host): DirectoryInode {
  return copyOf(node.disk.image.root) as DirectoryInode
}
