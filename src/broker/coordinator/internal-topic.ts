/**
 * Creates a coordinator's internal topic when the first client looks for that coordinator.
 *
 * The replication factor decides what a crash can lose, so it is not lowered because some brokers have not started yet
 * (KAFKA-3959). Registered brokers and voters count towards the cluster's size whether they are live or not;
 * dedicated controllers and excluded brokers do not. The controller adds replicas as brokers join (controller/internal-topics.ts).
 */
import type { Logger } from '../../env/index.ts'
import { liveBrokers, type ClusterImage } from '../../metadata/cluster-image.ts'
import { isExcluded } from '../../metadata/config-runtime.ts'
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { ControllerGateway } from '../cluster/controller-gateway.ts'
import type { InternalTopicName } from '../../metadata/topic-name.ts'

/** The timeout for creating the topic, in ms. It is below the request timeout of clients, which then retry. */
const CREATION_MS = 10_000

export interface InternalTopicSpec {
  readonly name: InternalTopicName
  readonly partitions: number
  /** Capped at the size of the cluster. */
  readonly replicationFactor: number
  /** The broker setting that `replicationFactor` comes from, for log lines. */
  readonly replicationFactorSetting: string
  /** Capped at the replication factor. Default: the cluster's. */
  readonly minInsyncReplicas?: number
  readonly configs: Readonly<Record<string, string>>
}

export interface InternalTopicPorts {
  readonly logger: Logger
  readonly config: Pick<BrokerConfig, 'quorumVoters'>
  readonly image: () => ClusterImage
  readonly controller: Pick<ControllerGateway, 'call'>
}

export class InternalTopic {
  readonly #ports: InternalTopicPorts
  readonly #spec: InternalTopicSpec
  /** The creation in progress, which concurrent callers share. */
  #creation: Promise<void> | null = null

  constructor(ports: InternalTopicPorts, spec: InternalTopicSpec) {
    this.#spec = spec
    this.#ports = ports
  }

  /** Creates the topic unless it exists. Resolves when the creation has succeeded or failed. */
  async ensure(): Promise<void> {
    if (this.#ports.image().topicsByName.has(this.#spec.name)) return
    this.#creation ??= this.#create().finally(() => (this.#creation = null))
    await this.#creation
  }

  async #create(): Promise<void> {
    const { controller, logger } = this.#ports
    const replicationFactor = this.#replicationFactor()
    if (replicationFactor === null) return
    const { minInsyncReplicas } = this.#spec
    const configs = { ...this.#spec.configs }
    if (minInsyncReplicas !== undefined)
      configs['min.insync.replicas'] = String(Math.min(minInsyncReplicas, replicationFactor))
    const request = {
      topics: [
        {
          name: this.#spec.name,
          numPartitions: this.#spec.partitions,
          replicationFactor,
          assignments: [],
          configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
        },
      ],
      timeoutMs: CREATION_MS,
      defaultPartitions: 0,
      defaultReplicationFactor: 0,
      validateOnly: false,
    }
    const { topics } = await controller.call('CreateTopics', request, CREATION_MS)
    const error: ErrorName = errorByCode(topics[0]!.errorCode).name
    // Another broker may have created the topic first.
    if (error === 'NONE' || error === 'TOPIC_ALREADY_EXISTS') return
    logger.warn(
      'Cannot create an internal topic: the controller rejected it; its coordinator is unavailable',
      {
        event: 'coordinator.topic_creation_failed',
        topic: this.#spec.name,
        error,
        reason: topics[0]!.errorMessage,
      },
    )
  }

  /** @returns Null while too few brokers have registered. */
  #replicationFactor(): number | null {
    const { config, image: imageNow, logger } = this.#ports
    const image = imageNow()
    const known = new Set([...image.brokers.keys(), ...config.quorumVoters.map(({ nodeId }) => nodeId)])
    for (const nodeId of image.dedicatedControllers) known.delete(nodeId)
    for (const nodeId of known) if (known.size > 1 && isExcluded(image, nodeId)) known.delete(nodeId)
    const wanted = Math.min(this.#spec.replicationFactor, known.size)
    const liveCount = liveBrokers(image).length
    const registeredCount = [...known].filter((nodeId) => image.brokers.has(nodeId)).length
    if (Math.max(liveCount, registeredCount) >= wanted) return wanted
    logger.warn(
      `Cannot create an internal topic: fewer registered brokers than ${this.#spec.replicationFactorSetting}; start more brokers or lower the setting`,
      { event: 'coordinator.too_few_brokers', topic: this.#spec.name, wanted, live: liveCount },
    )
    return null
  }
}
