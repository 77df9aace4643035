/** The condition headers of consumed records. They were the conditions of the original write, so a producer leaves them out of a copy. */
import { isConditionHeader } from '../records/append-conditions.ts'
import type { RecordHeader } from '../records/batch-builder.ts'

const consumed = new WeakSet()

export function markConsumed(headers: readonly RecordHeader[]): void {
  for (const header of headers) if (isConditionHeader(header.key)) consumed.add(header)
}

export function isConsumedCondition(header: object): boolean {
  return consumed.has(header)
}
