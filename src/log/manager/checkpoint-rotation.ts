/**
 * Selects the logs for a periodic checkpoint. Checkpointing a log costs three syncs, which delay acknowledgements, so with many
 * busy logs each round takes a share of them in turn.
 *
 * Only logs with `disk` durability are deferred. Their records are durable already, so a late checkpoint only lengthens the scan
 * after a crash. Control plane.
 */
import type { PartitionLog } from '../partition-log.ts'

/** Up to this many busy logs are all checkpointed in every round. */
export const LOGS_PER_ROUND_MIN = 16
/** Every log has its turn within about this many rounds: a minute at the default interval. */
const ROUNDS_MAX = 12
/** A log that has grown by this much does not wait for its turn. */
const DEFERRED_BYTES_MAX = 32 * 2 ** 20

type RotatedLog = Pick<PartitionLog, 'config' | 'recoveryPoint' | 'logEndOffset' | 'sizeBytes'>

export class CheckpointRotation {
  /** The round in which each busy log was first deferred, and its size then. */
  readonly #deferred = new WeakMap<RotatedLog, { readonly round: number; readonly sizeBytes: number }>()
  #round = 0

  /** The logs to checkpoint now, those that have waited longest among them. */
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
