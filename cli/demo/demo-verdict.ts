/** What became of the demo's records, by their numbers, in the order in which they were sent. Pure: what was seen in, counts out. */
import { counted } from '../terminal/format.ts'

export interface Seen {
  /** In any order. */
  readonly acknowledged: readonly number[]
  /** As the tail was given them, live. */
  readonly tailed: readonly number[]
  /** As they are in the log, read from the beginning at the end. */
  readonly log: readonly number[]
}

export interface Verdict {
  readonly acknowledged: number
  /** Records that the tail was given, live. */
  readonly tailed: number
  /** Records in the log, read from the beginning at the end. */
  readonly read: number
  /** Acknowledged, and not in the log or not given to the tail. */
  readonly lost: number
  /** In the log, or given to the tail, more than once. */
  readonly duplicated: number
  /** In the log, or given to the tail, after one that was sent later. */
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

/** Whether everything that was promised was kept. */
export function isKept({ acknowledged, lost, duplicated, reordered }: Verdict): boolean {
  return acknowledged > 0 && lost + duplicated + reordered === 0
}

/** The end of the demo in one sentence. */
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
