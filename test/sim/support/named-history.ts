/**
 * The checks of named jobs that need the simulator's exact times, or a view into the broker: J9, J10 and J12 in
 * docs/development/jobs-design.md. They extend test/support/job-model.ts.
 */
import { earliest } from '../../support/job-model.ts'

/** A broker rounds its wall clock, in ms. */
const ROUNDING_MS = 2

export function lockChecks({ locks, faults }) {
  /** A worker that is paused or has crashed cannot notice that it has lost its lock. */
  const heldUntilMs = ({ worker, startMs, endMs = Infinity, abortedMs = Infinity }) => {
    const stops = faults.filter((fault) => fault.stops === worker && fault.endMs >= startMs)
    return earliest([endMs, abortedMs, ...stops.map((fault) => fault.startMs)])
  }

  function checkLocks(jobs, _, report) {
    for (const [index, job] of jobs.entries())
      for (const delivery of job.deliveries) {
        // A leader that has been replaced may lock a record too, but it delivers nothing.
        const own = locks.filter((lock) =>
          ['topic', 'offset', 'deliveryCount'].every((key) => lock[key] === delivery[key]),
        )
        if (earliest(own.map(({ atMs }) => atMs)) > job.goneMs)
          report('J9', 'a job was acquired after its replacement, cancellation or end', delivery, job)
        for (const other of jobs.slice(index + 1).flatMap(({ deliveries }) => deliveries))
          if (Math.max(delivery.startMs, other.startMs) < Math.min(heldUntilMs(delivery), heldUntilMs(other)))
            report('J10', 'two jobs hold locks together', delivery, other)
      }
  }
  return [checkLocks, checkRetries]
}

function checkRetries(jobs, _, report) {
  for (const { deliveries } of jobs)
    for (const retry of deliveries.filter(
      ({ retryAtMs, outcome }) => retryAtMs > 0 && outcome === 'released',
    )) {
      for (const next of deliveries)
        if (next.deliveryCount > retry.deliveryCount && next.startMs < retry.retryAtMs - ROUNDING_MS)
          report('J12', 'a job was delivered before the time of its RetryError', retry, next)
    }
}
