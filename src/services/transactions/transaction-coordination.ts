/**
 * Transactions on this broker: the shards of `__transaction_state` that it leads, and the requests that coordinators and
 * partition leaders send each other. Nothing runs until that topic exists.
 */
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import { TRANSACTION_KEY_TYPE } from '../../broker/coordinator/coordinator-kind.ts'
import type { NodeParts } from '../../broker/service.ts'
import { firstRecoveredProducerId } from '../../controller/recovered-image.ts'
import { utf8Size } from '../../bytes/utf8.ts'
import { CoordinatorFailure, errorOf } from '../../coordinator/shard-context.ts'
import type { TransactionServices } from './parts.ts'
import { TRANSACTION_CODEC, type TransactionRecord } from './state/transaction-record.ts'
import { TransactionShard, type TransactionCounters } from './state/transaction-shard.ts'
import { partitionSets } from './state/transitions.ts'
import type { Cancel } from '../../env/index.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import type { ListingCoverage } from '../../protocol/messages/list-groups.ts'
import { TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { Coordinators, type CoordinatorsPorts } from '../../broker/coordinator/coordinators.ts'
import { InternalTopic, type InternalTopicSpec } from '../../broker/coordinator/internal-topic.ts'
import { MarkerDelivery, type DeliveryPorts } from './marker-delivery.ts'
import { WRITE_TIMEOUT_MS } from './marker-writes.ts'
import {
  PartitionVerifier,
  type PartitionsRequest,
  type PartitionsResult,
  type TransactionalWriter,
} from '../../broker/produce/partition-verifier.ts'
import type { RetentionParts } from '../../broker/retention-port.ts'
import { handleAddPartitionsToTxn } from './transaction-requests.ts'

/** A partition leader's AddPartitionsToTxn call to the coordinator. It can wait for markers, so markers use a separate connection. */
export const ADD_PARTITIONS: PeerCall<'AddPartitionsToTxn', TransactionServices> = {
  api: 'AddPartitionsToTxn',
  connection: 'verification',
  timeoutMs: WRITE_TIMEOUT_MS + 1000,
  handle: handleAddPartitionsToTxn,
}

/**
 * How often the shards are checked, in ms. A log can be reopened without a metadata change, and its transactions must end even if
 * no client request arrives.
 */
const REFRESH_MS = 5000
const ID_BYTES_MAX = 32_767
const BATCH_BYTES_MAX = 8_388_608

export interface TransactionCoordinationParts
  extends
    RetentionParts,
    Pick<NodeParts, 'config' | 'image' | 'partitions' | 'controller' | 'producerIds' | 'calls' | 'onDefect'> {
  /** `transaction.partition.verification.enable`, which can change at run time. */
  readonly verifiesPartitions: () => boolean
}

export class TransactionCoordination {
  /** The memory budget of open transactions, by transactional ID. */
  growth: { readonly isAllowed: (id: string) => boolean; readonly measure: (id: string) => void } | null =
    null
  readonly counters: TransactionCounters = { committed: 0, aborted: 0, timedOut: 0, markerRetries: 0 }
  readonly #parts: TransactionCoordinationParts & Pick<CoordinatorsPorts, 'clock'>
  readonly #topic: InternalTopic
  readonly #coordinators: Coordinators<TransactionRecord, TransactionShard>
  #cancelRefresh: Cancel | null = null
  #isClosed = false

  constructor(ports: CoordinatorsPorts, parts: TransactionCoordinationParts) {
    const { clock, logger, random } = ports
    const { config, image, partitions, controller, producerIds, calls, onDefect } = parts
    this.#parts = { ...parts, clock }
    this.#topic = new InternalTopic({ logger, config, image, controller }, transactionTopicSpec(config))
    const common = { clock, logger, random, image, onDefect, counters: this.counters }
    this.#coordinators = new Coordinators(ports, {
      topic: TRANSACTION_STATE_TOPIC,
      codec: TRANSACTION_CODEC,
      image,
      partitions,
      writeTimeoutMs: WRITE_TIMEOUT_MS,
      // Write without a batching delay, because a producer is blocked during each write.
      roundMs: 0,
      createShard: (shardIndex, write, coordinatorEpoch, read) => {
        const delivery: DeliveryPorts = {
          ...common,
          shardIndex,
          coordinatorEpoch,
          calls,
        }
        return new TransactionShard({
          ...common,
          clock: parts.retention.clock,
          confirmExpiry: () => parts.retention.confirmExpiry('transactional IDs'),
          config,
          write,
          read,
          batchBytesMax: () => partitions.topicConfig(TRANSACTION_STATE_TOPIC).maxMessageBytes,
          nextProducerId: () => producerIds.next(),
          firstProducerId: () => firstRecoveredProducerId(image()),
          deliverMarkers: (prepared, onDelivered) =>
            new MarkerDelivery(delivery, prepared).start(onDelivered),
        })
      },
    })
  }

  get loadingCount(): number {
    return this.#coordinators.loadingCount
  }

  /** @internal */
  get coverage(): ListingCoverage {
    return this.#coordinators.coverage
  }

  apply(delta: ImageDelta): void {
    if (this.#isClosed || !delta.after.topicsByName.has(TRANSACTION_STATE_TOPIC)) return
    this.#coordinators.apply(delta)
    if (this.#cancelRefresh === null) this.#refresh()
  }

  ensureTopic(): Promise<void> {
    return this.#topic.ensure()
  }

  findCoordinator(transactionalId: string): number | null {
    return this.#coordinators.findCoordinator(transactionalId)
  }

  /** @throws {CoordinatorFailure} (as a rejection) if the id is invalid or is not coordinated here. */
  async withShard<T>(transactionalId: string, use: (shard: TransactionShard) => Promise<T>): Promise<T> {
    const shard = this.findShard(transactionalId)
    if (typeof shard === 'string')
      throw new CoordinatorFailure(shard, `Cannot coordinate the transaction: ${shard}`)
    return use(shard)
  }

  shardAt(index: number): TransactionShard | ErrorName {
    return this.#coordinators.shardAt(index)
  }

  shards(): IterableIterator<TransactionShard> {
    return this.#coordinators.shards()
  }

  /** Handles AddPartitionsToTxn on the coordinator. Adds all partitions or none; for a verify-only request, checks each partition. */
  async addPartitions(request: PartitionsRequest): Promise<PartitionsResult> {
    const { transactionalId, topics } = request
    const { topicsByName } = this.#parts.image()
    const findError = (name: string, index: number): ErrorName | null => {
      if (topicsByName.get(name)?.partitions[index] === undefined) return 'UNKNOWN_TOPIC_OR_PARTITION'
      return name === TRANSACTION_STATE_TOPIC ? 'INVALID_TOPIC_EXCEPTION' : null
    }
    if (topics.some(({ name, partitions }) => partitions.some((index) => findError(name, index) !== null)))
      return partitionResults(topics, (name, index) => findError(name, index) ?? 'OPERATION_NOT_ATTEMPTED')
    const grows = !request.verifyOnly
    if (grows && this.growth?.isAllowed(transactionalId) === false)
      return partitionResults(topics, () => 'POLICY_VIOLATION')
    let included = partitionSets(topics)
    const error = await errorOf(
      this.withShard(transactionalId, async (shard) => {
        if (request.verifyOnly) included = partitionSets(await shard.openPartitions(transactionalId, request))
        else await shard.addPartitions(transactionalId, request, topics)
      }),
    )
    if (grows) this.growth?.measure(transactionalId)
    return partitionResults(topics, (name, index) =>
      included.get(name)?.has(index) ? error : 'TRANSACTION_ABORTABLE',
    )
  }

  /** Creates the verifier with which a partition leader checks a producer's writes with the coordinator. */
  verifier(writer: TransactionalWriter): PartitionVerifier {
    return new PartitionVerifier((request) => this.#callCoordinator(request), writer)
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRefresh?.()
    this.#coordinators.close()
  }

  findShard(transactionalId: string): TransactionShard | ErrorName {
    if (!isValidId(transactionalId)) return 'INVALID_REQUEST'
    return this.#coordinators.findShard(transactionalId)
  }

  #refresh(): void {
    const { clock, image } = this.#parts
    const count = image().topicsByName.get(TRANSACTION_STATE_TOPIC)?.partitions.length ?? 0
    for (let index = 0; index < count; index++) this.#coordinators.shardAt(index)
    this.#cancelRefresh = clock.after(REFRESH_MS, () => this.#refresh())
  }

  async #callCoordinator(request: PartitionsRequest): Promise<PartitionsResult | null> {
    const { transactionalId: id } = request
    if (!isValidId(id)) return partitionResults(request.topics, () => 'INVALID_REQUEST')
    if (request.verifyOnly && !this.#parts.verifiesPartitions())
      return partitionResults(request.topics, () => 'NONE')
    const outcome = await this.#parts.calls.toCoordinator(TRANSACTION_KEY_TYPE, id, ADD_PARTITIONS, {
      transactions: [request],
    })
    return typeof outcome === 'string' ? null : (outcome.resultsByTransaction[0]?.topicResults ?? null)
  }
}

export function partitionResults(
  topics: PartitionsRequest['topics'],
  errorFor: (topic: string, index: number) => ErrorName,
): PartitionsResult {
  return Array.from(partitionSets(topics), ([name, partitions]) => ({
    name,
    resultsByPartition: Array.from(partitions, (partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: errorCode(errorFor(name, partitionIndex)),
    })),
  }))
}

function isValidId(transactionalId: string): boolean {
  return transactionalId !== '' && utf8Size(transactionalId) <= ID_BYTES_MAX
}

export function transactionTopicSpec(config: BrokerConfig): InternalTopicSpec {
  return {
    name: TRANSACTION_STATE_TOPIC,
    partitions: config.transactionTopicPartitions,
    replicationFactor: config.transactionTopicReplicationFactor,
    replicationFactorSetting: 'transaction.state.log.replication.factor',
    minInsyncReplicas: config.transactionTopicMinIsr,
    configs: {
      'cleanup.policy': 'compact',
      'max.message.bytes': String(BATCH_BYTES_MAX),
      'segment.bytes': String(config.transactionTopicSegmentBytes),
      'unclean.leader.election.enable': 'false',
    },
  }
}
