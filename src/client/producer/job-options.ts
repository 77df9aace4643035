/** Checks the `id`, the name and the `notBefore` of a send, and turns them into record headers. */
import type { RecordHeader, RecordInput } from '../../records/batch-builder.ts'
import { CHECKS_ID, CHECKS_NAME } from '../../records/append-conditions.ts'
import { isValidName, JOB_NAME_HEADER, JOB_REPLACES_HEADER, NAME_BYTES_MAX } from '../../records/job-names.ts'
import { DEDUPLICATION_ID_HEADER, ID_BYTES_MAX } from '../../records/record-ids.ts'
import { isDate, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { NOT_BEFORE_HEADER, TIME_MS_MIN } from '../../records/not-before.ts'
import type { WriteOptions } from './producer-options.ts'

/** The start of the year 10000. A larger number counts microseconds, and its job would never run. */
const TIME_MS_MAX = 253_402_300_800_000
/** Matches a lone surrogate. UTF-8 encodes one as U+FFFD, so different IDs would become equal. */
const LONE_SURROGATE = /\p{Cs}/u

const encoder = new TextEncoder()

/** The option of a send that names its job. It is a symbol, because only `Jobs.add` and redrives pass it. */
export const NAMING = Symbol('naming')

export interface NamedWriteOptions extends WriteOptions {
  readonly [NAMING]?: { readonly name: Uint8Array; readonly isReplacement: boolean } & Partial<
    Pick<JobOptions, 'checksCount' | 'onePriorityQueue'>
  >
}

export interface JobOptions {
  /** `CHECKS_ID` and `CHECKS_NAME`: the checks by which the broker may refuse the record as a duplicate. */
  readonly checks: number
  /** Whether the leader must refuse the record, with a `KeyConflictError`, if its partition was chosen by an outdated partition count. */
  readonly checksCount: boolean
  /** A queue for which the leader must refuse the record if it has several priorities, or ''. */
  readonly onePriorityQueue: string
  readonly id: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

export function jobOptionsOf(
  options: NamedWriteOptions,
  recordCount: number,
): JobOptions | ClientError | null {
  const { id: text, notBefore, [NAMING]: naming } = options
  if (text === undefined && notBefore === undefined && naming === undefined) return null
  const checks = naming === undefined ? 0 : CHECKS_NAME
  const checksCount = naming?.checksCount === true
  const onePriorityQueue = naming?.onePriorityQueue ?? ''
  const headers: RecordHeader[] = naming === undefined ? [] : [{ key: JOB_NAME_HEADER, value: naming.name }]
  if (naming?.isReplacement === true) headers.push({ key: JOB_REPLACES_HEADER, value: null })
  if (notBefore !== undefined) {
    const timeMs = dueMsOf(notBefore)
    if (timeMs instanceof ClientError) return timeMs
    headers.push({ key: NOT_BEFORE_HEADER, value: encoder.encode(String(timeMs)) })
  }
  if (text === undefined) return { checks, checksCount, onePriorityQueue, id: null, headers }
  const id = encodeWellFormed(text)
  if (id.length === 0 || id.length > ID_BYTES_MAX)
    return invalid(`id: ${show(text)}, expected text of 1 to ${ID_BYTES_MAX} bytes`)
  if (recordCount > 1)
    return invalid('one id for several records: call send for each; they still share batches')
  if ((options.expectedOffset ?? options.keyUnchangedSince) !== undefined)
    return invalid('id with expectedOffset or keyUnchangedSince: choose one')
  return {
    checks: checks | CHECKS_ID,
    checksCount,
    onePriorityQueue,
    id,
    headers: [...headers, { key: DEDUPLICATION_ID_HEADER, value: id }],
  }
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function nameBytesOf(name: string): Uint8Array {
  const bytes = encodeWellFormed(name)
  if (!isValidName(bytes)) throw invalid(`name: ${show(name)}, expected text of 1 to ${NAME_BYTES_MAX} bytes`)
  return bytes
}

/** Encodes text as UTF-8. Returns no bytes if the argument is not a string, or has a lone surrogate. */
function encodeWellFormed(text: unknown): Uint8Array {
  return encoder.encode(typeof text === 'string' && !LONE_SURROGATE.test(text) ? text : '')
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

/** Adds the job's headers (its ID, name and not-before time) to a record. They replace any headers of the record that have the same keys. */
export function withJobHeaders(input: RecordInput, { headers }: JobOptions): RecordInput {
  const own = input.headers?.filter(({ key }) => headers.every((header) => header.key !== key))
  return { ...input, headers: own === undefined ? headers : [...own, ...headers] }
}

function invalid(what: string): ClientError {
  return new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${what}`)
}
