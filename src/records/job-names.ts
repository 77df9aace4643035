/** The headers that give a job its name. See docs/development/jobs-design.md. Data plane. */
import type { RecordHeader } from './batch-builder.ts'
import { idText } from './record-ids.ts'

/** The header with a job's name. In a queue, the newest record of a name replaces the older ones. */
export const JOB_NAME_HEADER = 'millrace-job-name'
/** The header of a named record that is written even while an earlier job of that name is unfinished. */
export const JOB_REPLACES_HEADER = 'millrace-job-replaces'
export const NAME_BYTES_MAX = 256

/** A record with a name, in a batch that is being appended. */
export interface NamedRecord {
  readonly index: number
  /** As `nameText` returns it. */
  readonly name: string
  readonly isReplacement: boolean
  /** The not-before time, or 0. */
  readonly dueMs: number
  readonly timestampDelta: number
}

/** The last such header counts. @returns Null if the record has no valid name. */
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

/** A valid name as the key of a map. */
export function nameText(name: Uint8Array): string {
  return idText(name)
}
