/**
 * Limits the replicas that a restricted user (one limited by ACLs or a token's scope) puts on each broker, and the partitions and
 * configs that it adds to the metadata.
 *
 * The metadata does not record who created a topic. A user is charged for every topic and group that it may create or alter,
 * so all brokers come to the same result, also after a restart. Control plane.
 */
import type { Clock } from '../../env/index.ts'
import {
  GROUP_RESOURCE,
  resourceOfKey,
  TOPIC_RESOURCE,
  type ClusterImage,
} from '../../metadata/cluster-image.ts'
import { PARTITIONS_TOTAL_MAX } from '../../metadata/limits.ts'
import { operationBit } from '../../security/permissions.ts'
import type { Principal } from '../../security/principal.ts'
import type { Access } from '../authorization/authorizer.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { DERIVED } from '../config/limit-settings.ts'
import { slotsPerUser } from '../authorization/restricted-user.ts'
import { SharedBudget } from './shared-budget.ts'

/** The heap memory that an idle replica takes. */
const PARTITION_BYTES = 16 * 1024
/** The memory that one partition takes in the metadata, which every broker holds. */
const METADATA_BYTES = 512
/** The memory that a config entry takes, excluding its text. */
const CONFIG_BYTES = 128
/**
 * The size of the separate budget for partitions, as a multiple of `memory.state.max.bytes`. It lets one user have 10,000
 * partitions on a heap of 1 GiB.
 */
const PARTITIONS_FACTOR = 4 / 3
/** The size of the separate budget for configs, as a fraction of `memory.state.max.bytes`. */
const CONFIGS_FRACTION = 0.25
/** How long a count of a user's metadata is reused. Counting takes an ACL lookup for each topic. */
const COUNT_INTERVAL_MS = 1000
/** How many of the users who most recently added partitions or configs have their usage counted by `measure`. */
const RECENT_USERS_MAX = 4
const GROWING = operationBit('CREATE') | operationBit('ALTER') | operationBit('ALTER_CONFIGS')

export interface MetadataSize {
  partitionCount: number
  configBytes: number
  /** The number of replicas, by broker ID. No entry is 0. */
  readonly replicaCounts: Map<number, number>
}

/**
 * A user's metadata usage: the amount last counted in the metadata, plus what its requests have added since then, plus what its
 * pending requests would add.
 */
interface Account {
  /** The last count for each token scope, keyed by the scope as JSON. One user's tokens with different scopes cover different topics. */
  readonly countedByScope: Map<string, MetadataSize>
  readonly requested: MetadataSize
  readonly pending: MetadataSize
}

export function configBytes(resourceName: string, value: string | null): number {
  return value === null ? 0 : CONFIG_BYTES + 2 * (resourceName.length + value.length)
}

export function noMetadata(): MetadataSize {
  return { partitionCount: 0, configBytes: 0, replicaCounts: new Map() }
}

export function addReplicas({ replicaCounts }: MetadataSize, brokerId: number, count: number): void {
  const sum = (replicaCounts.get(brokerId) ?? 0) + count
  if (sum === 0) replicaCounts.delete(brokerId)
  else replicaCounts.set(brokerId, sum)
}

export class MetadataQuota {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #config: BrokerConfig
  readonly #image: () => ClusterImage
  readonly #budgetBytes: number
  /** The accounts by user name. The key null stands for the whole cluster. */
  readonly #accounts = new Map<string | null, Account>()
  /** The users who last added something, oldest first, with their rights at that time. */
  readonly #recentUsers = new Map<string, Access>()
  #countedAtMs = -Infinity

  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    config: BrokerConfig,
    image: () => ClusterImage,
    budgetBytes: number,
  ) {
    this.#clock = clock
    this.#config = config
    this.#image = image
    this.#budgetBytes = budgetBytes
  }

  /**
   * Calls `change` and returns its result if the user's metadata quota allows `growth`. Otherwise returns a description of the
   * exceeded limit.
   */
  admit<T>(
    principal: Principal,
    access: Access,
    growth: MetadataSize,
    change: () => Promise<T>,
  ): Promise<T> | string {
    if (growth.partitionCount === 0 && growth.configBytes === 0) return change()
    this.#expireCounts()
    this.#remember(principal.name, access)
    const accounts = [this.#accountOf(null), this.#accountOf(principal.name)] as const
    const total = this.#sizeOf(accounts[0], '', null)
    // Count the user's own topics only if needed: usually the whole cluster fits within one user's share.
    const limit =
      this.#findLimit(total, total, growth) &&
      this.#findLimit(
        total,
        this.#sizeOf(accounts[1], JSON.stringify(principal.scope ?? null), access),
        growth,
      )
    if (limit !== null) return limit
    for (const { pending } of accounts) add(pending, growth, 1)
    return change().finally(() => {
      for (const { pending, requested } of accounts) {
        add(pending, growth, -1)
        add(requested, growth, 1)
      }
    })
  }

  /**
   * Measures the partitions and configs that this broker holds. Users' permissions overlap, so only the largest recent user is
   * reported separately.
   */
  measure(): Record<'partitions' | 'configs', SharedBudget> {
    const { nodeId, userMemoryPercent, userPartitionsMax } = this.#config
    const image = this.#image()
    const total = count(image, null)
    const sizes = Array.from(this.#recentUsers, ([user, access]) => ({ user, size: count(image, access) }))
    const budgetOf = (
      factor: number,
      bytesOf: (size: MetadataSize) => number,
      hasShares = true,
    ): SharedBudget => {
      const budget = new SharedBudget(Math.floor(this.#budgetBytes * factor), userMemoryPercent)
      const [largest] = sizes.toSorted((a, b) => bytesOf(b.size) - bytesOf(a.size))
      if (hasShares && largest !== undefined) budget.add(largest.user, bytesOf(largest.size))
      budget.add(null, bytesOf(total) - budget.usedBytes)
      return budget
    }
    return {
      partitions: budgetOf(PARTITIONS_FACTOR, (size) => heapOn(nodeId, size), userPartitionsMax === DERIVED),
      configs: budgetOf(CONFIGS_FRACTION, (size) => size.configBytes),
    }
  }

  #remember(user: string, access: Access): void {
    this.#recentUsers.delete(user)
    this.#recentUsers.set(user, access)
    const [oldest] = this.#recentUsers.keys()
    if (this.#recentUsers.size > RECENT_USERS_MAX) this.#recentUsers.delete(oldest!)
  }

  #findLimit(total: MetadataSize, own: MetadataSize, growth: MetadataSize): string | null {
    const { userPartitionsMax, userMemoryPercent } = this.#config
    const shareOf = (limit: number, sizeOf: (size: MetadataSize) => number): number =>
      Math.floor((Math.max(0, limit - sizeOf(total) + sizeOf(own)) * userMemoryPercent) / 100)
    const isDerived = userPartitionsMax === DERIVED
    const partitionsMax = isDerived
      ? shareOf(slotsPerUser(PARTITIONS_TOTAL_MAX), (size) => size.partitionCount)
      : userPartitionsMax
    const partitionCount = own.partitionCount + growth.partitionCount
    if (growth.partitionCount > 0 && partitionCount > partitionsMax)
      return `the user would have ${partitionCount} partitions, and max.partitions.per.user allows ${partitionsMax}`
    for (const brokerId of isDerived ? growth.replicaCounts.keys() : []) {
      const bytes = heapOn(brokerId, own) + heapOn(brokerId, growth)
      const shareBytes = shareOf(this.#budgetBytes * PARTITIONS_FACTOR, (size) => heapOn(brokerId, size))
      if (bytes > shareBytes)
        return (
          `the user's partitions would take ${bytes} bytes on broker ${brokerId}, and its share of memory.state.max.bytes is ${shareBytes}. ` +
          'Add brokers, or set max.partitions.per.user'
        )
    }
    const bytesMax = shareOf(this.#budgetBytes * CONFIGS_FRACTION, (size) => size.configBytes)
    if (growth.configBytes > 0 && own.configBytes + growth.configBytes > bytesMax)
      return `the user's configs would exceed their share of memory.state.max.bytes (${bytesMax} bytes)`
    return null
  }

  #expireCounts(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#countedAtMs < COUNT_INTERVAL_MS) return
    this.#countedAtMs = nowMs
    for (const [user, { countedByScope, requested, pending }] of this.#accounts) {
      countedByScope.clear()
      add(requested, requested, -1)
      if (pending.partitionCount === 0 && pending.configBytes === 0) this.#accounts.delete(user)
    }
  }

  #accountOf(user: string | null): Account {
    const account = this.#accounts.get(user) ?? {
      countedByScope: new Map(),
      requested: noMetadata(),
      pending: noMetadata(),
    }
    this.#accounts.set(user, account)
    return account
  }

  #sizeOf(
    { countedByScope, requested, pending }: Account,
    scope: string,
    access: Access | null,
  ): MetadataSize {
    let counted = countedByScope.get(scope)
    if (counted === undefined) {
      counted = count(this.#image(), access)
      // Subtract the completed requests, which the image already includes and which are added again below.
      add(counted, requested, -1)
      countedByScope.set(scope, counted)
    }
    const size = noMetadata()
    for (const part of [counted, requested, pending]) add(size, part, 1)
    return size
  }
}

/** @param access - Null counts everything. */
function count(image: ClusterImage, access: Access | null): MetadataSize {
  const hasAllTopics = access === null || access.allows('CREATE', 'CLUSTER')
  const hasTopic = (name: string): boolean =>
    hasAllTopics || (access.operations('TOPIC', name) & GROWING) !== 0
  const size = noMetadata()
  for (const { name, partitions } of image.topicsByName.values()) {
    if (!hasTopic(name)) continue
    size.partitionCount += partitions.length
    for (const { replicas } of partitions) for (const brokerId of replicas) addReplicas(size, brokerId, 1)
  }
  for (const [key, entries] of image.configs) {
    const { type, name } = resourceOfKey(key)
    const isOwn =
      type === TOPIC_RESOURCE
        ? hasTopic(name)
        : type === GROUP_RESOURCE && (access?.allows('ALTER_CONFIGS', 'GROUP', name) ?? true)
    if (isOwn) for (const value of entries.values()) size.configBytes += configBytes(name, value)
  }
  return size
}

function heapOn(brokerId: number, { partitionCount, replicaCounts }: MetadataSize): number {
  return partitionCount * METADATA_BYTES + (replicaCounts.get(brokerId) ?? 0) * PARTITION_BYTES
}

function add(
  size: MetadataSize,
  { partitionCount, configBytes, replicaCounts }: MetadataSize,
  sign: 1 | -1,
): void {
  size.partitionCount += sign * partitionCount
  size.configBytes += sign * configBytes
  for (const [brokerId, count] of replicaCounts) addReplicas(size, brokerId, sign * count)
}
