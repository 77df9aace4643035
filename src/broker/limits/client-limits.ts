/**
 * The budgets for what clients make a broker hold, with a share for each restricted user (docs/reference/limits.md).
 *
 * Data plane: a Produce or Fetch of an unrestricted client is not accounted at all, and any other once per request.
 */
import type { Env } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { FetchSession, FetchSessions } from '../../replication/fetch-sessions.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Principal } from '../../security/principal.ts'
import type { Authorizer, Requester } from '../authorization/authorizer.ts'
import type { ControllerGateway } from '../cluster/controller-gateway.ts'
import { DERIVED } from '../config/limit-settings.ts'
import { FetchSessionShares } from './fetch-session-shares.ts'
import { Ledger } from './ledger.ts'
import type { StateKind } from './ledger.ts'
import { metadataGrowth } from './metadata-growth.ts'
import type { GrowingApi } from './metadata-growth.ts'
import { MetadataQuota } from './metadata-quota.ts'
import { restrictedUser, slotsPerUser } from '../authorization/restricted-user.ts'
import { SharedBudget } from './shared-budget.ts'
import { excessBytes, largePartitions, memoryPartitions, stateKinds } from './state-kinds.ts'
import type { StateSources } from './state-kinds.ts'
import { TurnSlices } from './turn-slices.ts'
import { UnsentResponses } from './unsent-responses.ts'

/** Node's limit on a 64-bit machine with enough memory. Simulated machines report none. */
const DEFAULT_HEAP_BYTES = 4 * 1024 ** 3
/** Half of the partitions that the fetch session cache holds. */
const SESSION_PARTITIONS_PER_USER_MAX = 50_000
/** On a small heap, a user's sessions get one partition for this many bytes of `memory.state.max.bytes`. */
const STATE_BYTES_PER_SESSION_PARTITION = 4096
const LOG_INTERVAL_MS = 1000

export interface LimitSources extends StateSources {
  readonly authorizer: Authorizer
  readonly controller: ControllerGateway
  readonly fetchSessions: FetchSessions<FetchSession>
  readonly image: () => ClusterImage
}

export class ClientLimits {
  /** Requests in progress. */
  readonly requests: SharedBudget
  readonly unsent: UnsentResponses
  readonly turns: TurnSlices
  readonly state: Ledger
  readonly kinds: ReturnType<typeof stateKinds>
  readonly fetchSessions: FetchSessionShares
  readonly #ports: Pick<Env, 'clock' | 'logger'>
  readonly #sources: LimitSources
  readonly #memoryTopics: Ledger
  readonly #memoryPartitions: StateKind<Partition>
  readonly #largePartitions: StateKind<Partition>
  readonly #metadata: MetadataQuota
  /** One request needs its user several times, and a Produce for each batch. */
  #last: { readonly principal: Principal; readonly user: string | null } | null = null
  #loggedAtMs = -Infinity
  #unloggedCount = 0

  constructor(ports: Pick<Env, 'clock' | 'logger' | 'monitor'>, sources: LimitSources) {
    const { clock } = ports
    const { config } = sources
    const derivedBytes = Math.floor((ports.monitor?.heapLimitBytes ?? DEFAULT_HEAP_BYTES) / 4)
    const budget = (bytes: number): SharedBudget =>
      new SharedBudget(bytes === DERIVED ? derivedBytes : bytes, config.userMemoryPercent)
    const state = budget(config.stateBytesMax)
    this.#ports = ports
    this.#sources = sources
    this.requests = budget(config.inFlightBytesMax)
    this.unsent = new UnsentResponses(clock, budget(config.inFlightBytesMax))
    this.turns = new TurnSlices(clock)
    this.kinds = stateKinds(sources)
    this.#largePartitions = largePartitions(sources)
    this.state = new Ledger(clock, state, 'memory.state.max.bytes', [
      ...Object.values(this.kinds),
      this.#largePartitions,
    ])
    this.fetchSessions = new FetchSessionShares(clock, sources.fetchSessions, {
      sessionsMax: slotsPerUser(config.fetchSessionsMax),
      partitionsMax: Math.min(
        SESSION_PARTITIONS_PER_USER_MAX,
        state.limitBytes / STATE_BYTES_PER_SESSION_PARTITION,
      ),
    })
    this.#memoryPartitions = memoryPartitions(sources)
    this.#memoryTopics = new Ledger(clock, budget(config.memoryTopicBytesMax), 'memory.topics.max.bytes', [
      this.#memoryPartitions,
    ])
    this.#metadata = new MetadataQuota(clock, config, sources.image, state.limitBytes)
    // A partition leader can add partitions for the producer, and does not say who that is.
    sources.transactions.growth = {
      isAllowed: (id) => {
        const kind = this.kinds.transaction
        return this.state.findLimit(this.state.ownerOf(kind, id), kind, id, false) === null
      },
      measure: (id) =>
        this.state.charge(this.state.ownerOf(this.kinds.transaction, id), this.kinds.transaction, id),
    }
  }

  /** See `restrictedUser`. */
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
    if (limit === null && excessBytes(partition) > 0) {
      const isNewProducer = producerId >= 0 && log.producers().find(producerId) === undefined
      limit = this.state.findLimit(user, this.#largePartitions, partition, isNewProducer)
    }
    if (limit !== null) this.report('Produce', context, limit)
    return limit
  }

  chargeAppend(context: Requester, partition: Partition): void {
    const user = this.userOf(context)
    if (user === null) return
    if (partition.log.config.durability === 'memory')
      this.#memoryTopics.charge(user, this.#memoryPartitions, partition)
    if (excessBytes(partition) > 0) this.state.charge(user, this.#largePartitions, partition)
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
    const growth = metadataGrowth[api](request, { image: image(), defaultCount: config.numPartitions })
    const result = this.#metadata.admit(context.principal, access, growth, call)
    if (typeof result !== 'string') return result
    this.report(api, context, result)
    return controller.errorResponse(api, request, 'POLICY_VIOLATION', `Cannot change the metadata: ${result}`)
  }

  /** Logs a rejection, because many responses have no error message. */
  report(api: ClientApiName, { principal }: Requester, limit: string): void {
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
