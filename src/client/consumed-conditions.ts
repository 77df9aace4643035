/**
 * Remembers the condition headers (such as an expected offset) of consumed records. They applied only to the original write, so a
 * producer leaves them out if the application sends the record again.
 */
import { isConditionHeader } from '../records/append-conditions.ts'
import type { RecordHeader } from '../records/batch-builder.ts'

const consumed = new WeakSet()

export function markConsumed(headers: readonly RecordHeader[]): void {
  for (const header of headers) {
    if (!isConditionHeader(header.key)) continue
    consumed.add(header)
    if (header.value !== null) consumed.add(header.value)
  }
}

/** @param header - A header, or its value. */
export function isConsumedCondition(header: object): boolean {
  return consumed.has(header)
}
