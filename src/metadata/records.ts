/**
 * The records of the metadata log: every change of the cluster's state is one of these, and the state is the result of replaying
 * them (cluster-image.ts). Types, versions and numbers are Kafka's, so that its tools can read the log.
 *
 * One record is the value of one record of a v2 batch (no key), framed as Kafka frames it (KIP-631):
 *
 *   record := frameVersion: uvarint (1) | recordType: uvarint | version: uvarint | body
 *
 * `recordType` is the number in `recordTypes` below, `body` the declared message in `version`. The batch's CRC covers it all. All
 * records of one change are in one batch, so a change is applied whole or not at all, whatever its size
 * (faults.md MQ-11); METADATA_BATCH_BYTES_MAX bounds it. A type or version that is not declared here cannot be
 * skipped, since the state would then differ from the writer's, so decoding fails.
 */
import { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter } from '../bytes/byte-writer.ts'
import { joinBytes } from '../bytes/join-bytes.ts'
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import { decodeMessage, encodeMessage } from '../protocol/schema/codec.ts'
import {
  array,
  bool,
  int16,
  int32,
  int64,
  int8,
  message,
  string,
  struct,
  uint16,
  uuid,
  type Infer,
  type InferInput,
} from '../protocol/schema/fields.ts'
import { commitPointStruct } from './commit-point.ts'
import { MetadataError } from './metadata-error.ts'
import { BucketClaimRecord, RemoteLogRecord } from './remote-logs.ts'
import {
  AccessControlEntryRecord,
  ClientQuotaRecord,
  RemoveAccessControlEntryRecord,
  RemoveUserScramCredentialRecord,
  TokenRevocationRecord,
  UserScramCredentialRecord,
} from './security-records.ts'
import { BalanceRunRecord, DedicatedControllerRecord } from './management-records.ts'
import { MirroredTopicRecord } from './mirrored-topics.ts'
import { copyOriginStruct } from './copy-origin.ts'

/** One listener of a broker, as registered. */
const endPoint = struct({
  name: string(),
  host: string(),
  port: uint16(),
  securityProtocol: int16(), // 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL
})

/** A broker (or a new incarnation of it) joins. `brokerEpoch` is the offset of this record in the log. */
export const RegisterBrokerRecord = message(
  'RegisterBrokerRecord',
  { versions: '0-3', flexible: '0+' },
  {
    brokerId: int32(),
    isMigratingZkBroker: bool({ versions: '2+', fallback: false }),
    incarnationId: uuid(),
    brokerEpoch: int64(),
    endPoints: array(endPoint),
    features: array(struct({ name: string(), minSupportedVersion: int16(), maxSupportedVersion: int16() })),
    rack: string({ nullable: '0+' }),
    fenced: bool({ fallback: true }),
    inControlledShutdown: bool({ versions: '1+', fallback: false }),
    logDirs: array(uuid(), { versions: '3+', tag: 0 }),
    isDiskSlow: bool({ versions: '3+', tag: OWN_TAG_FIRST, fallback: false }), // Millrace's own; in snapshots from feature level 3
  },
)

/** A broker leaves the cluster permanently. */
export const UnregisterBrokerRecord = message(
  'UnregisterBrokerRecord',
  { versions: '0', flexible: '0+' },
  { brokerId: int32(), brokerEpoch: int64() },
)

export const TopicRecord = message(
  'TopicRecord',
  { versions: '0', flexible: '0+' },
  {
    name: string(),
    topicId: uuid(),
    isUserTopic: bool({ tag: OWN_TAG_FIRST, fallback: false }), // Millrace's own; from feature level 10
  },
)

/** A new partition; the partitions of a topic come in order, from 0. */
export const PartitionRecord = message(
  'PartitionRecord',
  { versions: '0-2', flexible: '0+' },
  {
    partitionId: int32({ fallback: -1 }),
    topicId: uuid(),
    replicas: array(int32()), // in order of preference
    isr: array(int32()),
    removingReplicas: array(int32()),
    addingReplicas: array(int32()),
    leader: int32({ fallback: -1 }), // -1 if there is no leader
    leaderRecoveryState: int8({ tag: 0, fallback: 0 }), // 1 while recovering from an unclean election
    leaderEpoch: int32({ fallback: -1 }),
    partitionEpoch: int32({ fallback: -1 }),
    directories: array(uuid(), { versions: '1+' }), // one for each replica
    eligibleLeaderReplicas: array(int32(), { versions: '2+', nullable: '2+', tag: 1, fallback: null }),
    lastKnownElr: array(int32(), { versions: '2+', nullable: '2+', tag: 2, fallback: null }),
    recoveryEpoch: int32({ versions: '2+', tag: OWN_TAG_FIRST, fallback: -1 }), // Millrace's own; in snapshots from feature level 3
    lossEpoch: int32({ versions: '2+', tag: OWN_TAG_FIRST + 1, fallback: -1 }), // Millrace's own; from feature level 4
    isDisputed: bool({ versions: '2+', tag: OWN_TAG_FIRST + 2, fallback: false }), // Millrace's own; from feature level 4
    // The following fields are Millrace's own, and appear in snapshots from feature level 5.
    commitPoints: array(commitPointStruct, { versions: '2+', tag: OWN_TAG_FIRST + 3 }), // at most one
    hasUnacceptedLoss: bool({ versions: '2+', tag: OWN_TAG_FIRST + 4, fallback: false }),
    verifiedReplicas: array(int32(), { versions: '2+', tag: OWN_TAG_FIRST + 5 }),
    origins: array(copyOriginStruct, { versions: '2+', tag: OWN_TAG_FIRST + 6 }), // at most one
    lossCount: int32({ versions: '2+', tag: OWN_TAG_FIRST + 7, fallback: 0 }), // from feature level 10
  },
)

/** Sets a setting, or removes it when `value` is null. */
export const ConfigRecord = message(
  'ConfigRecord',
  { versions: '0', flexible: '0+' },
  { resourceType: int8(), resourceName: string(), name: string(), value: string({ nullable: '0+' }) },
)

/**
 * Changes a partition. A field that has its fallback value is left unchanged. Each such record increments the partition epoch. It
 * also increments the leader epoch if it sets `leader`, even to the same broker or to none.
 */
export const PartitionChangeRecord = message(
  'PartitionChangeRecord',
  { versions: '0-2', flexible: '0+' },
  {
    partitionId: int32({ fallback: -1 }),
    topicId: uuid(),
    isr: array(int32(), { nullable: '0+', tag: 0, fallback: null }),
    leader: int32({ tag: 1, fallback: -2 }), // -2 unchanged, -1 no leader
    replicas: array(int32(), { nullable: '0+', tag: 2, fallback: null }),
    removingReplicas: array(int32(), { nullable: '0+', tag: 3, fallback: null }),
    addingReplicas: array(int32(), { nullable: '0+', tag: 4, fallback: null }),
    leaderRecoveryState: int8({ tag: 5, fallback: -1 }), // -1 unchanged
    eligibleLeaderReplicas: array(int32(), { versions: '2+', nullable: '2+', tag: 6, fallback: null }),
    lastKnownElr: array(int32(), { versions: '2+', nullable: '2+', tag: 7, fallback: null }),
    directories: array(uuid(), { versions: '1+', nullable: '1+', tag: 8, fallback: null }),
    // Millrace's own fields, from feature level 4. The next election clears `isDisputed`.
    lossEpoch: int32({ versions: '2+', tag: OWN_TAG_FIRST, fallback: -1 }), // -1 unchanged
    isDisputed: bool({ versions: '2+', tag: OWN_TAG_FIRST + 1, fallback: false }), // false leaves it unchanged
    // A Millrace extension, from feature level 5. One entry sets the partition's commit point (a position that covers every
    // committed record), and an empty list clears it. A change that sets `lossEpoch` or `isDisputed` clears it too.
    commitPoints: array(commitPointStruct, {
      versions: '2+',
      nullable: '2+',
      tag: OWN_TAG_FIRST + 2,
      fallback: null,
    }),
    unacceptedLoss: int8({ versions: '2+', tag: OWN_TAG_FIRST + 3, fallback: 0 }), // -1 loss accepted, 0 unchanged, 1 log lost
    // The replica to add to, or remove from, those whose logs were verified as unchanged after a restart; -1 for none. A replica
    // is also removed when it leaves the last known ELR, and by a change that sets `lossEpoch` or `isDisputed`.
    verifiedReplica: int32({ versions: '2+', tag: OWN_TAG_FIRST + 4, fallback: -1 }),
    unverifiedReplica: int32({ versions: '2+', tag: OWN_TAG_FIRST + 5, fallback: -1 }),
    // One entry records which topic the partition was copied from, and raises the leader epoch to the entry's `firstOwnEpoch`.
    origins: array(copyOriginStruct, { versions: '2+', tag: OWN_TAG_FIRST + 6 }),
  },
)

/** Removes a topic, its partitions and its settings. */
export const RemoveTopicRecord = message(
  'RemoveTopicRecord',
  { versions: '0', flexible: '0+' },
  { topicId: uuid() },
)

/** The level at which a feature runs in the whole cluster; 0 removes it. */
export const FeatureLevelRecord = message(
  'FeatureLevelRecord',
  { versions: '0', flexible: '0+' },
  { name: string(), featureLevel: int16() },
)

/** Allocates a block of producer IDs to a broker. All IDs below `nextProducerId` are then taken. */
export const ProducerIdsRecord = message(
  'ProducerIdsRecord',
  { versions: '0', flexible: '0+' },
  { brokerId: int32(), brokerEpoch: int64({ fallback: -1 }), nextProducerId: int64() },
)

/** Changes a broker's registration: fences or unfences it, starts its shutdown, replaces its directories. */
export const BrokerRegistrationChangeRecord = message(
  'BrokerRegistrationChangeRecord',
  { versions: '0-2', flexible: '0+' },
  {
    brokerId: int32(),
    brokerEpoch: int64(),
    fenced: int8({ tag: 0, fallback: 0 }), // -1 unfenced, 0 unchanged, 1 fenced
    inControlledShutdown: int8({ versions: '1+', tag: 1, fallback: 0 }), // 0 unchanged, 1 shutdown begins
    logDirs: array(uuid(), { versions: '2+', tag: 2 }), // empty: unchanged
    diskSlow: int8({ versions: '2+', tag: OWN_TAG_FIRST, fallback: 0 }), // Millrace's own, from feature level 3: -1 not slow, 0 unchanged, 1 slow
  },
)

/** A record that changes nothing, and only advances the end of the log. */
export const NoOpRecord = message('NoOpRecord', { versions: '0', flexible: '0+' }, {})

/** Every type of record by the name it has in the code, with Kafka's number for it and the version we write. */
const recordTypes = {
  registerBroker: { type: 0, schema: RegisterBrokerRecord, version: 3 },
  unregisterBroker: { type: 1, schema: UnregisterBrokerRecord, version: 0 },
  topic: { type: 2, schema: TopicRecord, version: 0 },
  partition: { type: 3, schema: PartitionRecord, version: 2 },
  config: { type: 4, schema: ConfigRecord, version: 0 },
  partitionChange: { type: 5, schema: PartitionChangeRecord, version: 2 },
  removeTopic: { type: 9, schema: RemoveTopicRecord, version: 0 },
  userScramCredential: { type: 11, schema: UserScramCredentialRecord, version: 0 },
  featureLevel: { type: 12, schema: FeatureLevelRecord, version: 0 },
  clientQuota: { type: 14, schema: ClientQuotaRecord, version: 0 },
  producerIds: { type: 15, schema: ProducerIdsRecord, version: 0 },
  brokerRegistrationChange: { type: 17, schema: BrokerRegistrationChangeRecord, version: 2 },
  accessControlEntry: { type: 18, schema: AccessControlEntryRecord, version: 0 },
  removeAccessControlEntry: { type: 19, schema: RemoveAccessControlEntryRecord, version: 0 },
  noOp: { type: 20, schema: NoOpRecord, version: 0 },
  removeUserScramCredential: { type: 22, schema: RemoveUserScramCredentialRecord, version: 0 },
  // Numbers from 1000 on are Millrace's own.
  tokenRevocation: { type: 1000, schema: TokenRevocationRecord, version: 0 },
  remoteLog: { type: 1001, schema: RemoteLogRecord, version: 0 },
  bucketClaim: { type: 1002, schema: BucketClaimRecord, version: 0 },
  balanceRun: { type: 1040, schema: BalanceRunRecord, version: 0 },
  dedicatedController: { type: 1041, schema: DedicatedControllerRecord, version: 0 },
  mirroredTopic: { type: 1100, schema: MirroredTopicRecord, version: 0 },
} as const

type RecordTypes = typeof recordTypes
export type MetadataRecordKind = keyof RecordTypes

/** A record as it was read: `kind` says which fields it has. */
export type MetadataRecord = {
  [K in MetadataRecordKind]: { readonly kind: K } & Readonly<Infer<RecordTypes[K]['schema']>>
}[MetadataRecordKind]

/** A record to be written: fields with a fallback may be left out. */
export type MetadataRecordInput = {
  [K in MetadataRecordKind]: { readonly kind: K } & InferInput<RecordTypes[K]['schema']>
}[MetadataRecordKind]

export type RecordOfKind<K extends MetadataRecordKind> = Extract<MetadataRecord, { kind: K }>

const FRAME_VERSION = 1

const kindByType: ReadonlyMap<number, MetadataRecordKind> = new Map(
  (Object.keys(recordTypes) as MetadataRecordKind[]).map((kind) => [recordTypes[kind].type, kind]),
)

/** The record with its frame, as the value of a record in a batch. */
export function encodeMetadataRecord(record: MetadataRecordInput): Uint8Array {
  const { type, schema, version } = recordTypes[record.kind]
  const writer = new ByteWriter()
  writer.uvarint(FRAME_VERSION)
  writer.uvarint(type)
  writer.uvarint(version)
  // The casts are safe: `recordTypes` pairs each kind with its schema, but the compiler cannot correlate the two union types.
  encodeMessage(schema as never, version, record as never, writer)
  return joinBytes(writer.finish())
}

/**
 * Decodes one record.
 *
 * @throws {MetadataError} `METADATA_RECORD_CORRUPT` if the bytes are not a record of a kind and version known here.
 */
export function decodeMetadataRecord(bytes: Uint8Array): MetadataRecord {
  try {
    const reader = new ByteReader(bytes)
    const frameVersion = reader.uvarint()
    if (frameVersion !== FRAME_VERSION)
      throw corrupt(`frame version is ${frameVersion}, must be ${FRAME_VERSION}`)
    const type = reader.uvarint()
    const version = reader.uvarint()
    const kind = kindByType.get(type)
    if (kind === undefined) throw corrupt(`there is no record type ${type}`)
    const { schema, version: versionMax } = recordTypes[kind]
    if (version > versionMax)
      throw corrupt(`${schema.name} has version ${version}, but this release supports up to ${versionMax}`)
    const body = decodeMessage(schema as never, version, reader) as object
    if (reader.remaining > 0) throw corrupt(`${reader.remaining} bytes follow ${schema.name}`)
    return { kind, ...body } as MetadataRecord
  } catch (error) {
    if (error instanceof MetadataError) throw error
    throw new MetadataError('METADATA_RECORD_CORRUPT', 'Cannot read a metadata record', { cause: error })
  }
}

function corrupt(problem: string): MetadataError {
  return new MetadataError('METADATA_RECORD_CORRUPT', `Cannot read a metadata record: ${problem}`)
}
