/**
 * The last section of a producer snapshot. It is omitted when both lists are empty, so a log without transactions keeps the
 * format of the first release.
 *
 *   section      := checksumCount: uint32 | unreplicatedCount: uint32 | checksum × checksumCount | unreplicated × unreplicatedCount
 *   checksum     := startOffset: int64 | endOffset: int64 | crc: uint32
 *   unreplicated := firstOffset: int64 | markerOffset: int64
 */
import { int64At, setInt32At, setInt64At, uint32At } from '../../records/integers.ts'
import type { UnreplicatedTransaction } from '../transactions/open-transactions.ts'
import type { IndexChecksum } from '../transactions/transaction-index.ts'

const COUNTS_BYTES = 8
const CHECKSUM_BYTES = 20
const UNREPLICATED_BYTES = 16

export interface TransactionSection {
  readonly checksums: readonly IndexChecksum[]
  readonly unreplicated: readonly UnreplicatedTransaction[]
}

export function encodeTransactionSection({ checksums, unreplicated }: TransactionSection): Uint8Array {
  if (checksums.length + unreplicated.length === 0) return new Uint8Array(0)
  const bytes = new Uint8Array(
    COUNTS_BYTES + checksums.length * CHECKSUM_BYTES + unreplicated.length * UNREPLICATED_BYTES,
  )
  setInt32At(bytes, 0, checksums.length)
  setInt32At(bytes, 4, unreplicated.length)
  let at = COUNTS_BYTES
  for (const { startOffset, endOffset, crc } of checksums) {
    setInt64At(bytes, at, startOffset)
    setInt64At(bytes, at + 8, endOffset)
    setInt32At(bytes, at + 16, crc)
    at += CHECKSUM_BYTES
  }
  for (const { firstOffset, markerOffset } of unreplicated) {
    setInt64At(bytes, at, firstOffset)
    setInt64At(bytes, at + 8, markerOffset)
    at += UNREPLICATED_BYTES
  }
  return bytes
}

/** @returns Null if the length does not match the counts. */
export function decodeTransactionSection(bytes: Uint8Array): TransactionSection | null {
  const checksums: IndexChecksum[] = []
  const unreplicated: UnreplicatedTransaction[] = []
  if (bytes.length === 0) return { checksums, unreplicated }
  if (bytes.length < COUNTS_BYTES) return null
  const checksumsEnd = COUNTS_BYTES + uint32At(bytes, 0) * CHECKSUM_BYTES
  if (checksumsEnd + uint32At(bytes, 4) * UNREPLICATED_BYTES !== bytes.length) return null
  for (let at = COUNTS_BYTES; at < checksumsEnd; at += CHECKSUM_BYTES)
    checksums.push({
      startOffset: int64At(bytes, at),
      endOffset: int64At(bytes, at + 8),
      crc: uint32At(bytes, at + 16),
    })
  for (let at = checksumsEnd; at < bytes.length; at += UNREPLICATED_BYTES)
    unreplicated.push({ firstOffset: int64At(bytes, at), markerOffset: int64At(bytes, at + 8) })
  return { checksums, unreplicated }
}
