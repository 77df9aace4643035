/** Checks the `id` and `notBefore` of a send, and turns them into record headers. */
import type { RecordHeader, RecordInput } from '../../records/batch-builder.ts'
import { DEDUPLICATION_ID_HEADER, ID_BYTES_MAX } from '../../records/record-ids.ts'
import { isDate, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { NOT_BEFORE_HEADER, TIME_MS_MIN } from '../../records/not-before.ts'
import type { WriteOptions } from './producer-options.ts'

/** The start of the year 10000. A larger number counts microseconds, and its job would never run. */
const TIME_MS_MAX = 253_402_300_800_000
/** A lone surrogate is encoded as U+FFFD, so different IDs would become equal. */
const LONE_SURROGATE = /\p{Cs}/u

const encoder = new TextEncoder()

export interface JobOptions {
  readonly id: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

export function jobOptionsOf(options: WriteOptions, recordCount: number): JobOptions | ClientError | null {
  const { id: text, notBefore } = options
  if (text === undefined && notBefore === undefined) return null
  const headers: RecordHeader[] = []
  if (notBefore !== undefined) {
    const timeMs = dueMsOf(notBefore)
    if (timeMs instanceof ClientError) return timeMs
    headers.push({ key: NOT_BEFORE_HEADER, value: encoder.encode(String(timeMs)) })
  }
  if (text === undefined) return { id: null, headers }
  const id = encoder.encode(typeof text === 'string' && !LONE_SURROGATE.test(text) ? text : '')
  if (id.length === 0 || id.length > ID_BYTES_MAX)
    return invalid(`id: ${show(text)}, expected text of 1 to ${ID_BYTES_MAX} bytes`)
  if (recordCount > 1)
    return invalid('one id for several records: call send for each; they still share batches')
  if ((options.expectedOffset ?? options.keyUnchangedSince) !== undefined)
    return invalid('id with expectedOffset or keyUnchangedSince: choose one')
  return { id, headers: [...headers, { key: DEDUPLICATION_ID_HEADER, value: id }] }
}

/** A `notBefore` in whole ms since the Unix epoch. */
export function dueMsOf(notBefore: Date | number): number | ClientError {
  const timeMs =
    typeof notBefore === 'number'
      ? notBefore
      : isDate(notBefore)
        ? Math.max(TIME_MS_MIN, notBefore.getTime())
        : NaN
  if (timeMs >= TIME_MS_MIN && timeMs < TIME_MS_MAX) return Math.ceil(timeMs)
  return invalid(
    `notBefore: ${show(notBefore)}, expected a Date or ms since the Unix epoch, such as Date.now() + 60_000`,
  )
}

/** Replaces the record's own headers of these names. */
export function withJobHeaders(input: RecordInput, { headers }: JobOptions): RecordInput {
  const own = input.headers?.filter(({ key }) => headers.every((header) => header.key !== key))
  return { ...input, headers: own === undefined ? headers : [...own, ...headers] }
}

function invalid(what: string): ClientError {
  return new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${what}`)
}
