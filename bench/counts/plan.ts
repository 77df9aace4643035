/** What one counted process does, and the V8 flags that make it do the same every time. */
import { join } from 'node:path'
import type { WorkloadName } from './workloads.ts'

export interface Plan {
  /** A built checkout. */
  readonly root: string
  readonly partitions: number
  readonly workload: WorkloadName
  /** Rounds before any is counted. */
  readonly warmUpRounds: number
  readonly rounds: number
}

export type Unit = 'instructions' | 'bytes'

/** The counted process writes this line when it is warm, and goes on when its standard input ends. */
export const WARM = 'warm'

export const V8_FLAGS = [
  // One thread, and no decision that depends on the time.
  '--predictable',
  '--predictable-gc-schedule',
  '--hash-seed=1',
  '--random-seed=1',
  // As in a busy broker (src/env/node/broker-heap.ts).
  '--min-semi-space-size=8',
  '--max-semi-space-size=8',
  // A full collection costs as much as hundreds of rounds, and discards optimized code.
  '--initial-old-space-size=2048',
  // Functions are optimized after an eighth of the usual work, which shortens the warm-up as much.
  '--invocation-count-for-turbofan=375',
  '--invocation-count-for-maglev=62',
  '--expose-gc',
]

/** The arguments of `node` for a counted process. */
export function nodeArguments(plan: Plan, unit: Unit): string[] {
  return [...V8_FLAGS, join(import.meta.dirname, 'counted-process.js'), unit, JSON.stringify(plan)]
}
