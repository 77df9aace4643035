/** The options of the metadata quorum, and its description of itself. */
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
  /** Called once if a failed write or sync stopped the quorum, which puts the whole directory in doubt (D4). */
  readonly onDeviceFailed?: (cause: FileError) => void
  /**
   * Whether every node can read voters records in Kafka's layout. Default: no.
   *
   * @param isNewLog - Whether the metadata log was empty when it was opened.
   */
  readonly allowsKafkaVoters?: (isNewLog: boolean) => boolean
  /** The data directory was part of a quorum with other nodes, so an empty metadata log has lost its records. */
  readonly expectsMetadata?: boolean
  readonly segmentBytes?: number
  /** Default: the founding gets no identity, and a leader announces itself only to voters. */
  readonly cluster?: ClusterFacts
  /** Called with the stored metadata before any message is sent or handled. If it rejects, so does `open`. @internal */
  readonly beforeStart?: (opened: OpenedMetadataLog, voters: readonly Voter[]) => Promise<void>
}

/** For brokers on one site. An unresponsive leader is replaced in 2 to 3 s; one that resigns or exits, at once. */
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
  /** This node's. */
  readonly durableEndOffset: number
  readonly voters: readonly Voter[]
  /** This node's. The log of a sole voter does not have them. @internal */
  readonly ownEndpoints?: readonly Endpoint[]
  /** See `VoterSet.renewal`. @internal */
  readonly renewal?: Voter | null
  /** The voter set at the high watermark. It differs from `voters` while a change is uncommitted. */
  readonly committedVoters: readonly Voter[]
  /** The voters come from the configuration, because no record lists them yet. */
  readonly isFounding: boolean
  /** The leader according to any message, even if this node has not reached it. */
  readonly namedLeaderId: number | null
  /** While bootstrapping: the nodes that report a different voter list, with that list. */
  readonly strangers: ReadonlyMap<number, readonly number[]>
  /** Null until the log has a committed identity. */
  readonly foundingId: string | null
  /** The nodes that this one does not follow, and why. */
  readonly refusals: ReadonlyMap<number, RefusalReason>
  /** The nodes whose metadata keeps this empty voter from founding a quorum. */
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
