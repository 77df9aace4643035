/**
 * The interface of every controller operation. `decide` reads one image and returns the records to write and the
 * response to send once they are committed; it changes nothing. Only replaying records changes state
 * (metadata/image-builder.ts), so a decision can build on uncommitted ones and be discarded with them.
 */
import type { Random } from '../env/index.ts'
import type { ClusterConfig } from '../metadata/broker-config.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import { brokerLayers, type ConfigLayer } from '../metadata/config-resolution.ts'
import type { ConfigEntries } from '../metadata/config-table.ts'
import type { NodeFeatures } from '../metadata/features.ts'
import { ImageBuilder } from '../metadata/image-builder.ts'
import { decodeMetadataRecord, encodeMetadataRecord, type MetadataRecordInput } from '../metadata/records.ts'
import { errorCode, type ErrorName } from '../protocol/errors.ts'
import type { DiskCondition } from './disk-conditions.ts'
import type { LogReport } from './log-comparison.ts'
import type { Reach } from './unreachable-leaders.ts'

export interface Operation<Request, Response> {
  decide(request: Request, context: DecisionContext): Decision<Response>
  /** Set for the one operation that may be decided on an image below the floor of feature levels. */
  readonly precedesMigration?: true
  /** Builds the error response for a request that was not decided, or whose records are not known to be committed. */
  reject(request: Request, error: ErrorName, message: string): Response
}

export interface Decision<Response> {
  /** Written atomically, as one batch. */
  readonly records: readonly MetadataRecordInput[]
  /** Sent once the records are committed. */
  readonly response: Response
}

export interface DecisionContext {
  /** Includes every earlier decision, committed or not. */
  readonly image: ClusterImage
  /** The offset of this decision's first record. */
  readonly nextOffset: number
  readonly random: Random
  readonly settings: ControllerSettings
  /** Whether the broker's session has not expired. */
  readonly mayBeAlive: (brokerId: number) => boolean
  /** Whether all live brokers have applied the leader changes of this broker's controlled shutdown. */
  readonly isShutdownPropagated: (brokerId: number) => boolean
  /** Whether the broker sends heartbeats but applies no metadata; see broker-sessions.ts. */
  readonly isMetadataStalled: (brokerId: number) => boolean
  /** Whether this controller has had a recent heartbeat from the registered process of the broker. */
  readonly isResponsive: (brokerId: number) => boolean
  /** Whether less than a session timeout has passed since this controller became active, or since the first broker started. */
  readonly isNewController?: () => boolean
  /** As `BrokerSessions.registeredForMs`. */
  readonly registeredForMs?: (brokerId: number) => number
  /** Whether the controller's own node has a value for a setting that no other node shares. */
  readonly isOutvoted?: (setting: OwnSetting) => boolean
  /** The disk conditions that the responsive brokers report, by broker ID. */
  readonly diskConditions: () => ReadonlyMap<number, DiskCondition>
  /** The brokers that the given broker reports as reachable and as unreachable. */
  readonly reachOf: (brokerId: number) => Reach
  /** The log ends that replicas of a partition without a leader have reported. */
  readonly reportsOf: (image: ClusterImage, topicId: string, partitionId: number) => readonly LogReport[]
}

export interface ControllerSettings {
  /** Whether the file system of this node's data directory ignores case. Default false. */
  readonly isCaseInsensitive?: boolean
  readonly nodeId: number
  readonly cluster: ClusterConfig
  /** This broker's static configuration. */
  readonly staticEntries: ConfigEntries
  /** Whether an unset replication factor is 1, as in Kafka. */
  readonly hasKafkaDefaults?: boolean | undefined
  /** The settings that an internal topic should have once the cluster is large enough. If omitted, internal topics do not grow. */
  readonly internalTopicGoal?: (name: string) => {
    readonly replicationFactor: number
    readonly minInsyncReplicas?: number
  }
  /** The features that the voters and the connected nodes support. If omitted, only the registered brokers count. */
  readonly nodes?: () => readonly NodeFeatures[]
  /** Whether a new cluster's first producer ID block is chosen at random. Default true. @internal */
  readonly startsProducerIdsAtRandom?: boolean
}

/** Fails one item of a request with a protocol error and a message. */
export class Rejection extends Error {
  override readonly name = 'Rejection'
  readonly error: ErrorName

  constructor(error: ErrorName, message: string) {
    super(message)
    this.error = error
  }
}

/** The error fields of a response. */
export interface Outcome {
  readonly errorCode: number
  readonly errorMessage: string | null
}

export function outcomeOf(error: ErrorName, message: string | null): Outcome {
  return { errorCode: errorCode(error), errorMessage: message }
}

export const SUCCESS: Outcome = { errorCode: 0, errorMessage: null }

/** A setting in one node's file or run-time config. */
export interface OwnSetting {
  readonly name: string
  readonly layer: ConfigLayer
  /** The metadata image, which holds the dynamic configs of the other nodes. */
  readonly image: ClusterImage
}

/** The configuration layers below a topic's own, highest precedence first. */
export function layersBelowTopic({
  image,
  settings,
}: Pick<DecisionContext, 'image' | 'settings'>): readonly ConfigLayer[] {
  return brokerLayers(image, settings.nodeId, settings.staticEntries)
}

/** The image that these records would lead to, for a decision that builds on its own earlier records. */
export function imageAfter(image: ClusterImage, records: readonly MetadataRecordInput[]): ClusterImage {
  if (records.length === 0) return image
  const builder = new ImageBuilder(image)
  for (const record of records) builder.replay(decodeMetadataRecord(encodeMetadataRecord(record)))
  return builder.finish(image.endOffset + records.length, image.epoch).image
}

/** Names that occur more than once. */
export function repeated(names: Iterable<string>): ReadonlySet<string> {
  const seen = new Set<string>()
  const found = new Set<string>()
  for (const name of names) {
    if (seen.has(name)) found.add(name)
    seen.add(name)
  }
  return found
}
