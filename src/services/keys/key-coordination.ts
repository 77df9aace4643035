/**
 * The key store on this broker: its topic, its shard while this broker leads the topic, and the calls that reach the shard from
 * other brokers.
 */
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import type { NodeParts } from '../../broker/service.ts'
import { KEY_STORE_KEY_TYPE } from '../../protocol/key-limits.ts'
import { KEY_CODEC, type KeyRecord } from './state/key-record.ts'
import { KeyShard } from './state/key-shard.ts'
import type { NoShard } from '../../coordinator/runtime.ts'
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import { isInternalIn, KEYS_TOPIC } from '../../metadata/topic-name.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { Coordinators, type CoordinatorsPorts } from '../../broker/coordinator/coordinators.ts'
import { InternalTopic, type InternalTopicSpec } from '../../broker/coordinator/internal-topic.ts'

/**
 * The write timeout. It exceeds the default time that a dead follower stays in the ISR, so a follower's failure leaves no write's
 * outcome unknown.
 */
const WRITE_TIMEOUT_MS = 12_000
/** The coordinator key of the key store, which maps to partition 0. There is only one shard, because revisions are global. */
const SHARD_KEY = ''

export const DESCRIBE_LOCK: PeerCall<'DescribeLock', { readonly keys: KeyCoordination }> = {
  api: 'DescribeLock',
  connection: 'verification',
  timeoutMs: WRITE_TIMEOUT_MS + 1000,
  handle: ({ keys }, { name }) => keys.describeLockHere(name),
}

export interface KeyCoordinationParts extends Pick<
  NodeParts,
  'config' | 'image' | 'partitions' | 'controller' | 'calls'
> {
  readonly recoveryCount: () => number
}

export class KeyCoordination {
  readonly #parts: KeyCoordinationParts
  readonly #topic: InternalTopic
  readonly #coordinators: Coordinators<KeyRecord, KeyShard>

  constructor(ports: CoordinatorsPorts, parts: KeyCoordinationParts) {
    const { clock, logger } = ports
    const { config, image, partitions, controller } = parts
    this.#parts = parts
    this.#topic = new InternalTopic({ logger, config, image, controller }, keysTopicSpec(config))
    this.#coordinators = new Coordinators(ports, {
      topic: KEYS_TOPIC,
      codec: KEY_CODEC,
      image,
      partitions,
      writeTimeoutMs: WRITE_TIMEOUT_MS,
      // Write without a batching delay, because a client waits for each write.
      roundMs: 0,
      createShard: (_index, write, _leaderEpoch, read) =>
        new KeyShard({
          clock,
          config,
          write,
          read,
          recoveryCount: parts.recoveryCount,
        }),
    })
  }

  /** False while a user's topic has the name of the store's. */
  get isEnabled(): boolean {
    return isInternalIn(this.#parts.image(), KEYS_TOPIC)
  }

  apply(delta: ImageDelta): void {
    if (this.isEnabled) this.#coordinators.apply(delta)
  }

  ensureTopic(): Promise<void> {
    return this.#topic.ensure()
  }

  findCoordinator(): number | null {
    return this.isEnabled ? this.#coordinators.findCoordinator(SHARD_KEY) : null
  }

  findShard(): KeyShard | NoShard {
    const shard = this.isEnabled ? this.#coordinators.findShard(SHARD_KEY) : 'NOT_COORDINATOR'
    return typeof shard === 'string' || shard.followRecoveries() ? shard : 'COORDINATOR_LOAD_IN_PROGRESS'
  }

  /** Describes a lock by calling the coordinator, on whichever broker it is. A cluster failure gives an error response, not a rejection. */
  async describeLock(name: string): Promise<ResponseOf<'DescribeLock'>> {
    await this.ensureTopic()
    const outcome = await this.#parts.calls.toCoordinator(KEY_STORE_KEY_TYPE, SHARD_KEY, DESCRIBE_LOCK, {
      name,
    })
    return typeof outcome === 'string' ? lockFailure('COORDINATOR_NOT_AVAILABLE') : outcome
  }

  async describeLockHere(name: string): Promise<ResponseOf<'DescribeLock'>> {
    const shard = this.findShard()
    if (typeof shard === 'string') return lockFailure(shard)
    try {
      return { errorCode: errorCode('NONE'), ...(await shard.describeLock(name)) }
    } catch (error) {
      if (error instanceof CoordinatorFailure) return lockFailure(error.error)
      throw error
    }
  }

  close(): void {
    this.#coordinators.close()
  }
}

function lockFailure(error: ErrorName): ResponseOf<'DescribeLock'> {
  return { errorCode: errorCode(error), isHeld: false, token: 0, remainingMs: 0 }
}

export function keysTopicSpec(config: BrokerConfig): InternalTopicSpec {
  return {
    name: KEYS_TOPIC,
    partitions: 1,
    replicationFactor: config.keysTopicReplicationFactor,
    replicationFactorSetting: 'keys.topic.replication.factor',
    minInsyncReplicas: 2,
    configs: {
      'cleanup.policy': 'compact',
      // Always use the safest settings, whatever the cluster's defaults: a lost write would let a fencing token repeat.
      durability: 'disk',
      'unclean.leader.election.enable': 'false',
      'max.message.bytes': String(8 * 1024 * 1024),
      // Keep segments small, because a new coordinator reads the whole active segment.
      'segment.bytes': String(16 * 1024 * 1024),
      // Leave recent changes uncompacted, so that watches can resume from them after a failover.
      'min.compaction.lag.ms': '30000',
    },
  }
}
