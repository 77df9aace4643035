/** The options of the metadata quorum, and the description of its state that it reports. */
import type { FileError, Random } from '../env/index.ts'
import type { LogPorts } from '../log/log-config.ts'
import type { ClusterFacts, RaftSettings } from './core-state.ts'
import type { RefusalReason } from './founding.ts'
import type { OpenedMetadataLog } from './metadata-log.ts'
import type { RaftTransport } from './raft-transport.ts'
import type { SnapshotLimits } from './snapshot-taker.ts'
import type { Endpoint, Voter } from './voter-set.ts'

export type RaftPorts = LogPorts & { readonly random: Random }

export interface RaftQuorumOptions extends SnapshotLimits {
  /** The data directory, locked by the caller. */
  readonly directory: string
  readonly nodeId: number
  /** The ID of that directory (KIP-853). Default: unknown, which suffices for a sole voter. */
  readonly directoryId?: string
  /** The endpoints to advertise to the other nodes. Default: none. */
  readonly endpoints?: readonly Endpoint[]
  /** The initial voters of a new cluster; afterwards the log lists them. Default: only this node. */
  readonly voters?: readonly Voter[]
  /** Default: no other node is reachable. */
  readonly transport?: RaftTransport
  readonly settings?: Partial<RaftSettings>
  /** Called once if a failed write or sync has stopped the quorum. Other writes to the data directory may then be lost too (D4). */
  readonly onDeviceFailed?: (cause: FileError) => void
  /** Whether the data directory was part of a quorum with other nodes, so that an empty metadata log must have lost its records. */
  readonly expectsMetadata?: boolean
  readonly segmentBytes?: number
  /**
   * What the quorum needs to know about the cluster's nodes and metadata. By default the quorum gets no unique ID (founding.ts),
   * and a leader announces itself only to voters.
   */
  readonly cluster?: ClusterFacts
  /** Called with the stored metadata before any message is sent or handled. If it rejects, so does `open`. @internal */
  readonly beforeStart?: (opened: OpenedMetadataLog, voters: readonly Voter[]) => Promise<void>
}

/**
 * The default settings, for brokers on one site. An unresponsive leader is replaced in 2 to 3 s, and a leader that resigns or
 * exits is replaced at once.
 */
export const RAFT_SETTINGS: RaftSettings = {
  electionTimeoutMs: 300,
  fetchTimeoutMs: 2000,
  checkQuorumMs: 3000,
  fetchWaitMs: 500,
  retryMs: 100,
  fetchBytesMax: 1024 * 1024,
}

/** The data for DescribeQuorum (KIP-595, KIP-836). Times are monotonic. */
export interface QuorumDescription {
  readonly leaderId: number | null
  readonly leaderEpoch: number
  readonly highWatermark: number
  /** The durable end offset of this node's log. */
  readonly durableEndOffset: number
  readonly voters: readonly Voter[]
  /** This node's endpoints, which the log of a sole voter does not record. @internal */
  readonly ownEndpoints?: readonly Endpoint[]
  /** The node that is about to be added again as a voter with a new directory. See `VoterSet.renewal`. @internal */
  readonly renewal?: Voter | null
  /** The voter set at the high watermark. It differs from `voters` while a change is uncommitted. */
  readonly committedVoters: readonly Voter[]
  /** Whether the quorum is bootstrapping: the voters come from the configuration, because no record lists them yet. */
  readonly isFounding: boolean
  /** The leader according to any message, even if this node has not reached it. */
  readonly namedLeaderId: number | null
  /** While bootstrapping: the nodes that report a different voter list, with that list. */
  readonly strangers: ReadonlyMap<number, readonly number[]>
  /** The quorum's identity, or null until the log has a committed one. */
  readonly foundingId: string | null
  /** The nodes that this node refuses to follow, and why. */
  readonly refusals: ReadonlyMap<number, RefusalReason>
  /** The nodes that hold metadata, and so keep this voter with its empty log from bootstrapping a new quorum. */
  readonly historyHolderIds: readonly number[]
  /** The voters and observers that fetch from this node; empty unless it leads. */
  readonly replicas: readonly {
    readonly id: number
    readonly directoryId: string
    readonly logEndOffset: number
    readonly lastFetchMs: number
    readonly lastCaughtUpMs: number
    /** @internal */
    readonly endpoints?: readonly Endpoint[]
    /** @internal */
    readonly refusesLeader?: boolean
  }[]
}
