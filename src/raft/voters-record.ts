/**
 * The value of the control record that lists the voters and their endpoints (KIP-853). It has two layouts:
 *
 *   kafka    voter := id | directory id | endpoints | kraft.version range | tags
 *   legacy   voter := id | directory id | tags (tag 0: endpoints)                     only read; stored at feature level 1
 *
 * Both carry version 0, so the bytes after the first directory id identify the layout:
 *
 *   00         legacy, no endpoints              01 00 00   kafka, no endpoints, minimum kraft.version 0
 *   01 00 nn   legacy, tag 0 of nn > 0 bytes     02 or more kafka, with endpoints
 *
 * Kafka's layout has two tagged fields: the record's `VoterSet.renewal`, as an array of at most one
 * voter, and a voter's `formerDirectoryId`.
 */
import { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import { decodeMessage, encodeMessage } from '../protocol/schema/codec.ts'
import { array, int16, int32, message, string, struct, uint16, uuid } from '../protocol/schema/fields.ts'
import { endpoints } from './raft-messages.ts'
import { VoterSet, type Endpoint, type Voter } from './voter-set.ts'

const LegacyVotersRecord = message(
  'VotersRecord',
  { versions: '0', flexible: '0+' },
  {
    version: int16(),
    voters: array(struct({ voterId: int32(), voterDirectoryId: uuid(), endpoints: endpoints(0) })),
  },
)

const kafkaVoter = struct({
  voterId: int32(),
  voterDirectoryId: uuid(),
  endpoints: array(struct({ name: string(), host: string(), port: uint16() })),
  kraftVersionFeature: struct({ minSupportedVersion: int16(), maxSupportedVersion: int16() }),
  formerDirectoryId: uuid({ tag: OWN_TAG_FIRST }),
})

const KafkaVotersRecord = message(
  'VotersRecord',
  { versions: '0', flexible: '0+' },
  { version: int16(), voters: array(kafkaVoter), renewals: array(kafkaVoter, { tag: OWN_TAG_FIRST }) },
)

/** The supported `kraft.version` range, which covers static and dynamic quorums. `isLegacy` relies on the minimum being 0. */
const KRAFT_VERSIONS = { minSupportedVersion: 0, maxSupportedVersion: 1 }

/**
 * The size of the prefix that both layouts share: the version, the voter count (one byte up to `VOTERS_MAX`), and the first
 * voter's ID and directory ID.
 */
const COMMON_PREFIX_BYTES = 2 + 1 + 4 + 16

export function encodeVotersRecord(
  voters: readonly Voter[],
  writer: ByteWriter,
  renewal: Voter | null = null,
): void {
  const record = {
    version: 0,
    voters: voters.map(toWire),
    renewals: renewal === null ? [] : [toWire(renewal)],
  }
  encodeMessage(KafkaVotersRecord, 0, record, writer)
}

/** Reads either layout. @throws {DecodeError} */
export function decodeVotersRecord(value: Uint8Array): VoterSet {
  const reader = new ByteReader(value)
  const record = isLegacy(value)
    ? { ...decodeMessage(LegacyVotersRecord, 0, reader), renewals: [] }
    : decodeMessage(KafkaVotersRecord, 0, reader)
  return new VoterSet(record.voters.map(fromWire), record.renewals.map(fromWire)[0])
}

interface WireVoter {
  readonly voterId: number
  readonly voterDirectoryId: string
  readonly endpoints: readonly Endpoint[]
  readonly formerDirectoryId?: string
}

function toWire(voter: Voter): WireVoter & { readonly kraftVersionFeature: typeof KRAFT_VERSIONS } {
  return {
    voterId: voter.id,
    voterDirectoryId: voter.directoryId,
    endpoints: voter.endpoints ?? [],
    kraftVersionFeature: KRAFT_VERSIONS,
    formerDirectoryId: voter.formerDirectoryId ?? ZERO_UUID,
  }
}

function fromWire(voter: WireVoter): Voter {
  const { formerDirectoryId = ZERO_UUID } = voter
  return {
    id: voter.voterId,
    directoryId: voter.voterDirectoryId,
    ...(voter.endpoints.length === 0 ? {} : { endpoints: voter.endpoints }),
    ...(formerDirectoryId === ZERO_UUID ? {} : { formerDirectoryId }),
  }
}

function isLegacy(value: Uint8Array): boolean {
  const [count = 0, , size] = value.subarray(COMMON_PREFIX_BYTES)
  return count === 0 || (count === 1 && size !== 0)
}
