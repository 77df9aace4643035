/**
 * The format of consumer subscriptions and assignments in the classic protocol (KIP-429, KIP-792, KIP-881), which a
 * coordinator has to understand when a group moves between the protocols:
 *
 *   subscription := version: int16 | topics: [string] | userData: bytes | v1: owned: [topic] | v2: generation: int32
 *                   | v3: rackId: string
 *   assignment   := version: int16 | assigned: [topic] | userData: bytes
 *   topic        := name: string | partitions: [int32]
 *
 *   [x] := count: int32 | that many x      string := length: int16 | UTF-8      bytes := length: int32 | bytes; -1 null
 *
 * Big-endian. Later versions only append, so the fields above can be read from any version. An assignment has had one layout
 * in all versions; we write version 0, as every client reads it.
 *
 * Invariant: the cost of reading is linear in the input size, whatever counts the input declares.
 */
import { assert } from '../../../../base/assert.ts'
import { ByteReader } from '../../../../bytes/byte-reader.ts'
import { ByteWriter } from '../../../../bytes/byte-writer.ts'
import { DecodeError } from '../../../../bytes/decode-error.ts'
import { utf8Size } from '../../../../bytes/utf8.ts'

/** The first subscription versions with owned partitions, a generation, and a rack ID. */
const OWNED_VERSION = 1
const GENERATION_VERSION = 2
const RACK_VERSION = 3
/** Assignments have the same layout in every version up to this one. */
const ASSIGNMENT_VERSION_MAX = 3
/** The generation assumed for a subscription that does not specify the generation of its owned partitions. */
const NO_GENERATION = -1
const GENERATION_BYTES = 4
const NULL_LENGTH = -1
/** The minimum encoded size of a string, of a partition, and of a topic with its partition list. */
const STRING_BYTES_MIN = 2
const PARTITION_BYTES = 4
const TOPIC_BYTES_MIN = STRING_BYTES_MIN + 4

/** Partitions of one topic, which is identified by name instead of ID. */
export interface NamedPartitions {
  readonly topic: string
  readonly partitions: readonly number[]
}

export interface ConsumerSubscription {
  readonly topics: readonly string[]
  /**
   * The partitions that the member still owns when it joins, and will not revoke by itself. Empty with an
   * eager assignor.
   */
  readonly owned: readonly NamedPartitions[]
  /** The generation in which the member got those partitions, or -1 if the subscription omits it. */
  readonly generation: number
  readonly rackId: string | null
}

/** @returns Null if the bytes are not a valid subscription. */
export function readSubscription(metadata: Uint8Array): ConsumerSubscription | null {
  return read(metadata, (reader, version) => {
    const topics = readArray(reader, STRING_BYTES_MIN, () => readString(reader))
    skipBytes(reader)
    const owned = version >= OWNED_VERSION ? readTopics(reader) : []
    const generation = version >= GENERATION_VERSION ? reader.int32() : NO_GENERATION
    const rackId = version >= RACK_VERSION ? readNullableString(reader) : null
    return { topics, owned, generation, rackId: rackId === '' ? null : rackId }
  })
}

/** @returns Null if the bytes are not a valid assignment. Empty input is an empty assignment. */
export function readAssignment(assignment: Uint8Array): readonly NamedPartitions[] | null {
  return assignment.length === 0 ? [] : read(assignment, (reader) => readTopics(reader))
}

/** @returns The assignment's user data. Empty if there is none or the assignment is malformed. */
export function readUserData(assignment: Uint8Array): Uint8Array {
  const userData = read(assignment, (reader) => {
    readTopics(reader)
    return reader.slice(Math.max(0, reader.int32()))
  })
  return userData ?? new Uint8Array(0)
}

/** Whether the user data holds only a sticky assignor's state for a member: its partitions, its generation, or both in that order. */
export function isStickyState(userData: Uint8Array): boolean {
  if (userData.length === GENERATION_BYTES) return true
  const reader = new ByteReader(userData)
  try {
    readTopics(reader)
  } catch (error) {
    if (error instanceof DecodeError) return false
    throw error
  }
  return reader.remaining === 0 || reader.remaining === GENERATION_BYTES
}

/**
 * Encodes an assignment in the classic consumer protocol.
 * @param subscription - The member's subscription. As in Kafka, the assignment is written in the same version. The default is version 0.
 */
export function writeAssignment(topics: readonly NamedPartitions[], subscription?: Uint8Array): Uint8Array {
  const writer = new ByteWriter()
  const [high = 0, low = 0] = subscription ?? []
  writer.int16(Math.min((high << 8) | low, ASSIGNMENT_VERSION_MAX))
  writer.int32(topics.length)
  for (const { topic, partitions } of topics) {
    const size = utf8Size(topic)
    writer.int16(size)
    writer.string(topic, size)
    writer.int32(partitions.length)
    for (const partition of partitions) writer.int32(partition)
  }
  writer.int32(NULL_LENGTH)
  const [first, ...others] = writer.finish()
  assert(others.length === 0, 'Expected one piece: there are no large byte strings in an assignment')
  return first!.slice()
}

function read<T>(bytes: Uint8Array, body: (reader: ByteReader, version: number) => T): T | null {
  const reader = new ByteReader(bytes)
  try {
    const version = reader.int16()
    return version < 0 ? null : body(reader, version)
  } catch (error) {
    // Bytes that do not decode belong to a client's custom protocol, which is not an error.
    if (error instanceof DecodeError) return null
    throw error
  }
}

function readTopics(reader: ByteReader): NamedPartitions[] {
  return readArray(reader, TOPIC_BYTES_MIN, () => {
    const topic = readString(reader)
    return { topic, partitions: readArray(reader, PARTITION_BYTES, () => reader.int32()) }
  })
}

/** @param itemBytesMin - The minimum size of an item, used to reject a count that cannot fit in the remaining bytes. */
function readArray<T>(reader: ByteReader, itemBytesMin: number, item: () => T): T[] {
  const count = reader.int32()
  if (count < 0 || count * itemBytesMin > reader.remaining) reader.fail('an array', `declares ${count} items`)
  const items: T[] = []
  for (let index = 0; index < count; index++) items.push(item())
  return items
}

function readString(reader: ByteReader): string {
  return readNullableString(reader) ?? reader.fail('a string', 'is null')
}

function readNullableString(reader: ByteReader): string | null {
  const size = reader.int16()
  if (size < NULL_LENGTH) reader.fail('a string', `declares ${size} bytes`)
  return size === NULL_LENGTH ? null : reader.string(size)
}

function skipBytes(reader: ByteReader): void {
  const size = reader.int32()
  if (size < NULL_LENGTH) reader.fail('bytes', `declare ${size} bytes`)
  if (size > 0) reader.skip(size)
}
