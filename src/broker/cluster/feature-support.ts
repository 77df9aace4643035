/**
 * The feature levels that this node and its peers support, according to the peer handshakes. Broker registrations are
 * not enough: a voter need not be a registered broker, and a node that was just rolled back has not registered yet.
 */
import {
  FEATURES,
  finalizedVersion,
  listFeatures,
  needsMigration,
  type FeatureRange,
  type FinalizedFeatures,
  type NodeFeatures,
  type SupportedFeature,
} from '../../metadata/features.ts'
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
  /** The nodes that were found running before this node joined the quorum (migration-guard.ts). */
  surveyed: readonly NodeFeatures[] = []
  readonly #options: FeatureSupportOptions

  constructor(options: FeatureSupportOptions) {
    this.own = listFeatures(options.features ?? FEATURES)
    this.#options = options
  }

  /**
   * This node, every voter (including one whose removal is not committed) and every connected node. Before a migration, also the
   * surveyed nodes that have not connected since.
   */
  nodes(): readonly NodeFeatures[] {
    const { nodeId: ownId, peers, quorum, image } = this.#options
    const { voters = [], committedVoters = [] } = quorum() ?? {}
    const voterIds = new Set([...voters, ...committedVoters].map(({ id }) => id))
    const connectedIds = new Set((peers()?.describe() ?? []).map(({ nodeId }) => nodeId)).add(ownId)
    const unseen = needsMigration(finalizedVersion(image()))
      ? this.surveyed.filter(({ nodeId }) => this.#featuresOf(nodeId) === null)
      : []
    const known = Array.from(new Set([...voterIds, ...connectedIds]), (nodeId) => ({
      nodeId,
      isConnected: connectedIds.has(nodeId),
      features: this.#featuresOf(nodeId),
    }))
    return [...known, ...unseen]
  }

  #featuresOf(nodeId: number): readonly SupportedFeature[] | null {
    if (nodeId === this.#options.nodeId) return this.own
    return this.#options.peers()?.featuresOf(nodeId) ?? null
  }
}
