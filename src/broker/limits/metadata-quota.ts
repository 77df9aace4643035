/**
 * Limits the partitions and configs that a restricted user adds to the metadata, which every broker holds in memory.
 *
 * The metadata does not record who created a topic. A user is charged for every topic and group that it may create or alter,
 * so all brokers come to the same result, also after a restart. Control plane.
 */
import type { Clock } from '../../env/index.ts'
import { GROUP_RESOURCE, resourceOfKey, TOPIC_RESOURCE } from '../../metadata/cluster-image.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { PARTITIONS_TOTAL_MAX } from '../../metadata/limits.ts'
import { operationBit } from '../../security/permissions.ts'
import type { Principal } from '../../security/principal.ts'
import type { Access } from '../authorization/authorizer.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { DERIVED } from '../config/limit-settings.ts'
import { slotsPerUser } from '../authorization/restricted-user.ts'

/** The heap that an idle replica takes. */
const PARTITION_BYTES = 16 * 1024
/** A config entry without its text. */
const CONFIG_BYTES = 256
/** Configs get this part of `memory.state.max.bytes`, in addition. */
const CONFIGS_FRACTION = 0.25
/** Counting takes an ACL lookup for each topic, so its result is reused for this long. */
const COUNT_INTERVAL_MS = 1000
const GROWING = operationBit('CREATE') | operationBit('ALTER') | operationBit('ALTER_CONFIGS')

export interface MetadataSize {
  partitionCount: number
  configBytes: number
}

/** What a user has: as counted, plus all that it has requested since or is still waiting for. */
interface Account {
  /** Of the token's scope, as JSON. Tokens of one user with other scopes have other topics. */
  readonly countedByScope: Map<string, MetadataSize>
  readonly requested: MetadataSize
  readonly pending: MetadataSize
}

export function configBytes(resourceName: string, value: string | null): number {
  return value === null ? 0 : CONFIG_BYTES + 2 * (resourceName.length + value.length)
}

export class MetadataQuota {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #config: BrokerConfig
  readonly #image: () => ClusterImage
  readonly #budgetBytes: number
  /** Null: the whole cluster. */
  readonly #accounts = new Map<string | null, Account>()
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

  /** Calls `change` and returns its result, or returns the limit that forbids it. */
  admit<T>(
    principal: Principal,
    access: Access,
    growth: MetadataSize,
    change: () => Promise<T>,
  ): Promise<T> | string {
    if (growth.partitionCount === 0 && growth.configBytes === 0) return change()
    this.#expireCounts()
    const accounts = [this.#accountOf(null), this.#accountOf(principal.name)] as const
    const total = this.#sizeOf(accounts[0], '', null)
    // Usually the whole cluster is within one user's share.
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

  #findLimit(total: MetadataSize, own: MetadataSize, growth: MetadataSize): string | null {
    const { userPartitionsMax, userMemoryPercent } = this.#config
    const shareOf = (limit: number, key: keyof MetadataSize): number =>
      Math.floor((Math.max(0, limit - total[key] + own[key]) * userMemoryPercent) / 100)
    const clusterMax = Math.min(this.#budgetBytes / PARTITION_BYTES, slotsPerUser(PARTITIONS_TOTAL_MAX))
    const partitionsMax =
      userPartitionsMax === DERIVED ? shareOf(clusterMax, 'partitionCount') : userPartitionsMax
    const partitionCount = own.partitionCount + growth.partitionCount
    if (growth.partitionCount > 0 && partitionCount > partitionsMax)
      return `the user would have ${partitionCount} partitions, and max.partitions.per.user allows ${partitionsMax}`
    const bytesMax = shareOf(this.#budgetBytes * CONFIGS_FRACTION, 'configBytes')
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
      requested: none(),
      pending: none(),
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
      // The image already has what was requested until now.
      add(counted, requested, -1)
      countedByScope.set(scope, counted)
    }
    const size = none()
    for (const part of [counted, requested, pending]) add(size, part, 1)
    return size
  }
}

/** @param access - Null counts everything. */
function count(image: ClusterImage, access: Access | null): MetadataSize {
  const hasAllTopics = access === null || access.allows('CREATE', 'CLUSTER')
  const hasTopic = (name: string): boolean =>
    hasAllTopics || (access.operations('TOPIC', name) & GROWING) !== 0
  const size = none()
  if (hasAllTopics) size.partitionCount = image.partitionCount
  else
    for (const { name, partitions } of image.topicsByName.values())
      if (hasTopic(name)) size.partitionCount += partitions.length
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

function none(): MetadataSize {
  return { partitionCount: 0, configBytes: 0 }
}

function add(size: MetadataSize, { partitionCount, configBytes }: MetadataSize, sign: 1 | -1): void {
  size.partitionCount += sign * partitionCount
  size.configBytes += sign * configBytes
}
