/** The process's limit on open file descriptors (`ulimit -n`). Node raises the soft limit to the hard one when it starts. */
import { readFileSync } from 'node:fs'

let limit: number | undefined

/** Infinity if there is no limit or it cannot be determined. */
export function openFileLimit(): number {
  if (limit === undefined) {
    const found = Number(readSoftLimit())
    limit = found > 0 ? found : Infinity
  }
  return limit
}

function readSoftLimit(): unknown {
  if (process.platform === 'win32') return undefined
  try {
    return /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]
  } catch {
    return reportedSoftLimit()
  }
}

/** Reads the open file limit from Node's diagnostic report, for systems without /proc, such as macOS. */
function reportedSoftLimit(): unknown {
  const report: { excludeNetwork?: boolean | undefined; getReport(): object } = process.report
  const { excludeNetwork } = report
  // Exclude network details, for which the report would block on a reverse DNS lookup for every socket.
  report.excludeNetwork = true
  try {
    const { userLimits } = report.getReport() as { userLimits?: Record<string, { soft: unknown }> }
    return userLimits?.['open_files']?.soft
  } finally {
    report.excludeNetwork = excludeNetwork
  }
}
