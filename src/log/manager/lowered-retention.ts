/**
 * Runs retention on a log as soon as its limit is lowered, and again at doubling intervals until these reach the periodic check's
 * interval. One check is not enough: on a full disk the leader changes often, and a witness (a second broker that must confirm
 * deletions) may not have the new config yet. Control plane.
 *
 * Invariant: one check runs at a time, and it is the ordinary retention check, subject to retention holds and witnesses.
 */
import type { Cancel } from '../../env/index.ts'
import type { LogConfig } from '../log-config.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { PeriodicWork } from './periodic-work.ts'

const PAUSE_MS_MIN = 1000

export class LoweredRetention {
  readonly #periodic: PeriodicWork
  readonly #pauseMsMax: number
  readonly #check: (logs: ReadonlySet<PartitionLog>) => Promise<unknown>
  readonly #logs = new Set<PartitionLog>()
  /** The delay before the next check. */
  #pauseMs = 0
  /** Cancels the scheduled check. Null while a check runs. */
  #cancel: Cancel | null = () => undefined

  /** @param check - Must not reject. */
  constructor(
    periodic: PeriodicWork,
    pauseMsMax: number,
    check: (logs: ReadonlySet<PartitionLog>) => Promise<unknown>,
  ) {
    this.#periodic = periodic
    this.#pauseMsMax = pauseMsMax
    this.#check = check
  }

  /** Call when the config of a log has changed. */
  reconfigured(log: PartitionLog, before: LogConfig): void {
    const { deletesOldSegments, retentionMs, retentionBytes } = log.config
    if (!deletesOldSegments) return
    if (!isLower(retentionMs, before.retentionMs) && !isLower(retentionBytes, before.retentionBytes)) return
    this.#logs.add(log)
    this.#pauseMs = 0
    if (this.#cancel === null) return
    this.#cancel()
    this.#schedule()
  }

  #schedule(): void {
    this.#cancel = this.#periodic.once(this.#pauseMs, async () => {
      this.#cancel = null
      this.#pauseMs = Math.max(PAUSE_MS_MIN, 2 * this.#pauseMs)
      await this.#check(this.#logs)
      // Read `#pauseMs` again: it is reset if another limit was lowered during the check.
      if (this.#pauseMs < this.#pauseMsMax) {
        this.#schedule()
        return
      }
      this.#logs.clear()
      this.#cancel = () => undefined
    })
  }
}

/** Whether `limit` is stricter than `before`. A negative value means unlimited. */
function isLower(limit: number, before: number): boolean {
  return limit >= 0 && (before < 0 || limit < before)
}
