/**
 * Damages one file of a stopped cluster and starts the brokers: every kind of file, damage, stop, damaged broker and start order.
 * The promise of docs/operations/recovery.md must hold while the last broker is missing, which stands for one that never starts,
 * and after it has started.
 */
import assert from 'node:assert/strict'
import { newDirectory, type DirectoryInode, type Inode } from '../../../src/env/sim/disk-image.ts'
import type { Prng } from '../../../src/env/sim/prng.ts'
import { batchSizeAt } from '../../../src/records/batch-header.ts'
import { sendEach } from './records.ts'
import { DIRECTORY, SESSION_MS, SimCluster } from './sim-cluster.ts'
import {
  copyOf,
  fileOf,
  findEntry,
  findKinds,
  setEntry,
  stopAfterUse,
  STOPPED_SETTINGS,
  TRIMMED_COUNT,
  type StoppedCluster,
} from './stopped-cluster.ts'

const DAMAGES = ['flip', 'halve', 'empty', 'delete', 'old copy'] as const
const ORDERS = ['together', '1 2 3', '1 3 2', '2 1 3', '2 3 1', '3 1 2', '3 2 1']
const TOPICS = ['orders', 'table']
const SEGMENT = /^(orders|table)-0\/\d+\.log$/
/** The last byte of each field. */
const HEADER_FIELDS = { 'base offset': 7, length: 11, 'leader epoch': 15, 'last offset delta': 26 }
/** A broker that refuses to start says so with one of these. The operator then gives it an empty disk. */
const REFUSALS = /^(LOG_(CORRUPT|WRONG_TOPIC|DIRECTORY_MISMATCH)|QUORUM_\w+|BROKER_\w+)$/

export interface SweepCase {
  readonly name: string
  readonly stopped: StoppedCluster
  readonly path: string
  readonly damage: (typeof DAMAGES)[number]
  readonly damagedId: number
  readonly order: string
  /** The bit of the file that `flip` changes. Without it, the seed chooses one. */
  readonly bit?: number
}

/** Without the damage that would change nothing. */
export async function listSweepCases(): Promise<SweepCase[]> {
  const cases: SweepCase[] = []
  for (const stop of ['close', 'crash'] as const) {
    const stopped = await stopAfterUse(stop)
    for (const [index, disk] of stopped.disks.entries())
      for (const [kind, path] of findKinds(disk))
        for (const damage of DAMAGES) {
          if (!changes(damage, findEntry(disk, path)!, findEntry(stopped.oldDisks[index]!, path))) continue
          for (const order of ORDERS) {
            const name = `${stop}, ${damage} of ${kind} on broker ${index + 1}, start ${order}`
            cases.push({ name, stopped, path, damage, damagedId: index + 1, order })
          }
        }
  }
  return cases
}

/** Flips in each batch header of broker 1's segments. A random flip seldom hits the few bytes that locate a batch. */
export function listHeaderCases(cases: readonly SweepCase[]): SweepCase[] {
  const found: SweepCase[] = []
  for (const each of cases) {
    const { name, stopped, path, damage, damagedId, order } = each
    if (damage !== 'flip' || damagedId !== 1 || order !== 'together' || !SEGMENT.test(path)) continue
    const bytes = bytesOf(findEntry(stopped.disks[0]!, path)!)
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at))
      for (const [field, lastByte] of Object.entries(HEADER_FIELDS))
        for (const power of [0, 1, 2, 8]) {
          const bit = 8 * (at + lastByte - (power >> 3)) + (power % 8)
          found.push({ ...each, name: `${name}: bit ${power} of the ${field} at ${at}`, bit })
        }
  }
  return found
}

export async function runSweepCase(sweepCase: SweepCase, seed: number): Promise<void> {
  const { name, stopped, order } = sweepCase
  const startWallMs = Date.UTC(2026, 0, 1, 0, 10)
  const cluster = new SimCluster({ seed: `${seed} ${name}`, settings: STOPPED_SETTINGS, startWallMs })
  for (const host of cluster.hosts) {
    cluster.kill(host, 'crash')
    host.node.disk.restore(stopped.disks[host.id - 1]!)
  }
  applyDamage(cluster, sweepCase)
  try {
    await startAndCheck(cluster, sweepCase, order === 'together' ? null : order.split(' ').map(Number))
  } catch (error) {
    const message = `${(error as Error).message}\n${cluster.describe()}\n${cluster.tail(60)}`
    throw new Error(message, { cause: error })
  }
}

async function startAndCheck(
  cluster: SimCluster,
  { stopped, damagedId, damage, path }: SweepCase,
  order: readonly number[] | null,
): Promise<void> {
  const damaged = cluster.host(damagedId)
  const orders = [...stopped.orders]
  const check = async (newId: string): Promise<void> => {
    await sendEach(cluster, 'orders', [newId])
    orders.push(newId)
    await checkRecords(cluster, orders, stopped.table)
  }
  const isServed = (): boolean =>
    cluster.hasImage && TOPICS.every((topic) => cluster.partition(topic).isr.length >= 2)
  if (order !== null) {
    for (const id of order.slice(0, 2)) {
      void cluster.revive(cluster.host(id))
      await cluster.pass(id === order[0] ? SESSION_MS / 2 : 3 * SESSION_MS)
    }
    if (order[2] === damagedId || isServed()) await check('before the last start')
  }
  for (const host of cluster.hosts) if (!host.node.isUp) void cluster.revive(host)
  if (
    damage === 'old copy' &&
    (path === '' || /^__cluster_metadata-0\/?$/.test(path)) &&
    order !== null &&
    order[2] !== damagedId
  )
    await rejoinIfNewer(cluster, order[2]!)
  await cluster.run(() => cluster.isWhole || damaged.failure !== null)
  await check('after the last start')
  if (damaged.failure !== null) {
    assert.match(String((damaged.failure as { code?: string }).code), REFUSALS)
    cluster.kill(damaged, 'crash')
    cluster.wipe(damaged)
    void cluster.revive(damaged)
  }
  await lead(cluster, damagedId)
  await check('with the damaged broker leading')
}

/**
 * A voter that was rolled back without a trace and one that had stopped early are a majority, and nothing tells them of later
 * metadata. The last broker then keeps that metadata and stays out. The remedy that health names must bring back every record.
 */
async function rejoinIfNewer(cluster: SimCluster, id: number): Promise<void> {
  const host = cluster.host(id)
  await cluster.pass(3 * SESSION_MS)
  if (host.broker !== null) return
  assert(
    cluster.said.some(({ node, fields }) => node === host.name && fields['event'] === 'raft.node_refused'),
  )
  cluster.kill(host, 'crash')
  setEntry(findEntry(host.node.disk.image.root, '') as DirectoryInode, '__cluster_metadata-0', undefined)
  void cluster.revive(host)
}

/** Damage that startup does not read shows only when the broker serves its own copy. */
async function lead(cluster: SimCluster, id: number): Promise<void> {
  const admin = cluster.client('operator').admin()
  const replicas = [id, ...[1, 2, 3].filter((other) => other !== id)]
  const partitions = TOPICS.map((topic) => ({ topic, partition: 0 }))
  await cluster.untilWhole()
  await cluster.run(admin.alterPartitionReassignments(partitions.map((each) => ({ ...each, replicas }))))
  await cluster.run(admin.electLeaders(partitions))
}

async function checkRecords(
  cluster: SimCluster,
  orders: readonly string[],
  table: StoppedCluster['table'],
): Promise<void> {
  const client = cluster.client('reader')
  const found = { orders: [] as string[], table: {} as Record<string, string> }
  const read = async (): Promise<void> => {
    const options = { from: 'beginning', untilEnd: true, isolation: 'read_committed' } as const
    for await (const { topic, offset, key, value } of client.consumer({ topics: TOPICS, ...options })) {
      const id = Buffer.from(value!).toString().split('|')[0]!
      if (topic === 'table') found.table[Buffer.from(key!).toString()] = id
      // A replica that loses its log start offset serves deleted records again until their segment is removed.
      else if (offset >= TRIMMED_COUNT) found.orders.push(id)
    }
  }
  await cluster.run(read())
  await cluster.run(client.close())
  assert.deepEqual(found, { orders, table })
}

function changes(damage: SweepCase['damage'], inode: Inode, old: Inode | undefined): boolean {
  if (damage === 'delete') return true
  if (inode.kind === 'directory') return damage === 'empty' || (damage === 'old copy' && old !== undefined)
  if (damage !== 'old copy') return inode.live.size > 0
  return old?.kind === 'file' && !Buffer.from(bytesOf(old)).equals(bytesOf(inode))
}

function applyDamage(cluster: SimCluster, { stopped, path, damage, damagedId, bit }: SweepCase): void {
  const { root } = cluster.host(damagedId).node.disk.image
  const inode = findEntry(root, path)!
  const damaged = {
    flip: () => fileOf(flipped(bytesOf(inode), cluster.simulation.stream('flip'), bit)),
    halve: () => fileOf(bytesOf(inode).subarray(0, usedSize(bytesOf(inode)) >> 1)),
    empty: () => (inode.kind === 'file' ? fileOf(new Uint8Array(0)) : newDirectory(0)),
    delete: () => undefined,
    'old copy': () => copyOf(findEntry(stopped.oldDisks[damagedId - 1]!, path)!),
  }[damage]()
  const at = path.lastIndexOf('/') + 1
  if (path === '') setEntry(root, DIRECTORY.slice(1), damaged)
  else setEntry(findEntry(root, path.slice(0, at)) as DirectoryInode, path.slice(at), damaged)
}

/** One of the low bits, so that text often stays well-formed. */
function flipped(bytes: Uint8Array, random: Prng, bit?: number): Uint8Array {
  const copy = bytes.slice()
  const chosen = bit ?? 8 * random.below(usedSize(bytes)) + random.below(3)
  copy[chosen >> 3]! ^= 1 << (chosen % 8)
  return copy
}

/** Without the padding of a journal. */
function usedSize(bytes: Uint8Array): number {
  return bytes.findLastIndex((byte) => byte !== 0) + 1 || bytes.length
}

function bytesOf(inode: Inode): Uint8Array {
  assert(inode.kind === 'file')
  return inode.live.read(0, inode.live.size)
}
