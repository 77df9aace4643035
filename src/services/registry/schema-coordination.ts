/** The registry's topic and, while this broker leads it, its shard. Nothing runs until the first write creates the topic. */
import { SCHEMA_CODEC, type SchemaRecord } from './state/schema-record.ts'
import { SchemaShard } from './state/schema-shard.ts'
import type { NoShard } from '../../coordinator/runtime.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import { isInternalIn, SCHEMAS_TOPIC } from '../../metadata/topic-name.ts'
import { errorByCode } from '../../protocol/errors.ts'
import type { ControllerGateway } from '../../broker/cluster/controller-gateway.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { Coordinators, type CoordinatorsPorts } from '../../broker/coordinator/coordinators.ts'
import { InternalTopic, type InternalTopicSpec } from '../../broker/coordinator/internal-topic.ts'
import type { PartitionRegistry } from '../../broker/partitions/partition-registry.ts'
import { NO_BUDGETS, type RegistryBudgets } from './registry-budgets.ts'

const COMMIT_TIMEOUT_MS = 5000
/** The topic's batch size limit. It fits a schema of the largest size with every character escaped. */
const BATCH_BYTES_MAX = 8_388_608
const SEGMENT_BYTES = 16_777_216
const COMPACTED = { 'cleanup.policy': 'compact' }

export interface SchemaCoordinationParts {
  readonly recoveryCount: () => number
  readonly config: BrokerConfig
  readonly controller: Pick<ControllerGateway, 'call'>
  readonly partitions: PartitionRegistry
  readonly image: () => ClusterImage
}

export class SchemaCoordination {
  /** Stands in for the registry before its topic exists. */
  readonly emptyShard: SchemaShard
  budgets: RegistryBudgets = NO_BUDGETS
  readonly #parts: SchemaCoordinationParts
  readonly #topic: InternalTopic
  readonly #coordinators: Coordinators<SchemaRecord, SchemaShard>

  constructor(ports: CoordinatorsPorts, parts: SchemaCoordinationParts) {
    const { config, image, partitions } = parts
    const options = {
      bytesMax: config.schemaBytesMax,
      userPercent: config.userMemoryPercent,
      countRecoveries: parts.recoveryCount,
      budget: () => this.budgets.state,
    }
    this.#parts = parts
    this.emptyShard = new SchemaShard({
      ...options,
      read: () => Promise.resolve(),
      write: () => Promise.reject(new Error('The registry has no topic')),
    })
    this.#topic = new InternalTopic({ ...parts, logger: ports.logger }, schemasTopicSpec(config))
    this.#coordinators = new Coordinators(ports, {
      topic: SCHEMAS_TOPIC,
      codec: SCHEMA_CODEC,
      image,
      partitions,
      writeTimeoutMs: COMMIT_TIMEOUT_MS,
      roundMs: 0,
      createShard: (_index, write, _leaderEpoch, read) => new SchemaShard({ ...options, write, read }),
    })
  }

  /** False while a user's topic has the name of the registry's. */
  get isEnabled(): boolean {
    return isInternalIn(this.#parts.image(), SCHEMAS_TOPIC)
  }

  /** Whether the registry's topic exists, according to this broker's metadata. */
  get hasTopic(): boolean {
    return this.#parts.image().topicsByName.has(SCHEMAS_TOPIC)
  }

  get leaderId(): number | null {
    return this.#parts.image().topicsByName.get(SCHEMAS_TOPIC)?.partitions[0]?.leader ?? null
  }

  findShard(): SchemaShard | NoShard {
    return this.#coordinators.shardAt(0)
  }

  ensureTopic(): Promise<void> {
    return this.#topic.ensure()
  }

  /**
   * Whether the registry's topic has never been created. This asks the controller, because this broker's metadata may lack a
   * topic that another broker has written to already. A deposed controller may lack it too, until it resigns.
   */
  async isUnused(timeoutMs: number): Promise<boolean> {
    const configs = Object.entries(COMPACTED).map(([name, value]) => ({ name, value }))
    const topics = [{ name: SCHEMAS_TOPIC, numPartitions: 1, replicationFactor: 1, assignments: [], configs }]
    const response = await this.#parts.controller.call(
      'CreateTopics',
      { topics, defaultPartitions: 0, defaultReplicationFactor: 0, timeoutMs, validateOnly: true },
      timeoutMs,
    )
    // The controller checks the name first, so an error about cluster limits also proves that the topic does not exist.
    return ['NONE', 'POLICY_VIOLATION', 'INVALID_PARTITIONS'].includes(
      errorByCode(response.topics[0]!.errorCode).name,
    )
  }

  apply(delta: ImageDelta): void {
    if (this.isEnabled) this.#coordinators.apply(delta)
  }

  close(): void {
    this.#coordinators.close()
  }
}

export function schemasTopicSpec(config: BrokerConfig): InternalTopicSpec {
  return {
    name: SCHEMAS_TOPIC,
    partitions: 1,
    replicationFactor: config.schemaTopicReplicationFactor,
    replicationFactorSetting: 'schema.registry.replication.factor',
    minInsyncReplicas: config.schemaTopicMinIsr,
    configs: {
      ...COMPACTED,
      durability: 'disk',
      'max.message.bytes': String(BATCH_BYTES_MAX),
      'segment.bytes': String(SEGMENT_BYTES),
      'unclean.leader.election.enable': 'false',
    },
  }
}
