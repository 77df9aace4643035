/** Metrics of the process and its disk. Those that begin with `process_` have Prometheus' standard names. */
import { COMMIT, PACKAGE_VERSION } from '../../base/build-info.ts'
import type { ProcessMonitor } from '../../env/process-monitor.ts'
import type { DiskSpace } from '../../log/space/disk-reserve.ts'
import { histogramSamples, labelsOf, singleFamily, type MetricFamily } from '../../base/metric-family.ts'

export const BUILD_FAMILY: MetricFamily = {
  name: 'millrace_build_info',
  type: 'gauge',
  help: 'Always 1; the labels name the version and the commit.',
  samples: [{ labels: labelsOf({ version: PACKAGE_VERSION, commit: COMMIT }), value: 1 }],
}

export function processFamilies(monitor: ProcessMonitor): MetricFamily[] {
  const { residentBytes, heapUsedBytes = 0, cpuMs, startedAtMs } = monitor.usage()
  return [
    {
      name: 'millrace_fsync_duration_seconds',
      type: 'histogram',
      help: 'Time of each file or directory sync, including its wait for a thread.',
      samples: histogramSamples(monitor.syncDurations),
    },
    {
      name: 'millrace_event_loop_delay_seconds',
      type: 'histogram',
      help: 'How late a timer with a period of 50 ms fired.',
      samples: histogramSamples(monitor.eventLoopDelays),
    },
    singleFamily('process_cpu_seconds_total', 'counter', 'User and system CPU time.', cpuMs / 1000),
    singleFamily('process_resident_memory_bytes', 'gauge', 'Resident memory.', residentBytes),
    singleFamily(
      'millrace_heap_used_bytes',
      'gauge',
      'JavaScript heap in use, including garbage.',
      heapUsedBytes,
    ),
    singleFamily(
      'millrace_heap_limit_bytes',
      'gauge',
      'The heap size at which the process dies.',
      monitor.heapLimitBytes ?? 0,
    ),
    singleFamily(
      'process_start_time_seconds',
      'gauge',
      'Start of the process in Unix time.',
      startedAtMs / 1000,
    ),
  ]
}

export function diskFamilies({ totalBytes, usableBytes, state }: DiskSpace): MetricFamily[] {
  return [
    singleFamily('millrace_disk_size_bytes', 'gauge', 'Size of the data volume.', totalBytes),
    singleFamily('millrace_disk_usable_bytes', 'gauge', 'Usable space on the data volume.', usableBytes),
    singleFamily(
      'millrace_disk_space_low',
      'gauge',
      '1 if the usable space is near or within the reserve.',
      Number(state !== 'ok'),
    ),
    singleFamily(
      'millrace_disk_full',
      'gauge',
      '1 if records are rejected because only the reserve is left.',
      Number(state === 'full'),
    ),
  ]
}
