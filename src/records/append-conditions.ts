/**
 * The record headers that make an append conditional, and the messages of its refusals. Both are a contract with every Kafka
 * client (docs/applications/conditional-append.md). A header's value is a decimal number in ASCII. Data plane.
 */
import { reject } from './produce-rejection.ts'
import type { Rejection } from './produce-rejection.ts'
import { VarintCursor } from './varint-cursor.ts'

/** The header with the offset that its record must get, on a topic with `conditional.append.enable`. */
export const EXPECTED_OFFSET_HEADER = 'millrace-expected-offset'
/** The header with the token of the lock's holder, which every record needs on a topic with `fencing.lock`. */
export const FENCING_TOKEN_HEADER = 'millrace-fencing-token'

export const NO_CONDITION = -1

/** Bits for the headers that a topic enforces, or that a producer requires it to. */
export const CHECKS_OFFSET = 1
export const CHECKS_TOKEN = 2

export interface AppendConditions {
  /** The offset that the batch's first record must get, or `NO_CONDITION`. */
  readonly expectedOffset: number
  readonly token: number
}

const OFFSET_NAME = new TextEncoder().encode(EXPECTED_OFFSET_HEADER)
const TOKEN_NAME = new TextEncoder().encode(FENCING_TOKEN_HEADER)
const DIGIT_0 = 0x30
/** As many as 2^53 - 1 has. */
const DIGITS_MAX = 16

/** @param bytes - Uncompressed records from `start` on, which `walkRecords` has accepted. */
export function readConditions(
  bytes: Uint8Array,
  start: number,
  recordCount: number,
  checks: number,
): AppendConditions | Rejection {
  const cursor = new VarintCursor(bytes, start)
  let expectedOffset = NO_CONDITION
  let token = NO_CONDITION
  for (let index = 0; index < recordCount; index++) {
    cursor.varint()
    cursor.position++
    cursor.varlong()
    cursor.varint()
    skipBytes(cursor)
    skipBytes(cursor)
    let hasToken = false
    for (let left = cursor.varint(); left > 0; left--) {
      const nameLength = skipBytes(cursor)
      const isOffset = (checks & CHECKS_OFFSET) !== 0 && endsWith(cursor, nameLength, OFFSET_NAME)
      const isToken = (checks & CHECKS_TOKEN) !== 0 && endsWith(cursor, nameLength, TOKEN_NAME)
      const valueLength = skipBytes(cursor)
      if (!isOffset && !isToken) continue
      const name = isOffset ? EXPECTED_OFFSET_HEADER : FENCING_TOKEN_HEADER
      const value = parseDecimal(bytes, cursor.position - valueLength, cursor.position)
      if (value === null)
        return invalid(
          `header ${name} of record ${index} is malformed, expected a decimal number from 0 to 2^53 - 1`,
        )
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
    if ((checks & CHECKS_TOKEN) !== 0 && !hasToken)
      return invalid(
        `record ${index} has no header ${FENCING_TOKEN_HEADER}, which the topic's fencing.lock requires`,
      )
  }
  return { expectedOffset, token }
}

export function conflictMessage(expectedOffset: number, currentOffset: number): string {
  return `Cannot append the batch: offset conflict: expected ${expectedOffset}, current ${currentOffset}`
}

/** The offsets in a `conflictMessage`; null for any other text. */
export function parseConflict(message: string): { expectedOffset: number; currentOffset: number } | null {
  const match = /^Cannot append the batch: offset conflict: expected (\d+), current (\d+)$/.exec(message)
  return match && { expectedOffset: Number(match[1]), currentOffset: Number(match[2]) }
}

export function staleTokenMessage(token: number): string {
  return `Cannot append the batch: stale fencing token ${token}: it does not belong to the holder of the topic's fencing.lock`
}

/** The token in a `staleTokenMessage`; null for any other text. */
export function parseStaleToken(message: string): number | null {
  const match = /^Cannot append the batch: stale fencing token (\d+):/.exec(message)
  return match && Number(match[1])
}

function invalid(cause: string): Rejection {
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
