/** Header fields that only tests overwrite. */
import { setInt16At, setInt64At } from '../../../src/records/integers.ts'

const ATTRIBUTES_POSITION = 21
const MAX_TIMESTAMP_POSITION = 35

/** Writes the attributes. Leaves the CRC stale. */
export function setAttributesAt(bytes: Uint8Array, position: number, attributes: number): void {
  setInt16At(bytes, position + ATTRIBUTES_POSITION, attributes)
}

/** Writes the largest timestamp. Leaves the CRC stale. */
export function setMaxTimestampAt(bytes: Uint8Array, position: number, timestampMs: number): void {
  setInt64At(bytes, position + MAX_TIMESTAMP_POSITION, timestampMs)
}
