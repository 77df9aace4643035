/** The port for measurements of the real process and its disk. Simulated machines have none. */
import type { DurationHistogram } from '../base/duration-histogram.ts'
import type { Cancel } from './clock.ts'

export interface ProcessUsage {
  readonly residentBytes: number
  /** The used bytes of the JavaScript heap, including garbage that has not been collected yet. */
  readonly heapUsedBytes?: number | undefined
  /** User and system time of all threads. */
  readonly cpuMs: number
  /** The wall clock time at which the process started. */
  readonly startedAtMs: number
}

export interface ProcessMonitor {
  /** The size of the JavaScript heap at which the process dies. */
  readonly heapLimitBytes?: number | undefined
  /** The duration of every file and directory sync of this environment, including its wait for a thread. */
  readonly syncDurations: DurationHistogram
  /** How late a periodic timer fired, while `watchEventLoop` is in effect. */
  readonly eventLoopDelays: DurationHistogram

  usage(): ProcessUsage

  /** Samples the event loop until cancelled. It does not keep the process alive. */
  watchEventLoop(): Cancel
}
