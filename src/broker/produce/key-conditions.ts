/**
 * Decides the key conditions of the partitions that this broker leads.
 *
 * A leader stores nothing. Its table starts at the log end offset and assumes that every key has a record just below it, so the check
 * depends on nothing that a failover, compaction or tiering could lose. A table that has missed an append starts again.
 *
 * Invariant (docs/development/faults.md K8): a record with a key condition is appended only if no record with its key has an offset
 * from the condition's up to its own.
 *
 * Data plane: one bucket for each record.
 */
import { NO_CONDITION, NO_KEY } from '../../records/append-conditions.ts'
import type { BatchKeys } from '../../records/append-conditions.ts'
import type { LeaderState } from '../../replication/leader-state.ts'
import type { Partition } from '../../replication/partition.ts'
import { KeyOffsets } from './key-offsets.ts'

/** 16,384 keys. */
const TABLE_BYTES_MAX = 256 * 1024
/** Above this sum no table grows. A new one takes 2 KiB, which is part of a partition's cost. */
const BROKER_BYTES_MAX = 32 * 1024 * 1024

interface Table {
  readonly offsets: KeyOffsets
  /** The leader's `dataBatchCount` that the offsets reflect. */
  batchCount: number
}

export class KeyConditions {
  readonly #tables = new WeakMap<LeaderState, Table>()
  #bytes = 0

  /** Call in the turn of the append, before it. @returns The indexes of the records whose condition may not hold. */
  findConflicts(partition: Partition, { hashes, unchangedSince }: BatchKeys): number[] {
    const { leaderState, log } = partition
    const conflicts: number[] = []
    if (leaderState === null) return conflicts
    const { offsets } = this.#tableOf(leaderState, log.logEndOffset)
    for (let index = 0; index < unchangedSince.length; index++) {
      const since = unchangedSince[index]!
      // After a rollback a bound can be beyond the log end offset, where no record is.
      if (since === NO_CONDITION || since === log.logEndOffset) continue
      // An offset beyond the end was read from another history, such as a deleted topic of the same name.
      if (since > log.logEndOffset || offsets.boundOf(hashes[index]!) >= since) conflicts.push(index)
    }
    return conflicts
  }

  /** Call in the turn of `findConflicts`, once the batch is appended. */
  appended({ leaderState }: Partition, { hashes }: BatchKeys, baseOffset: number): void {
    const table = this.#tables.get(leaderState!)!
    const { offsets } = table
    table.batchCount++
    for (let index = 0; index < hashes.length; index++) {
      if (hashes[index] === NO_KEY) continue
      // While memory is plentiful a table grows before it forgets anything, so a burst of new keys has no false conflicts.
      while (
        offsets.sizeBytes < TABLE_BYTES_MAX &&
        this.#bytes < BROKER_BYTES_MAX / 2 &&
        offsets.wouldFill(hashes[index]!)
      ) {
        this.#bytes += offsets.sizeBytes
        offsets.grow()
      }
      offsets.add(hashes[index]!, baseOffset + index)
      if (!offsets.isCrowded || offsets.sizeBytes >= TABLE_BYTES_MAX || this.#bytes >= BROKER_BYTES_MAX)
        continue
      this.#bytes += offsets.sizeBytes
      offsets.grow()
    }
  }

  #tableOf(leader: LeaderState, logEndOffset: number): Table {
    const known = this.#tables.get(leader)
    if (known?.batchCount === leader.dataBatchCount) return known
    const table = { offsets: new KeyOffsets(logEndOffset), batchCount: leader.dataBatchCount }
    this.#bytes += table.offsets.sizeBytes - (known?.offsets.sizeBytes ?? 0)
    this.#tables.set(leader, table)
    leader.onRetired = () => (this.#bytes -= table.offsets.sizeBytes)
    return table
  }
}
