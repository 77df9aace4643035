/**
 * The memory budgets for the state, requests and responses of clients, with a share for each restricted user, that is, one whom
 * ACLs or a token's scope restrict (docs/reference/limits.md).
 *
 * Data plane: on a broker without restricted users, Produce and Fetch do no accounting, and any other request does it once.
 */
import type { Env } from '../../env/index.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { FetchSession, FetchSessions } from '../../replication/fetch-sessions.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Principal } from '../../security/principal.ts'
import type { Authorizer, Requester } from '../authorization/authorizer.ts'
import type { ControllerGateway } from '../cluster/controller-gateway.ts'
import { DERIVED } from '../config/limit-settings.ts'
import { useOf, type BudgetUse } from './budget-use.ts'
import { FetchSessionShares } from './fetch-session-shares.ts'
import { StateAccounts, type ChargedStateKind } from './state-accounts.ts'
import { metadataGrowth, type GrowingApi } from './metadata-growth.ts'
import { MetadataQuota } from './metadata-quota.ts'
import { ProducerShares } from './producer-shares.ts'
import { restrictedUser, slotsPerUser } from '../authorization/restricted-user.ts'
import { SharedBudget } from './shared-budget.ts'
import { excessBytes, largePartitions, memoryPartitions } from './partition-state.ts'
import { UnsentResponses } from './unsent-responses.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import { defaultFactorOf } from '../../metadata/replication-defaults.ts'

/** The heap limit to assume if none is reported, as on simulated machines. It is Node's limit on a 64-bit machine with enough memory. */
const DEFAULT_HEAP_BYTES = 4 * 1024 ** 3
/** The most partitions in one user's fetch sessions: half of the fetch session cache. */
const SESSION_PARTITIONS_PER_USER_MAX = 50_000
/** On a small heap, the limit on the partitions in a user's fetch sessions is `memory.state.max.bytes` divided by this number. */
const STATE_BYTES_PER_SESSION_PARTITION = 4096
/**
 * The size of the memory budget for log segments, as a fraction of `memory.state.max.bytes`. It is separate from the budget for
 * client state, so that a log with many segments cannot cause a consumer group to be rejected.
 */
const SEGMENTS_FRACTION = 0.5
const LOG_INTERVAL_MS = 1000

export interface LimitSources {
  readonly config: BrokerConfig
  readonly partitions: PartitionRegistry
  readonly authorizer: Authorizer
  readonly controller: ControllerGateway
  readonly fetchSessions: FetchSessions<FetchSession>
  readonly image: () => ClusterImage
  readonly logs: LogManager
}

export class ClientLimits {
  /** The budget for requests in progress. */
  readonly requests: SharedBudget
  /** The budget for responses that clients have not read yet. */
  readonly responses: SharedBudget
  readonly unsent: UnsentResponses
  readonly state: StateAccounts
  readonly fetchSessions: FetchSessionShares
  readonly #ports: Pick<Env, 'clock' | 'logger'>
  readonly #sources: LimitSources
  readonly #memoryTopics: StateAccounts
  readonly #memoryPartitions: ChargedStateKind<Partition>
  readonly #segments: StateAccounts
  readonly #largePartitions: ChargedStateKind<Partition>
  readonly #producers: ProducerShares
  readonly #metadata: MetadataQuota
  /** Caches the last result of `userOf`. A request needs it several times, and a Produce request once for each batch. */
  #last: { readonly principal: Principal; readonly user: string | null } | null = null
  /**
   * Whether a restricted user (one limited by ACLs or a token's scope) has produced yet. Until then, appends skip the per-user
   * accounting.
   */
  #hasRestrictedWriter = false
  #loggedAtMs = -Infinity
  #unloggedCount = 0

  constructor(
    ports: Pick<Env, 'clock' | 'logger' | 'monitor'>,
    sources: LimitSources,
    stateKinds: readonly ChargedStateKind<string>[],
  ) {
    const { clock } = ports
    const { config } = sources
    const derivedBytes = Math.floor((ports.monitor?.heapLimitBytes ?? DEFAULT_HEAP_BYTES) / 4)
    const budget = (bytes: number): SharedBudget =>
      new SharedBudget(bytes === DERIVED ? derivedBytes : bytes, config.userMemoryPercent)
    const state = budget(config.stateBytesMax)
    this.#ports = ports
    this.#sources = sources
    this.requests = budget(config.inFlightBytesMax)
    this.responses = budget(config.inFlightBytesMax)
    this.unsent = new UnsentResponses(clock, this.responses)
    this.#largePartitions = largePartitions(sources.partitions)
    this.state = new StateAccounts(clock, state, 'memory.state.max.bytes', stateKinds)
    this.#segments = new StateAccounts(
      clock,
      budget(Math.floor(state.limitBytes * SEGMENTS_FRACTION)),
      'the memory for segments, half of memory.state.max.bytes',
      [this.#largePartitions],
    )
    this.#producers = new ProducerShares(
      clock,
      sources.logs,
      config.producerBytesMax === DERIVED
        ? Math.max(derivedBytes, state.limitBytes)
        : config.producerBytesMax,
      config.userMemoryPercent,
      // If the budget for producer state is not set explicitly, clients without ACL or token restrictions may exceed it until the
      // heap is at risk. Release 0.2.0 did not limit them.
      config.producerBytesMax === DERIVED ? derivedBytes : 0,
    )
    this.fetchSessions = new FetchSessionShares(clock, sources.fetchSessions, {
      sessionsMax: slotsPerUser(config.fetchSessionsMax),
      partitionsMax: Math.min(
        SESSION_PARTITIONS_PER_USER_MAX,
        state.limitBytes / STATE_BYTES_PER_SESSION_PARTITION,
      ),
    })
    this.#memoryPartitions = memoryPartitions(sources.partitions)
    this.#memoryTopics = new StateAccounts(
      clock,
      budget(config.memoryTopicBytesMax),
      'memory.topics.max.bytes',
      [this.#memoryPartitions],
    )
    this.#metadata = new MetadataQuota(clock, config, sources.image, state.limitBytes)
  }

  /** The user name to which per-user limits apply, or null if neither ACLs nor a token's scope restrict the client. */
  userOf({ principal }: Requester): string | null {
    if (this.#last?.principal !== principal)
      this.#last = { principal, user: restrictedUser(this.#sources.config, principal) }
    return this.#last.user
  }

  /** The limit that forbids an append, or null. */
  findAppendLimit(context: Requester, partition: Partition, producerId: number): string | null {
    const user = this.userOf(context)
    if (user === null) return null
    const { log } = partition
    let limit =
      log.config.durability === 'memory'
        ? this.#memoryTopics.findLimit(user, this.#memoryPartitions, partition, false)
        : null
    if (limit === null && excessBytes(partition) > 0)
      limit = this.#segments.findLimit(user, this.#largePartitions, partition, false)
    if (limit === null && producerId >= 0)
      limit = this.#producers.findLimit(user, log.producers(), producerId)
    if (limit !== null) this.report('Produce', context, limit)
    return limit
  }

  chargeAppend(context: Requester, partition: Partition, producerId = -1): void {
    const user = this.userOf(context)
    if (user === null && !this.#hasRestrictedWriter) return
    this.#hasRestrictedWriter = true
    const { log } = partition
    if (log.config.durability === 'memory') this.#memoryTopics.charge(user, this.#memoryPartitions, partition)
    if (excessBytes(partition) > 0) this.#segments.charge(user, this.#largePartitions, partition)
    if (user !== null && producerId >= 0) this.#producers.charge(user, log.producers(), producerId)
  }

  /** Measures the usage of all budgets, for metrics and health checks. Control plane. */
  measure(): BudgetUse[] {
    const { partitions, configs } = this.#metadata.measure()
    this.unsent.recount()
    return [
      useOf('state', 'memory.state.max.bytes', this.state.measure()),
      useOf('producers', 'memory.producers.max.bytes', this.#producers.measure()),
      useOf('partitions', 'memory.state.max.bytes', partitions),
      useOf('segments', 'memory.state.max.bytes', this.#segments.measure()),
      useOf('configs', 'memory.state.max.bytes', configs),
      useOf('memory-topics', 'memory.topics.max.bytes', this.#memoryTopics.measure()),
      useOf('requests', 'memory.in.flight.max.bytes', this.requests),
      useOf('responses', 'memory.in.flight.max.bytes', this.responses),
    ]
  }

  /** Calls the controller, unless the request would take the user beyond its share of the metadata. */
  async growMetadata<K extends GrowingApi>(
    api: K,
    request: RequestOf<K>,
    context: Requester,
    call: () => Promise<ResponseInputOf<K>>,
  ): Promise<ResponseInputOf<K>> {
    const { authorizer, config, controller, image } = this.#sources
    const access = authorizer.accessOf(context, api)
    if (access === null) return call()
    const growth = metadataGrowth[api](request, {
      image: image(),
      defaultCount: config.numPartitions,
      defaultFactor: defaultFactorOf(image(), config),
    })
    const result = this.#metadata.admit(context.principal, access, growth, call)
    if (typeof result !== 'string') return result
    this.report(api, context, result)
    return controller.errorResponse(api, request, 'POLICY_VIOLATION', `Cannot change the metadata: ${result}`)
  }

  /** Logs a rejection, because many responses have no error message. */
  report(api: ClientApiName | GrowingApi, { principal }: Requester, limit: string): void {
    const nowMs = this.#ports.clock.monotonicMs()
    this.#unloggedCount++
    if (nowMs - this.#loggedAtMs < LOG_INTERVAL_MS) return
    this.#ports.logger.warn('Cannot accept a request: limit reached', {
      event: 'broker.limit_reached',
      api,
      user: principal.name,
      limit,
      count: this.#unloggedCount,
    })
    this.#loggedAtMs = nowMs
    this.#unloggedCount = 0
  }
}
