/** Counts the demo's lost, duplicated and reordered records. Each record is identified by its sequence number. Pure. */
import { counted } from '../terminal/format.ts'

export interface Seen {
  /** The numbers of the acknowledged records, in any order. */
  readonly acknowledged: readonly number[]
  /** The numbers in the order in which the live consumer received them. */
  readonly tailed: readonly number[]
  /** The numbers in log order, read from the beginning after the run. */
  readonly log: readonly number[]
}

export interface Verdict {
  readonly acknowledged: number
  /** The number of records that the live consumer received. */
  readonly tailed: number
  /** The number of records in the log after the run. */
  readonly read: number
  /** Acknowledged records that are missing from the log, or that the live consumer did not receive. */
  readonly lost: number
  /** Records that are in the log, or were received by the live consumer, more than once. */
  readonly duplicated: number
  /** Records that follow a later-sent record, in the log or at the live consumer. */
  readonly reordered: number
}

export function judge({ acknowledged, tailed, log }: Seen): Verdict {
  const inLog = new Set(log)
  const inTail = new Set(tailed)
  return {
    acknowledged: acknowledged.length,
    tailed: tailed.length,
    read: log.length,
    lost: acknowledged.filter((number) => !inLog.has(number) || !inTail.has(number)).length,
    duplicated: log.length - inLog.size + (tailed.length - inTail.size),
    reordered: reorderedIn(log) + reorderedIn(tailed),
  }
}

/** Whether records were acknowledged, and none was lost, duplicated or reordered. */
export function isKept({ acknowledged, lost, duplicated, reordered }: Verdict): boolean {
  return acknowledged > 0 && lost + duplicated + reordered === 0
}

/** Summarizes the demo's result in one sentence. */
export function describeVerdict(verdict: Verdict): string {
  const { acknowledged, lost, duplicated, reordered } = verdict
  if (isKept(verdict))
    return `Nothing was lost: ${counted(acknowledged, 'record')} acknowledged, each in the log once and in order`
  if (acknowledged === 0) return 'Nothing was acknowledged, so nothing is proven'
  return `Verification failed: of ${counted(acknowledged, 'record')} acknowledged ${lost} lost, ${duplicated} duplicated, ${reordered} reordered`
}

function reorderedIn(numbers: readonly number[]): number {
  return numbers.filter((number, index) => index > 0 && number < numbers[index - 1]!).length
}
