/** The headers that give a job its name. See docs/development/jobs-design.md. Data plane. */
import type { RecordHeader } from './batch-builder.ts'
import { idText } from './record-ids.ts'

/** The header with a job's name. In a queue, the newest record of a name replaces the older ones. */
export const JOB_NAME_HEADER = 'millrace-job-name'
/** The header that makes a named record replace an unfinished job of the same name, instead of being rejected. */
export const JOB_REPLACES_HEADER = 'millrace-job-replaces'
/** The header of a redriven job with a name: the offset of the job that first failed. */
export const JOB_REDRIVES_HEADER = 'millrace-job-redrives'
export const NAME_BYTES_MAX = 256

/** A record with a name, in a batch that is being appended. */
export interface NamedRecord {
  readonly index: number
  /** The job name, in the form that `nameText` returns. */
  readonly name: string
  readonly isReplacement: boolean
  /** The time before which the job must not be delivered, in ms since the Unix epoch, or 0 if it has none. */
  readonly dueMs: number
  readonly timestampDelta: number
  /** The value of its header `REDRIVE_MARK_HEADER`. */
  readonly redriveMark: Uint8Array | null
}

/** Returns the value of the record's last job name header, or null if there is none or it is invalid. */
export function jobNameOf(headers: readonly RecordHeader[]): Uint8Array | null {
  const name = headers.findLast(({ key }) => key === JOB_NAME_HEADER)?.value ?? null
  return name !== null && isValidName(name) ? name : null
}

export function isReplacement(headers: readonly RecordHeader[]): boolean {
  return headers.some(({ key }) => key === JOB_REPLACES_HEADER)
}

export function isValidName(name: Uint8Array): boolean {
  return name.length > 0 && name.length <= NAME_BYTES_MAX
}

/** Converts a valid name to a string for use as a map key. */
export function nameText(name: Uint8Array): string {
  return idText(name)
}

/** Why a leader refuses a named job whose sender has assumed one priority. The client recognizes this text. */
export function hasPrioritiesMessage(groupId: string): string {
  return `queue '${groupId}' has several priorities`
}

/** Marks the error of a batch in which only some named records exceed a limit. @param index - The first such record. */
export function overLimitMessage(cause: string, index: number): string {
  return `${cause} (record ${index} of its batch)`
}

/** @returns The `index` of an `overLimitMessage`, or null for any other message. */
export function parseOverLimit(message: string | null): number | null {
  const index = / \(record (\d+) of its batch\)$/.exec(message ?? '')?.[1]
  return index === undefined ? null : Number(index)
}

/** How the refusal of a named job ends if no queue reads its topic, as after a deletion. */
export const NO_READER = 'Run millrace queue create'
