/** Protobuf's wire types, and the conversion of `Timestamp`, the only well-known type that is printed in a special JSON form. */
import type { JsonObject } from '../core/exact-json.ts'
import { mismatch, toEpochMs } from '../core/values.ts'
import type { FieldType } from './proto-types.ts'

export const WIRE = { VARINT: 0, FIXED64: 1, SIZED: 2, GROUP_START: 3, GROUP_END: 4, FIXED32: 5 } as const

export const TIMESTAMP = 'google.protobuf.Timestamp'
/** The valid range of a timestamp's seconds: the years 1 to 9999. */
const SECONDS = { min: -62_135_596_800, max: 253_402_300_799 }

export function wireTypeOf({ kind }: FieldType): number {
  switch (kind) {
    case 'double':
    case 'fixed64':
    case 'sfixed64':
      return WIRE.FIXED64
    case 'float':
    case 'fixed32':
    case 'sfixed32':
      return WIRE.FIXED32
    case 'string':
    case 'bytes':
    case 'message':
      return WIRE.SIZED
    case 'group':
      return WIRE.GROUP_START
    default:
      return WIRE.VARINT
  }
}

/** Formats a timestamp as RFC 3339, or returns the message unchanged if it is out of range. */
export function fromTimestamp(message: JsonObject): unknown {
  const [seconds, nanos] = [Number(message['seconds']), Number(message['nanos'])]
  if (!(seconds >= SECONDS.min && seconds <= SECONDS.max && nanos >= 0 && nanos < 1e9)) return message
  const fraction = `.${String(nanos).padStart(9, '0')}`.replace(/\.?(000)+$/, '')
  return `${new Date(seconds * 1000).toISOString().slice(0, 19)}${fraction}Z`
}

export function dateToTimestamp(date: Date): JsonObject {
  const ms = toEpochMs(date)
  const seconds = Math.floor(ms / 1000)
  if (seconds < SECONDS.min || seconds > SECONDS.max)
    throw mismatch('a time in the years 1 to 9999', date.toISOString())
  return { seconds, nanos: (ms - 1000 * seconds) * 1e6 }
}

export function toTimestamp(text: string): JsonObject {
  const [, time, fraction = '', zone] =
    /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/.exec(text) ?? []
  const ms = time === undefined ? NaN : Date.parse(time + zone!)
  // Check by a round trip that the date exists, because `Date.parse` turns February 30 into a day in March.
  if (Number.isNaN(ms) || !new Date(`${time!}Z`).toISOString().startsWith(time!))
    throw mismatch('a time such as 2026-01-31T12:00:00Z', text)
  return { seconds: ms / 1000, nanos: Number(fraction.padEnd(9, '0')) }
}
