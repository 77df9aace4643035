/**
 * The messages of the metadata quorum, declared in the schema language, and their frame:
 *
 *   frame := kind: int8 (MESSAGES) | version: int8 | message
 *
 * The names are Kafka's (KIP-595, KIP-630, KIP-853, KIP-996), but the fields are not, because only Millrace nodes
 * exchange them. Every message starts with the same envelope: the sender, the receiver's directory ID and the epoch.
 * Control plane.
 *
 * The transport may lose, delay, duplicate and reorder messages. A response carries its request's `correlationId`, and
 * is dropped if that request is not in flight.
 */
import { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter } from '../bytes/byte-writer.ts'
import { DecodeError } from '../bytes/decode-error.ts'
import { errorCode } from '../protocol/errors.ts'
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import { decodeMessage, encodeMessage } from '../protocol/schema/codec.ts'
import {
  array,
  bool,
  bytes,
  int16,
  int32,
  int64,
  message,
  records,
  string,
  struct,
  uint16,
  uuid,
  type Infer,
  type Shape,
} from '../protocol/schema/fields.ts'

const envelope = {
  fromId: int32(),
  /** Changes when the sender's disk is wiped. */
  fromDirectoryId: uuid(),
  /** The intended receiver's directory ID; all zeros if the sender does not know it. */
  toDirectoryId: uuid(),
  epoch: int32(),
  /** The leader of `epoch` known to the sender, or -1. */
  leaderId: int32(),
  /** Matches a response to its request: the response repeats the request's value. */
  correlationId: int32(),
  /**
   * These three fields describe the sender's log: its quorum ID, the offset of that ID's record, and its committed offset (see
   * `HistoryClaim`). Earlier releases neither send nor read them.
   */
  foundingId: uuid({ tag: OWN_TAG_FIRST }),
  foundingOffset: int64({ tag: OWN_TAG_FIRST + 1 }),
  committedOffset: int64({ tag: OWN_TAG_FIRST + 2 }),
}
const FIRST = { versions: '0', flexible: '0+' } as const
/** The voter IDs of a bootstrapping sender, ascending (election.ts); empty once its log lists the voters. */
const voterIds = array(int32(), { tag: 0 })
/** A node's `Endpoint`s; empty if unknown, or if the sender's release does not send them. */
export const endpoints = (tag: number) =>
  array(struct({ name: string(), host: string(), port: uint16() }), { tag })

const VoteRequest = message('VoteRequest', FIRST, {
  ...envelope,
  /** Asks whether the vote would be granted in the next epoch, without changing any state (KIP-996). */
  isPreVote: bool(),
  lastEpoch: int32(),
  logEndOffset: int64(),
  voterIds,
})
const VoteResponse = message('VoteResponse', FIRST, {
  ...envelope,
  isPreVote: bool(),
  isGranted: bool(),
  voterIds,
})
/** Announces a new leader. Repeated to voters that are not fetching. */
const BeginQuorumEpochRequest = message('BeginQuorumEpochRequest', FIRST, {
  ...envelope,
  /** Set for nodes outside the voter set, which may have no other way to find this leader. */
  leaderEndpoints: endpoints(0),
})
/** Announces that the leader resigns. It has no response; a node that misses it waits for its fetch timeout. */
const EndQuorumEpochRequest = message('EndQuorumEpochRequest', FIRST, {
  ...envelope,
  /** Voter IDs, longest log first. The first starts an election at once, and each later one waits longer. */
  preferredSuccessors: array(int32()),
})
const FetchRequest = message('FetchRequest', FIRST, {
  ...envelope,
  /** Acknowledges that all records below this offset are durable on the sender. */
  fetchOffset: int64(),
  /** The epoch of the record before `fetchOffset`; 0 at offset 0. */
  lastFetchedEpoch: int32(),
  /** The sender's high watermark. The leader responds at once if its own is higher (KIP-1166). */
  highWatermark: int64(),
  maxWaitMs: int32(),
  maxBytes: int32(),
  /** The sender's endpoints. The leader stores the endpoints of voters in the log. */
  endpoints: endpoints(0),
  /** Tells a sole voter that it has lost committed records, which the sender still holds. */
  hasLostRecords: bool({ tag: 1, fallback: false }),
  /** Set if the sender refuses to follow the receiver because the receiver lacks committed records. For diagnosis only. */
  refusesLeader: bool({ tag: 2, fallback: false }),
})
const FetchResponse = message('FetchResponse', FIRST, {
  ...envelope,
  errorCode: int16(),
  highWatermark: int64(),
  /** The last point at which the two logs can match. The epoch is -1 if they match up to the fetch offset. */
  divergingEpoch: int32({ fallback: -1 }),
  divergingEndOffset: int64({ fallback: -1 }),
  /** The snapshot to fetch, because the log no longer has the fetch offset; otherwise -1. */
  snapshotEndOffset: int64({ fallback: -1 }),
  snapshotEpoch: int32({ fallback: -1 }),
  records: records(),
  voterIds,
  /** Set when a node that does not lead names the leader. */
  leaderEndpoints: endpoints(1),
})
const FetchSnapshotRequest = message('FetchSnapshotRequest', FIRST, {
  ...envelope,
  snapshotEndOffset: int64(),
  snapshotEpoch: int32(),
  position: int64(),
  maxBytes: int32(),
})
const FetchSnapshotResponse = message('FetchSnapshotResponse', FIRST, {
  ...envelope,
  errorCode: int16(),
  snapshotEndOffset: int64(),
  snapshotEpoch: int32(),
  position: int64(),
  /** The size of the whole snapshot file in bytes. */
  size: int64(),
  chunk: bytes(),
})

/** A request's frame number is twice Kafka's API key, and its response's is one more. */
const MESSAGES = new Map(
  [
    { key: 104, declared: VoteRequest },
    { key: 105, declared: VoteResponse },
    { key: 106, declared: BeginQuorumEpochRequest },
    { key: 108, declared: EndQuorumEpochRequest },
    { key: 2, declared: FetchRequest },
    { key: 3, declared: FetchResponse },
    { key: 118, declared: FetchSnapshotRequest },
    { key: 119, declared: FetchSnapshotResponse },
  ].map((entry) => [entry.declared.name, entry] as const),
)
const VERSION = 0

export type Envelope = Pick<VoteRequest, keyof typeof envelope>
export type VoteRequest = { readonly kind: 'VoteRequest' } & Readonly<Infer<typeof VoteRequest>>
export type VoteResponse = { readonly kind: 'VoteResponse' } & Readonly<Infer<typeof VoteResponse>>
export type BeginQuorumEpochRequest = { readonly kind: 'BeginQuorumEpochRequest' } & Readonly<
  Infer<typeof BeginQuorumEpochRequest>
>
export type EndQuorumEpochRequest = { readonly kind: 'EndQuorumEpochRequest' } & Readonly<
  Infer<typeof EndQuorumEpochRequest>
>
export type FetchRequest = { readonly kind: 'FetchRequest' } & Readonly<Infer<typeof FetchRequest>>
export type FetchResponse = { readonly kind: 'FetchResponse' } & Readonly<Infer<typeof FetchResponse>>
export type FetchSnapshotRequest = { readonly kind: 'FetchSnapshotRequest' } & Readonly<
  Infer<typeof FetchSnapshotRequest>
>
export type FetchSnapshotResponse = { readonly kind: 'FetchSnapshotResponse' } & Readonly<
  Infer<typeof FetchSnapshotResponse>
>
export type RaftMessage =
  | VoteRequest
  | VoteResponse
  | BeginQuorumEpochRequest
  | EndQuorumEpochRequest
  | FetchRequest
  | FetchResponse
  | FetchSnapshotRequest
  | FetchSnapshotResponse

export const RAFT_ERRORS = {
  NONE: errorCode('NONE'),
  NOT_LEADER: errorCode('NOT_LEADER_OR_FOLLOWER'),
  FENCED_EPOCH: errorCode('FENCED_LEADER_EPOCH'),
  SNAPSHOT_NOT_FOUND: errorCode('SNAPSHOT_NOT_FOUND'),
} as const

export const NO_RECORDS = new Uint8Array(0)

/** @returns The frame in chunks; records are not copied. @throws {EncodeError} If a field does not fit its type. */
export function encodeRaftMessage(
  sent: RaftMessage,
  recordChunks: readonly Uint8Array[] | null = null,
): Uint8Array[] {
  const { key, declared } = MESSAGES.get(sent.kind)!
  const writer = new ByteWriter()
  writer.int8(key)
  writer.int8(VERSION)
  const body = recordChunks === null ? sent : { ...sent, records: recordChunks }
  // The encoding is type-safe, because the type of `sent` was inferred from the message schema `declared`.
  encodeMessage<Shape>(declared, VERSION, body, writer)
  return writer.finish()
}

/** @throws {DecodeError} `DECODE_FAILED` if the frame is not a quorum message of a known version. */
export function decodeRaftMessage(frame: Uint8Array): RaftMessage {
  const reader = new ByteReader(frame)
  const key = reader.int8()
  const version = reader.int8()
  for (const entry of MESSAGES.values()) {
    if (entry.key !== key) continue
    const body = decodeMessage<Shape>(entry.declared, version, reader)
    if (reader.remaining > 0) break
    return { kind: entry.declared.name, ...body } as RaftMessage
  }
  throw new DecodeError(`Cannot read a message of the metadata quorum: kind ${key}, version ${version}`, 0)
}
