/**
 * The feature levels that this node and its peers support, according to the peer handshakes. Broker registrations are
 * not enough: a voter need not be a registered broker, and a node that was just rolled back has not registered yet.
 */
import {
  FEATURES,
  FIRST_RELEASE_FEATURES,
  finalizedVersion,
  listFeatures,
  MILLRACE_VERSION,
  VersionLevel,
  type FeatureRange,
  type FinalizedFeatures,
  type NodeFeatures,
  type SupportedFeature,
} from '../../metadata/features.ts'
import { initialLevel } from '../../controller/features.ts'
import type { QuorumDescription } from '../../raft/raft-options.ts'
import type { Peers } from '../../rpc/peers.ts'

export interface FeatureSupportOptions {
  readonly nodeId: number
  /** The feature ranges that this node supports. Default: those of this release. */
  readonly features: ReadonlyMap<string, FeatureRange> | undefined
  /** Null for a standalone broker. */
  readonly peers: () => Pick<Peers, 'describe' | 'featuresOf'> | null
  /** Null until the quorum is open. */
  readonly quorum: () => Pick<QuorumDescription, 'voters' | 'committedVoters'> | null
  /** The newest committed image. */
  readonly image: () => FinalizedFeatures
}

export class FeatureSupport {
  /** The features that this node supports. */
  readonly own: readonly SupportedFeature[]
  readonly #options: FeatureSupportOptions

  constructor(options: FeatureSupportOptions) {
    this.own = listFeatures(options.features ?? FEATURES)
    this.#options = options
  }

  /** This node, every voter (including one whose removal is not committed) and every connected node. */
  nodes(): readonly NodeFeatures[] {
    const { nodeId: ownId, peers, quorum } = this.#options
    const { voters = [], committedVoters = [] } = quorum() ?? {}
    const voterIds = new Set([...voters, ...committedVoters].map(({ id }) => id))
    const connectedIds = new Set((peers()?.describe() ?? []).map(({ nodeId }) => nodeId)).add(ownId)
    return Array.from(new Set([...voterIds, ...connectedIds]), (nodeId) => ({
      nodeId,
      isConnected: connectedIds.has(nodeId),
      features: this.#featuresOf(nodeId),
    }))
  }

  /**
   * Whether the feature level allows voters records in Kafka's layout. A new cluster writes its first voters record before it
   * finalizes a level, so the initial level is used instead.
   *
   * @param isNewLog - Whether the metadata log was empty when this process started.
   */
  allowsKafkaVoters(isNewLog: boolean): boolean {
    const finalized = finalizedVersion(this.#options.image())
    const level = finalized === 0 && isNewLog ? initialLevel(MILLRACE_VERSION, this.nodes()) : finalized
    return level >= VersionLevel.KAFKA_CONFIGS
  }

  #featuresOf(nodeId: number): readonly SupportedFeature[] | null {
    if (nodeId === this.#options.nodeId) return this.own
    const announced = this.#options.peers()?.featuresOf(nodeId) ?? null
    return announced?.length === 0 ? FIRST_RELEASE_FEATURES : announced
  }
}
