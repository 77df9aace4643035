/**
 * The record headers that make an append conditional, and the error messages for failed conditions. Both are a contract with every Kafka
 * client (docs/applications/conditional-append.md). A header's value is a decimal number in ASCII. Data plane.
 */
import { keyHash, partitionOfHash } from '../bytes/key-hash.ts'
import { xxHash32 } from './compression/xxhash32.ts'
import { isValidName, JOB_NAME_HEADER, JOB_REPLACES_HEADER, nameText, type NamedRecord } from './job-names.ts'
import { REDRIVE_MARK_HEADER } from './redrive-mark.ts'
import { NOT_BEFORE_HEADER, parseNotBefore } from './not-before.ts'
import { reject, type BatchRejection } from './produce-rejection.ts'
import { VarintCursor } from './varint-cursor.ts'
import { DEDUPLICATION_ID_HEADER, ID_BYTES_MAX, idText, type BatchIds } from './record-ids.ts'

/** The header that holds the offset at which the record must be appended, on a topic with `conditional.append.enable`. */
export const EXPECTED_OFFSET_HEADER = 'millrace-expected-offset'
/** The header with the fencing token of the lock's current holder. Every record needs it on a topic with `fencing.lock`. */
export const FENCING_TOKEN_HEADER = 'millrace-fencing-token'
/**
 * The header that makes an append conditional on its key, on a topic with `key.condition.enable`. Its value is an offset: the
 * append succeeds only if the partition has no record with the same key since that offset.
 */
export const KEY_CONDITION_HEADER = 'millrace-key-unchanged-since'

export const NO_CONDITION = -1
/** The most records of one batch whose keys or IDs the leader lists in memory. A small compressed batch can hold millions. */
export const KEYED_RECORDS_MAX = 65_536
/** The hash of a null key. */
export const NO_KEY = -1

/** The `CHECKS_*` bits select the condition headers to check, because the topic enforces them or the producer requests it. */
export const CHECKS_OFFSET = 1
export const CHECKS_TOKEN = 2
export const CHECKS_KEY = 4
export const CHECKS_ID = 8
/**
 * The bit that makes the leader check the job name headers of queue records. A record is rejected because of its job name only if
 * its producer requests this check.
 */
export const CHECKS_NAME = 16

export interface AppendConditions {
  /** The offset that the batch's first record must get, or `NO_CONDITION`. */
  readonly expectedOffset: number
  readonly token: number
  /**
   * The batch's keys. Null without `CHECKS_KEY`. Also null for more than `KEYED_RECORDS_MAX` records, in which case the leader
   * assumes that the batch has every key.
   */
  readonly keys: BatchKeys | null
  /** The records' deduplication IDs. Set only with `CHECKS_ID`, and if a record has such an ID. @internal */
  readonly ids?: BatchIds | undefined
  /** The records that have a job name header. Set only with `CHECKS_NAME`, and if there is such a record. @internal */
  readonly named?: readonly NamedRecord[] | undefined
  /** The first record whose key belongs to another partition according to the `Placement`. @internal */
  readonly misplaced?: MisplacedKey | undefined
}

/** The partition that a batch is written to, for checking that its keys hash to that partition. @internal */
export interface Placement {
  readonly partition: number
  readonly partitionCount: number
  /** Whether every keyed record is checked. If false, only records with a deduplication ID are. */
  readonly coversAllKeys: boolean
}

/** @internal */
export interface MisplacedKey {
  readonly index: number
  /** The partition that the record's key hashes to. */
  readonly partition: number
}

/** The keys of a batch and their conditions, as parallel arrays with one element per record. */
export interface BatchKeys {
  readonly hashes: number[]
  /**
   * The offset in each record's key condition: `NO_CONDITION` if it has none, or Infinity if an earlier record of the batch has
   * the same key. Empty if no record has a key condition.
   */
  readonly unchangedSince: number[]
}

const OFFSET_NAME = new TextEncoder().encode(EXPECTED_OFFSET_HEADER)
const TOKEN_NAME = new TextEncoder().encode(FENCING_TOKEN_HEADER)
const KEY_NAME = new TextEncoder().encode(KEY_CONDITION_HEADER)
const ID_NAME = new TextEncoder().encode(DEDUPLICATION_ID_HEADER)
const MARK_NAME = new TextEncoder().encode(REDRIVE_MARK_HEADER)
const JOB_NAME = new TextEncoder().encode(JOB_NAME_HEADER)
const REPLACES_NAME = new TextEncoder().encode(JOB_REPLACES_HEADER)
const NOT_BEFORE_NAME = new TextEncoder().encode(NOT_BEFORE_HEADER)
const OFFSET_CONDITIONS: ReadonlySet<string> = new Set([
  EXPECTED_OFFSET_HEADER,
  KEY_CONDITION_HEADER,
  DEDUPLICATION_ID_HEADER,
  JOB_NAME_HEADER,
  JOB_REPLACES_HEADER,
  REDRIVE_MARK_HEADER,
])
const DIGIT_0 = 0x30
/** The number of decimal digits in 2^53 - 1. */
const DIGITS_MAX = 16

export function isConditionHeader(name: string): boolean {
  return isOffsetCondition(name) || name === FENCING_TOKEN_HEADER
}

/**
 * Whether a header is a condition that applies only to the record's original append: its expected offset, its key being unchanged, its
 * deduplication ID, its job name or the mark of a redrive. It would be wrong for a later write, so every path that appends a copy of
 * a record omits the header.
 */
export function isOffsetCondition(name: string): boolean {
  return OFFSET_CONDITIONS.has(name)
}

/**
 * Reads the condition headers of a batch. @param bytes - Uncompressed records from `start` on, which `walkRecords` has accepted.
 * @internal
 */
export function readConditions(
  bytes: Uint8Array,
  start: number,
  recordCount: number,
  checks: number,
  placement?: Placement,
): AppendConditions | BatchRejection {
  const cursor = new VarintCursor(bytes, start)
  let expectedOffset = NO_CONDITION
  let token = NO_CONDITION
  let ids: BatchIds | undefined
  let named: NamedRecord[] | undefined
  let misplaced: MisplacedKey | undefined
  const keys: BatchKeys | null =
    (checks & CHECKS_KEY) === 0 || recordCount > KEYED_RECORDS_MAX ? null : { hashes: [], unchangedSince: [] }
  for (let index = 0; index < recordCount; index++) {
    cursor.varint()
    cursor.position++
    const timestampDelta = cursor.varlong()
    cursor.varint()
    // The length of a null key is negative, which is odd in zigzag encoding.
    const lacksKey = (bytes[cursor.position]! & 1) === 1
    const keyLength = skipBytes(cursor)
    const keyEnd = cursor.position
    keys?.hashes.push(lacksKey ? NO_KEY : hashKey(bytes, keyEnd - keyLength, keyEnd))
    skipBytes(cursor)
    const headersStart = cursor.position
    let hasToken = false
    let hasName = false
    for (let left = cursor.varint(); left > 0; left--) {
      const nameLength = skipBytes(cursor)
      const isOffset = (checks & CHECKS_OFFSET) !== 0 && endsWith(cursor, nameLength, OFFSET_NAME)
      const isToken = (checks & CHECKS_TOKEN) !== 0 && endsWith(cursor, nameLength, TOKEN_NAME)
      const isKey = (checks & CHECKS_KEY) !== 0 && endsWith(cursor, nameLength, KEY_NAME)
      const isId = (checks & CHECKS_ID) !== 0 && endsWith(cursor, nameLength, ID_NAME)
      hasName ||= (checks & CHECKS_NAME) !== 0 && endsWith(cursor, nameLength, JOB_NAME)
      const valueLength = skipBytes(cursor)
      if (isId) {
        ids ??= { indexes: [], texts: [], lacksKey }
        ids.lacksKey ||= lacksKey
        const problem = addId(ids, index, bytes.subarray(cursor.position - valueLength, cursor.position))
        if (problem !== null) return invalid(problem)
      }
      if (!isOffset && !isToken && !isKey) continue
      const name = isKey ? KEY_CONDITION_HEADER : isOffset ? EXPECTED_OFFSET_HEADER : FENCING_TOKEN_HEADER
      const value = parseDecimal(bytes, cursor.position - valueLength, cursor.position)
      if (value === null)
        return invalid(
          `header ${name} of record ${index} is malformed, expected a decimal number from 0 to 2^53 - 1`,
        )
      if (isKey) {
        if (keys === null)
          return invalid(`it has the header ${name}, so it may have at most ${KEYED_RECORDS_MAX} records`)
        if (keys.hashes[index] === NO_KEY)
          return invalid(`record ${index} has the header ${name}, but no key`)
        if (keys.unchangedSince.length > index) return invalid(`record ${index} has the header ${name} twice`)
        while (keys.unchangedSince.length < index) keys.unchangedSince.push(NO_CONDITION)
        keys.unchangedSince.push(value)
        continue
      }
      const ofBatch = isOffset ? value - index : value
      const known = isOffset ? expectedOffset : token
      if (ofBatch < 0 || (known !== NO_CONDITION && known !== ofBatch))
        return invalid(
          `header ${name} of record ${index} contradicts the records before it. Await each conditional send`,
        )
      if (isOffset) expectedOffset = ofBatch
      else token = ofBatch
      hasToken ||= isToken
    }
    const record = hasName ? readNamed(new VarintCursor(bytes, headersStart), index, timestampDelta) : null
    if (record !== null && (named ??= []).push(record) > KEYED_RECORDS_MAX)
      return invalid(`more than ${KEYED_RECORDS_MAX} of its records have the header ${JOB_NAME_HEADER}`)
    // Skip empty keys, because clients disagree on whether those are hashed.
    if (
      placement &&
      !misplaced &&
      keyLength > 0 &&
      (placement.coversAllKeys || ids?.indexes.at(-1) === index)
    ) {
      const partition = partitionOfHash(keyHash(bytes, keyEnd - keyLength, keyEnd), placement.partitionCount)
      if (partition !== placement.partition) misplaced = { index, partition }
    }
    if ((checks & CHECKS_TOKEN) !== 0 && !hasToken)
      return invalid(
        `record ${index} has no header ${FENCING_TOKEN_HEADER}, which the topic's fencing.lock requires`,
      )
  }
  if (keys !== null && keys.unchangedSince.length > 1) markRepeatedKeys(keys)
  return { expectedOffset, token, keys, ids, ...(named && { named }), ...(misplaced && { misplaced }) }
}

/**
 * Reads a record's job name and not-before time from its headers, by the same rules as `jobNameOf` and `notBeforeOf`. @returns
 * Null if the name is invalid.
 */
function readNamed(cursor: VarintCursor, index: number, timestampDelta: number): NamedRecord | null {
  let name: Uint8Array = new Uint8Array()
  let [isReplacement, dueMs] = [false, 0]
  let redriveMark: Uint8Array | null = null
  for (let left = cursor.varint(); left > 0; left--) {
    const nameLength = skipBytes(cursor)
    const isName = endsWith(cursor, nameLength, JOB_NAME)
    const isNotBefore = endsWith(cursor, nameLength, NOT_BEFORE_NAME)
    const isMark = endsWith(cursor, nameLength, MARK_NAME)
    isReplacement ||= endsWith(cursor, nameLength, REPLACES_NAME)
    const valueLength = skipBytes(cursor)
    const value = cursor.bytes.subarray(cursor.position - valueLength, cursor.position)
    if (isName) name = value
    if (isMark) redriveMark = new Uint8Array(value)
    if (isNotBefore) dueMs = parseNotBefore(value) ?? 0
  }
  return isValidName(name)
    ? { index, name: nameText(name), isReplacement, dueMs, timestampDelta, redriveMark }
    : null
}

/** @returns Why the ID is invalid, or null. */
function addId({ indexes, texts }: BatchIds, index: number, id: Uint8Array): string | null {
  const header = `header ${DEDUPLICATION_ID_HEADER}`
  if (id.length === 0 || id.length > ID_BYTES_MAX)
    return `${header} of record ${index} has ${id.length} bytes, expected 1 to ${ID_BYTES_MAX}`
  if (indexes.at(-1) === index) return `record ${index} has the ${header} twice`
  if (indexes.length === KEYED_RECORDS_MAX)
    return `more than ${KEYED_RECORDS_MAX} of its records have the ${header}`
  indexes.push(index)
  texts.push(idText(id))
  return null
}

/**
 * Makes the condition of a record fail if an earlier record of the batch has its key. It sorts rather than hashes, because the
 * producer chooses the keys and could make a hash table slow.
 */
function markRepeatedKeys({ hashes, unchangedSince }: BatchKeys): void {
  const indexes = Array.from(unchangedSince.keys()).sort((a, b) => hashes[a]! - hashes[b]! || a - b)
  for (let place = 1; place < indexes.length; place++) {
    const index = indexes[place]!
    if (unchangedSince[index] !== NO_CONDITION && hashes[index] === hashes[indexes[place - 1]!])
      unchangedSince[index] = Infinity
  }
}

/** Hashes a key to 53 bits: its xxHash32 in the low 32 bits, and part of its FNV-1a hash above. */
function hashKey(bytes: Uint8Array, start: number, end: number): number {
  let fnv = 0x811c9dc5
  for (let at = start; at < end; at++) fnv = Math.imul(fnv ^ bytes[at]!, 0x01000193)
  return (fnv >>> 11) * 2 ** 32 + (xxHash32(bytes, start, end) >>> 0)
}

export function conflictMessage(expectedOffset: number, currentOffset: number): string {
  return `Cannot append the batch: offset conflict: expected ${expectedOffset}, current ${currentOffset}`
}

/** The offsets in a `conflictMessage`; null for any other text. */
export function parseConflict(message: string): { expectedOffset: number; currentOffset: number } | null {
  const match = /^Cannot append the batch: offset conflict: expected (\d+), current (\d+)$/.exec(message)
  return match && { expectedOffset: Number(match[1]), currentOffset: Number(match[2]) }
}

/**
 * @param index - The first record whose key condition may not hold.
 * @param isCertain - A condition of the batch is known not to hold.
 */
export function keyConflictMessage(index: number, retryOffset: number, isCertain: boolean): string {
  return `Cannot append the batch: ${isCertain ? '' : 'possible '}key conflict: record ${index}, retry from offset ${retryOffset}`
}

/** The suffix of a `keyConflictMessage` for a batch whose partition was chosen with an outdated partition count. */
export const PARTITIONS_ADDED = '; partitions were added'

/** The arguments of a `keyConflictMessage`; null for any other text. */
export function parseKeyConflict(
  message: string,
): { index: number; retryOffset: number; isCertain: boolean } | null {
  const match =
    /^Cannot append the batch: (possible )?key conflict: record (\d+), retry from offset (\d+)(?:;|$)/.exec(
      message,
    )
  return (
    match && { index: Number(match[2]), retryOffset: Number(match[3]), isCertain: match[1] === undefined }
  )
}

export function staleTokenMessage(token: number): string {
  return `Cannot append the batch: stale fencing token ${token}: it does not belong to the holder of the topic's fencing.lock`
}

/** The token in a `staleTokenMessage`; null for any other text. */
export function parseStaleToken(message: string): number | null {
  const match = /^Cannot append the batch: stale fencing token (\d+):/.exec(message)
  return match && Number(match[1])
}

function invalid(cause: string): BatchRejection {
  return reject('INVALID_RECORD', cause)
}

/** Moves past a byte string. @returns Its length; 0 for null. */
function skipBytes(cursor: VarintCursor): number {
  const length = Math.max(0, cursor.varint())
  cursor.position += length
  return length
}

/** Whether the `length` bytes before the cursor are `name`. */
function endsWith({ bytes, position }: VarintCursor, length: number, name: Uint8Array): boolean {
  if (length !== name.length) return false
  for (let index = 0; index < length; index++)
    if (bytes[position - length + index] !== name[index]) return false
  return true
}

function parseDecimal(bytes: Uint8Array, start: number, end: number): number | null {
  if (end === start || end - start > DIGITS_MAX) return null
  let value = 0
  for (let at = start; at < end; at++) {
    const digit = bytes[at]! - DIGIT_0
    if (digit < 0 || digit > 9) return null
    value = value * 10 + digit
  }
  return Number.isSafeInteger(value) ? value : null
}

/** The words by which a client recognizes the refusal of a misplaced key. */
export const PLACEMENT_REFUSED = 'the topic has key.placement=refuse'
