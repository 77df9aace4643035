/**
 * The batches of the metadata log and of snapshots. Both use ordinary v2 batches: data batches, whose records have no
 * key and a metadata record as their value, and control batches of one record.
 *
 *   control record key   := version: int16 (0) | type: int16
 *   control record value := the message for the type, declared below
 *
 * The types are Kafka's (KIP-595, KIP-630, KIP-853): 2 leader change, 3 snapshot header, 4 snapshot footer, 6 voters.
 * Kafka's tools reject other types, so the quorum's identity (founding.ts) is stored as a tagged field: in the log on an extra
 * leader change record, and in a snapshot on the header.
 */
import { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter } from '../bytes/byte-writer.ts'
import { joinBytes } from '../bytes/join-bytes.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import { decodeMessage, encodeMessage } from '../protocol/schema/codec.ts'
import { array, int16, int32, int64, message, struct, uuid, type Infer } from '../protocol/schema/fields.ts'
import { attributesAt, baseOffsetAt, isControl } from '../records/batch-header.ts'
import { BatchBuilder } from '../records/batch-builder.ts'
import { CodecSet } from '../records/compression/codec-set.ts'
import { buildControlBatch, CONTROL_TYPES, readControlRecord } from '../records/control-batch.ts'
import { decodeRecords } from '../records/record-reader.ts'
import type { Founding } from './founding.ts'
import type { Voter, VoterSet } from './voter-set.ts'
import { decodeVotersRecord, encodeVotersRecord } from './voters-record.ts'

/** Metadata batches are never compressed. */
const NO_CODECS = new CodecSet()

const voter = struct({ voterId: int32(), voterDirectoryId: uuid({ versions: '1+', ignorable: true }) })

/** A leader's first record in its epoch. Committing it commits all earlier records (Raft section 8). */
const LeaderChangeMessage = message(
  'LeaderChangeMessage',
  { versions: '0-1', flexible: '0+' },
  {
    version: int16(),
    leaderId: int32(),
    voters: array(voter),
    grantingVoters: array(voter),
    foundingId: uuid({ tag: OWN_TAG_FIRST }),
  },
)

const SnapshotHeaderRecord = message(
  'SnapshotHeaderRecord',
  { versions: '0', flexible: '0+' },
  {
    version: int16(),
    lastContainedLogTimestamp: int64(),
    foundingId: uuid({ tag: OWN_TAG_FIRST }),
    foundingOffset: int64({ tag: OWN_TAG_FIRST + 1 }),
  },
)

const SnapshotFooterRecord = message(
  'SnapshotFooterRecord',
  { versions: '0', flexible: '0+' },
  { version: int16() },
)

/** Builds one batch of `records`, with base offset 0. */
export function dataBatch(records: readonly Uint8Array[], timestampMs: number): Uint8Array {
  const builder = new BatchBuilder()
  for (const value of records) builder.append({ key: null, value, timestamp: timestampMs })
  return builder.seal()
}

export function leaderChangeBatch(
  leaderId: number,
  voters: readonly Voter[],
  granting: readonly Voter[],
  timestampMs: number,
  foundingId: string = ZERO_UUID,
): Uint8Array {
  const writer = new ByteWriter()
  // Write version 0 of the leader change message, the only one that Kafka's tools decode. Version 1, which the first release
  // wrote, adds directory IDs that nothing reads.
  const version = 0
  const value = {
    version,
    leaderId,
    voters: voters.map(toWire),
    grantingVoters: granting.map(toWire),
    foundingId,
  }
  encodeMessage(LeaderChangeMessage, version, value, writer)
  return controlBatch(CONTROL_TYPES.LEADER_CHANGE, writer, timestampMs)
}

export function votersBatch(
  voters: readonly Voter[],
  timestampMs: number,
  renewal: Voter | null = null,
): Uint8Array {
  const writer = new ByteWriter()
  encodeVotersRecord(voters, writer, renewal)
  return controlBatch(CONTROL_TYPES.KRAFT_VOTERS, writer, timestampMs)
}

/** The voter set in a batch, or null if it is not a voters batch. @throws {RecordError | DecodeError} */
export function findVoters(batch: Uint8Array): VoterSet | null {
  if (!isControl(attributesAt(batch, 0))) return null
  const record = readControlRecord(batch)
  if (record?.type !== CONTROL_TYPES.KRAFT_VOTERS || record.value === null) return null
  return decodeVotersRecord(record.value)
}

/** The voter IDs in a leader change batch, or null for any other batch. @throws {RecordError | DecodeError} */
export function findLeaderChangeVoters(batch: Uint8Array): readonly number[] | null {
  return findLeaderChange(batch)?.voters.map(({ voterId }) => voterId) ?? null
}

/** The quorum identity that a log batch introduces, or null. @throws {RecordError | DecodeError} */
export function findFounding(batch: Uint8Array): Founding | null {
  const id = findLeaderChange(batch)?.foundingId ?? ZERO_UUID
  return id === ZERO_UUID ? null : { id, offset: baseOffsetAt(batch, 0) }
}

/** The quorum identity in a snapshot's header batch, or null. @throws {RecordError | DecodeError} */
export function findSnapshotFounding(header: Uint8Array): Founding | null {
  const value = readControlRecord(header)?.value ?? null
  if (value === null) return null
  const { foundingId: id, foundingOffset: offset } = decodeMessage(
    SnapshotHeaderRecord,
    0,
    new ByteReader(value),
  )
  return id === ZERO_UUID ? null : { id, offset }
}

function findLeaderChange(batch: Uint8Array): Infer<typeof LeaderChangeMessage> | null {
  if (!isControl(attributesAt(batch, 0))) return null
  const record = readControlRecord(batch)
  if (record?.type !== CONTROL_TYPES.LEADER_CHANGE || record.value === null) return null
  // Every version of the leader change message starts with its version number, so read that first.
  const version = new ByteReader(record.value).int16()
  return decodeMessage(LeaderChangeMessage, version, new ByteReader(record.value))
}

function toWire({ id, directoryId }: Voter): { voterId: number; voterDirectoryId: string } {
  return { voterId: id, voterDirectoryId: directoryId }
}

export function snapshotHeaderBatch(timestampMs: number, founding: Founding | null): Uint8Array {
  const writer = new ByteWriter()
  const { id: foundingId = ZERO_UUID, offset: foundingOffset = 0 } = founding ?? {}
  const value = { version: 0, lastContainedLogTimestamp: timestampMs, foundingId, foundingOffset }
  encodeMessage(SnapshotHeaderRecord, 0, value, writer)
  return controlBatch(CONTROL_TYPES.SNAPSHOT_HEADER, writer, timestampMs)
}

export function snapshotFooterBatch(timestampMs: number): Uint8Array {
  const writer = new ByteWriter()
  encodeMessage(SnapshotFooterRecord, 0, { version: 0 }, writer)
  return controlBatch(CONTROL_TYPES.SNAPSHOT_FOOTER, writer, timestampMs)
}

function controlBatch(type: number, writer: ByteWriter, timestampMs: number): Uint8Array {
  return buildControlBatch({ type, value: joinBytes(writer.finish()), timestampMs })
}

/** The records of one metadata change, or one control record. */
export type BatchContent =
  | { readonly kind: 'data'; readonly records: readonly Uint8Array[] }
  | { readonly kind: 'control'; readonly type: number }

/**
 * Reads a batch whose CRC has been checked.
 * @throws {RecordError | DecodeError} If its content is malformed.
 */
export function readBatch(batch: Uint8Array): BatchContent {
  const records: Uint8Array[] = []
  const isControlBatch = isControl(attributesAt(batch, 0))
  for (const record of decodeRecords(batch, NO_CODECS)) {
    const bytes = isControlBatch ? record.key : record.value
    if (bytes === null) throw new TypeError('Cannot read a metadata batch: a record has no content')
    records.push(bytes)
  }
  if (!isControlBatch) return { kind: 'data', records }
  const reader = new ByteReader(records[0]!)
  reader.skip(2)
  return { kind: 'control', type: reader.int16() }
}
