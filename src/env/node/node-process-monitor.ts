/**
 * The process monitor over Node's timers and resource usage.
 *
 * `monitorEventLoopDelay` reports only percentiles, which cannot be aggregated over time or over brokers.
 */
import { getHeapStatistics } from 'node:v8'
import { DurationHistogram } from '../../base/duration-histogram.ts'
import type { Cancel } from '../clock.ts'
import type { ProcessMonitor, ProcessUsage } from '../process-monitor.ts'

/**
 * The sampling interval for event loop delay. Every longer stall is detected, and underestimated by at most this much. It wakes
 * an idle broker 20 times a second.
 */
const SAMPLE_INTERVAL_MS = 50

export class NodeProcessMonitor implements ProcessMonitor {
  readonly heapLimitBytes = getHeapStatistics().heap_size_limit
  readonly syncDurations: DurationHistogram
  readonly eventLoopDelays = new DurationHistogram()

  constructor(syncDurations: DurationHistogram) {
    this.syncDurations = syncDurations
  }

  usage(): ProcessUsage {
    const { user, system } = process.cpuUsage()
    return {
      residentBytes: process.memoryUsage.rss(),
      heapUsedBytes: getHeapStatistics().used_heap_size,
      cpuMs: (user + system) / 1000,
      startedAtMs: performance.timeOrigin,
    }
  }

  watchEventLoop(): Cancel {
    let dueMs = performance.now() + SAMPLE_INTERVAL_MS
    const timer = setTimeout(() => {
      const nowMs = performance.now()
      this.eventLoopDelays.record(Math.max(0, nowMs - dueMs))
      dueMs = nowMs + SAMPLE_INTERVAL_MS
      timer.refresh()
    }, SAMPLE_INTERVAL_MS)
    timer.unref()
    return () => clearTimeout(timer)
  }
}
