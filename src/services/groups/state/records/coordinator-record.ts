/**
 * The records of `__consumer_offsets`: every change of a group or of its offsets is one of these, and the state of a
 * partition's coordinator is rebuilt solely by replaying them. Formats and numbers are Kafka's, so that its tools can read the topic;
 * only those of share groups are not.
 *
 *   key   := kind: int16 | body in version 0                     big-endian
 *   value := version: int16 | body in that version               or no value: removes what the key names
 *
 * The batch that holds them has the checksum; all records of one change are in one batch, so it applies whole
 * or not at all. The topic is compacted by key: the last record of a key must hold the key's whole state.
 *
 * An unknown kind or version comes from a newer broker and fails the load (shard-loader.ts), so a new one needs a feature
 * level. A record of a known kind and version that does not decode is corrupt.
 */
import { ByteReader } from '../../../../bytes/byte-reader.ts'
import type { Infer } from '../../../../protocol/schema/fields.ts'
import { hasVersion } from '../../../../protocol/schema/versions.ts'
import * as consumer from './consumer-group.ts'
import { GroupMetadataKey, GroupMetadataValue } from './group-metadata.ts'
import { OffsetCommitKey, OffsetCommitValue } from './offset-commit.ts'
import * as share from './share-group.ts'
import { decodeWhole, encodePrefixed } from '../../../../coordinator/prefixed-message.ts'

/** Every kind of record: Kafka's number for it, the key, the value, and the version of the value that we write. */
export const coordinatorRecordKinds = {
  OffsetCommit: { number: 1, key: OffsetCommitKey, value: OffsetCommitValue, version: 4 },
  GroupMetadata: { number: 2, key: GroupMetadataKey, value: GroupMetadataValue, version: 3 },
  ConsumerGroupMetadata: {
    number: 3,
    key: consumer.ConsumerGroupMetadataKey,
    value: consumer.ConsumerGroupMetadataValue,
    version: 0,
  },
  ConsumerGroupPartitionMetadata: {
    number: 4,
    key: consumer.ConsumerGroupPartitionMetadataKey,
    value: consumer.ConsumerGroupPartitionMetadataValue,
    version: 0,
  },
  ConsumerGroupMemberMetadata: {
    number: 5,
    key: consumer.ConsumerGroupMemberMetadataKey,
    value: consumer.ConsumerGroupMemberMetadataValue,
    version: 0,
  },
  ConsumerGroupTargetAssignmentMetadata: {
    number: 6,
    key: consumer.ConsumerGroupTargetAssignmentMetadataKey,
    value: consumer.ConsumerGroupTargetAssignmentMetadataValue,
    version: 0,
  },
  ConsumerGroupTargetAssignmentMember: {
    number: 7,
    key: consumer.ConsumerGroupTargetAssignmentMemberKey,
    value: consumer.ConsumerGroupTargetAssignmentMemberValue,
    version: 0,
  },
  ConsumerGroupCurrentMemberAssignment: {
    number: 8,
    key: consumer.ConsumerGroupCurrentMemberAssignmentKey,
    value: consumer.ConsumerGroupCurrentMemberAssignmentValue,
    version: 0,
  },
  ConsumerGroupRegularExpression: {
    number: 16,
    key: consumer.ConsumerGroupRegularExpressionKey,
    value: consumer.ConsumerGroupRegularExpressionValue,
    version: 0,
  },
  // Numbers from 1000 on are Millrace's own.
  ShareGroup: { number: 1000, key: share.ShareGroupKey, value: share.ShareGroupValue, version: 0 },
  ShareMember: { number: 1001, key: share.ShareMemberKey, value: share.ShareMemberValue, version: 0 },
  ShareState: { number: 1002, key: share.ShareStateKey, value: share.ShareStateValue, version: 0 },
  ShareRetries: { number: 1003, key: share.ShareRetriesKey, value: share.ShareRetriesValue, version: 0 },
  ShareEnd: { number: 1004, key: share.ShareEndKey, value: share.ShareEndValue, version: 0 },
} as const

type Kinds = typeof coordinatorRecordKinds
export type CoordinatorRecordKind = keyof Kinds

/** A deeply read-only type. Records are shared between the log and the state, so they must not be changed. */
type Frozen<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Frozen<Item>[]
    : T extends object
      ? { readonly [K in keyof T]: Frozen<T[K]> }
      : T

/** `value` is null when the record removes what its key names. */
export type CoordinatorRecord = {
  [K in CoordinatorRecordKind]: {
    readonly kind: K
    readonly key: Frozen<Infer<Kinds[K]['key']>>
    readonly value: Frozen<Infer<Kinds[K]['value']>> | null
  }
}[CoordinatorRecordKind]

export type CoordinatorRecordOf<K extends CoordinatorRecordKind> = Extract<CoordinatorRecord, { kind: K }>
/** The value of a record of this kind that is not a tombstone. */
export type CoordinatorValueOf<K extends CoordinatorRecordKind> = NonNullable<CoordinatorRecordOf<K>['value']>

const kindByNumber: ReadonlyMap<number, CoordinatorRecordKind> = new Map(
  (Object.keys(coordinatorRecordKinds) as CoordinatorRecordKind[]).map((kind) => [
    coordinatorRecordKinds[kind].number,
    kind,
  ]),
)

/** Keys have only one version. Their first two bytes hold the kind instead. */
const KEY_VERSION = 0

/**
 * The record as key and value of a record in a batch.
 *
 * @throws {EncodeError} `ENCODE_FAILED` when a field does not fit, such as a string over 32,767 bytes.
 */
export function encodeCoordinatorRecord(record: CoordinatorRecord): {
  key: Uint8Array
  value: Uint8Array | null
} {
  const { number, key, value, version } = coordinatorRecordKinds[record.kind]
  return {
    key: encodePrefixed(number, key, KEY_VERSION, record.key),
    value: record.value === null ? null : encodePrefixed(version, value, version, record.value),
  }
}

/**
 * Decodes a record. Its byte fields are views of `value`, not copies.
 *
 * @returns Null for a kind or version that is not known here.
 * @throws {DecodeError} `DECODE_FAILED` when the bytes do not match their kind and version.
 */
export function decodeCoordinatorRecord(key: Uint8Array, value: Uint8Array | null): CoordinatorRecord | null {
  const keyReader = new ByteReader(key)
  const kind = kindByNumber.get(keyReader.int16())
  if (kind === undefined) return null
  const row = coordinatorRecordKinds[kind]
  const decodedKey = decodeWhole(row.key, KEY_VERSION, keyReader)
  let decodedValue: unknown = null
  if (value !== null) {
    const valueReader = new ByteReader(value)
    valueReader.allowsUnsafeIntegers = true
    const version = valueReader.int16()
    if (!hasVersion(row.value.versions, version)) return null
    decodedValue = decodeWhole(row.value, version, valueReader)
  }
  // The cast is needed because the compiler cannot tell that the table pairs each kind with its key and value.
  return { kind, key: decodedKey, value: decodedValue } as CoordinatorRecord
}
