/**
 * Selects the logs for a periodic checkpoint. Checkpointing a log costs three syncs, which delay acknowledgements, so with many
 * busy logs each round takes a share of them in turn.
 *
 * Only logs with `disk` durability are deferred. Their records are durable already, so a late checkpoint only lengthens the scan
 * after a crash. Control plane.
 */
import type { PartitionLog } from '../partition-log.ts'

/** The minimum number of busy logs that one round checkpoints. */
export const LOGS_PER_ROUND_MIN = 16
/** Every log is checkpointed within about this many rounds, which is a minute at the default interval. */
const ROUNDS_MAX = 12
/** A log whose checkpoint was postponed is checkpointed at once when it has grown by this many bytes since then. */
const DEFERRED_BYTES_MAX = 32 * 2 ** 20

type RotatedLog = Pick<PartitionLog, 'config' | 'recoveryPoint' | 'logEndOffset' | 'sizeBytes'>

export class CheckpointRotation {
  /** For each log whose checkpoint is postponed: the checkpoint round in which it was first postponed, and the log's size then. */
  readonly #deferred = new WeakMap<RotatedLog, { readonly round: number; readonly sizeBytes: number }>()
  #round = 0

  /** Returns the logs to checkpoint in this round, preferring those that have waited longest. */
  select<Log extends RotatedLog>(logs: readonly Log[]): Log[] {
    const round = ++this.#round
    const busy = logs.filter(
      (log) => log.config.durability === 'disk' && log.recoveryPoint < log.logEndOffset,
    )
    const since = (log: Log): number => this.#deferred.get(log)?.round ?? round
    busy.sort((a, b) => since(a) - since(b))
    const count = Math.max(LOGS_PER_ROUND_MIN, Math.ceil(busy.length / ROUNDS_MAX))
    const deferred = new Set<Log>()
    for (const log of busy.slice(count)) {
      const first = this.#deferred.get(log) ?? { round, sizeBytes: log.sizeBytes }
      if (round - first.round >= ROUNDS_MAX || log.sizeBytes - first.sizeBytes >= DEFERRED_BYTES_MAX) continue
      this.#deferred.set(log, first)
      deferred.add(log)
    }
    const selected = logs.filter((log) => !deferred.has(log))
    for (const log of selected) this.#deferred.delete(log)
    return selected
  }
}
