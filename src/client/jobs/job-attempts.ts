/** A job's own delivery limit and backoff: the headers that `add` writes, and that a worker reads. */
import { RETRY_AFTER_MS_MAX } from '../../protocol/messages/share-acknowledge.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { parseNotBefore as parseWholeNumber } from '../../records/not-before.ts'
import { wholeNumber } from '../client-options.ts'

/** A job's own values for the queue's settings of the same names. Undefined means the queue's setting. */
export interface JobAttempts {
  readonly deliveryLimit?: number | undefined
  readonly retryBackoffMs?: number | undefined
  readonly retryBackoffMaxMs?: number | undefined
}

const OPTIONS = [
  { name: 'deliveryLimit', header: 'millrace-job-delivery-limit', min: 1, max: 0x7fff_ffff },
  { name: 'retryBackoffMs', header: 'millrace-job-backoff-ms', min: 0, max: RETRY_AFTER_MS_MAX },
  { name: 'retryBackoffMaxMs', header: 'millrace-job-backoff-max-ms', min: 0, max: RETRY_AFTER_MS_MAX },
] as const

/** @returns A header for each option that is given. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function attemptHeaders(options: JobAttempts): [key: string, value: string][] {
  const headers: [string, string][] = []
  for (const { name, header, min, max } of OPTIONS) {
    const value = options[name]
    if (value !== undefined) headers.push([header, String(wholeNumber(name, value, min, max))])
  }
  return headers
}

export function isAttemptHeader(key: string): boolean {
  return OPTIONS.some(({ header }) => header === key)
}

/** Reads a job's options. A header that `add` would not have written is ignored. */
export function attemptsOf(headers: readonly RecordHeader[]): JobAttempts {
  const attempts: { -readonly [Name in keyof JobAttempts]: number } = {}
  for (const { name, header, min, max } of OPTIONS) {
    const value = parseWholeNumber(headers.findLast(({ key }) => key === header)?.value ?? null)
    if (value !== null && value >= min && value <= max) attempts[name] = value
  }
  return attempts
}
