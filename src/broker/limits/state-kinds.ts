/** The kinds of state that requests create on a broker, and how each is measured. */
import type { Partition } from '../../replication/partition.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { DERIVED } from '../config/limit-settings.ts'
import type { GroupCoordination } from '../coordinator/group-coordination.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import type { RegistryServer } from '../schemas/registry-server.ts'
import type { ShareCoordination } from '../share/share-coordination.ts'
import type { TransactionCoordination } from '../transactions/transaction-coordination.ts'
import type { StateKind } from './ledger.ts'
import { slotsPerUser } from '../authorization/restricted-user.ts'
import type { KeyStore } from '../../coordinator/keys/key-store.ts'
import type { KeyCoordination } from '../keys/key-coordination.ts'

export interface StateSources {
  readonly config: BrokerConfig
  readonly groups: GroupCoordination
  readonly transactions: TransactionCoordination
  readonly shares: ShareCoordination
  readonly keys: KeyCoordination
  readonly schemas: Pick<RegistryServer, 'bytesByOwner' | 'useBudgets'>
  readonly partitions: PartitionRegistry
}

/** A share partition that its leader has loaded, without its record ranges. */
const SHARE_PARTITION_BYTES = 4096

const SEGMENT_BYTES = 2048
const ABORTED_BYTES = 160
const USUAL_LOG_BYTES = 4 * SEGMENT_BYTES

export type StateKindName = 'group' | 'transaction' | 'shareSession' | 'sharePartitions' | 'keys' | 'schemas'

/** Share sessions are keyed by `shareSessionKey`, keys, leases and schemas by user, the rest by group or transactional ID. */
export function stateKinds({
  config,
  groups,
  transactions,
  shares,
  keys,
  schemas,
}: StateSources): Readonly<Record<StateKindName, StateKind<string>>> {
  return {
    group: {
      ...coordinatedBy(groups),
      countLimit: {
        count: config.userGroupsMax === DERIVED ? Infinity : config.userGroupsMax,
        setting: 'max.groups.per.user',
      },
    },
    transaction: coordinatedBy(transactions),
    shareSession: {
      sizeOf: (key) => shares.sessions.sizeOf(key),
      keys: () => [],
      countLimit: {
        count: slotsPerUser(config.shareSessionsMax),
        setting: '90 % of group.share.max.share.sessions',
      },
    },
    sharePartitions: {
      sizeOf: (groupId) => shares.loadedCount(groupId) * SHARE_PARTITION_BYTES + shares.stateBytes(groupId),
      keys: () => [],
    },
    keys: keysByUser(keys, config.keysBytesMax),
    schemas: {
      sizeOf: (user) => schemas.bytesByOwner?.get(user) ?? 0,
      keys: () => schemas.bytesByOwner?.keys() ?? [],
    },
  }
}

function keysByUser(coordination: KeyCoordination, bytesMax: number): StateKind<string> {
  const store = (): KeyStore | null => {
    const shard = coordination.findShard()
    return typeof shard === 'string' ? null : shard.store
  }
  return {
    sizeOf: (user) => store()?.bytesByUser.get(user) ?? 0,
    keys: () => store()?.bytesByUser.keys() ?? [],
    isCrowded: () => (store()?.bytes ?? 0) > bytesMax * 0.75,
  }
}

/** The replicas of topics with `durability=memory`. */
export function memoryPartitions({ partitions }: StateSources): StateKind<Partition> {
  return {
    sizeOf: ({ stopped, log }) => (stopped === null ? log.sizeBytes : 0),
    keys: () => [...partitions.partitions()].filter(({ log }) => log.config.durability === 'memory'),
    isLog: true,
  }
}

/** Partitions whose segments and aborted transactions take more heap than a partition is expected to. */
export function largePartitions({ partitions }: StateSources): StateKind<Partition> {
  return {
    sizeOf: (partition) => (partition.stopped === null ? excessBytes(partition) : 0),
    keys: () => [...partitions.partitions()].filter((partition) => excessBytes(partition) > 0),
    isLog: true,
  }
}

/** With `segment.ms=1`, every small batch becomes a segment. Data plane. */
export function excessBytes({ log }: Partition): number {
  return Math.max(0, log.segmentCount * SEGMENT_BYTES + log.aborted.count * ABORTED_BYTES - USUAL_LOG_BYTES)
}

interface MeasuredShard {
  readonly isCrowded: boolean
  sizeOf(id: string): number
  ids(): Iterable<string>
}

function coordinatedBy(coordination: {
  findShard(id: string): MeasuredShard | string
  shards(): Iterable<MeasuredShard>
}): StateKind<string> {
  const shardOf = (id: string): MeasuredShard | null => {
    const shard = coordination.findShard(id)
    return typeof shard === 'string' ? null : shard
  }
  return {
    sizeOf: (id) => shardOf(id)?.sizeOf(id) ?? 0,
    isCrowded: (id) => shardOf(id)?.isCrowded ?? false,
    *keys() {
      for (const shard of coordination.shards()) yield* shard.ids()
    },
  }
}
