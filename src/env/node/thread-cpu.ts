/** The CPU time of a worker thread, which Node 20 does not report. */
import { readFileSync, readlinkSync } from 'node:fs'
import { performance } from 'node:perf_hooks'

/** Linux reports CPU time in ticks of 10 ms on every architecture that Node supports. */
const TICK_MS = 10

/** The calling thread's ID on Linux; 0 elsewhere. */
export function ownThreadId(): number {
  try {
    return Number(readlinkSync('/proc/thread-self').split('/').at(-1))
  } catch {
    return 0 // There is no /proc.
  }
}

/**
 * A thread's CPU time in ms. Only the difference between two readings is meaningful.
 *
 * @param threadId - If 0, the result is the process's CPU time minus the time in which the calling thread was busy.
 */
export function threadCpuMs(threadId: number): number {
  if (threadId === 0) {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1000 - performance.eventLoopUtilization().active
  }
  try {
    const fields = readFileSync(`/proc/self/task/${threadId}/stat`, 'latin1').split(') ').at(-1)!.split(' ')
    return (Number(fields[11]) + Number(fields[12])) * TICK_MS
  } catch {
    return NaN // The thread has ended, which its `exit` event reports.
  }
}
