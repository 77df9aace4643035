/**
 * Checks key conditions ("this key has no record since offset N") in the partitions that this broker leads.
 *
 * A leader persists nothing. Its in-memory table of each key's last offset starts at the log end offset and assumes that every
 * key has a record just below that offset. So the check depends on nothing that a failover, compaction or tiering could lose. If
 * a condition's offset is slightly below the table's start, as after a failover, the leader reads the records in between. A table
 * that has missed an append or a rollback is reset.
 *
 * Invariant (docs/development/faults.md K8): a record with a key condition is appended only if no record with its key has an
 * offset from the condition's offset up to the record's own.
 *
 * Data plane: each record touches one hash bucket.
 */
import { NO_CONDITION, NO_KEY, type BatchKeys } from '../../records/append-conditions.ts'
import type { LeaderState } from '../../replication/leader-state.ts'
import type { Partition } from '../../replication/partition.ts'
import { KeyOffsets } from './key-offsets.ts'
import { findStoredKeys, type KeySource } from './stored-keys.ts'

/** The maximum size of one partition's in-memory table of each key's last offset (`KeyOffsets`). At this size it holds 16,384 keys. */
const TABLE_BYTES_MAX = 256 * 1024
/**
 * The memory limit for all partitions' tables of each key's last offset. Once it is reached, no table grows. A new table's
 * initial 2 KiB count as part of its partition's fixed cost.
 */
const BROKER_BYTES_MAX = 32 * 1024 * 1024
/**
 * A leader tracks each key's last offset only from some point in the log on. These limit, in offsets and in bytes, how much of
 * the log before that point it reads to check a key condition. Later batches on the writer's connection wait for that read.
 */
const EXTENSION_OFFSETS_MAX = 16_384
const EXTENSION_BYTES_MAX = 16 * 1024 * 1024

interface Table {
  readonly offsets: KeyOffsets
  /** The leader's `dataBatchCount` when the table was last updated. A mismatch means that the table has missed a change of the log. */
  batchCount: number
  /** The lowest offset from which the leader may still read older records into this table of each key's last offset. */
  startOffsetMin: number
  readonly budget: KeySource['budget']
  /** The read of older records into the table that is in progress. Such reads run one at a time. */
  extending: Promise<void>
}

export interface KeyConflicts {
  /** The batch indexes of the records whose condition may not hold. */
  readonly indexes: readonly number[]
  /** True if all of these conditions are known to fail, so that any leader would reject the batch. */
  readonly isCertain: boolean
}

export class KeyConditions {
  readonly #validation: KeySource['validation']
  readonly #tables = new WeakMap<LeaderState, Table>()
  #bytes = 0

  constructor(validation: KeySource['validation']) {
    this.#validation = validation
  }

  /** Reads the records that `findConflicts` needs to avoid a false conflict. @returns Null if there are none to read. */
  prepare(partition: Partition, { unchangedSince }: BatchKeys): Promise<void> | null {
    const { leaderState, log } = partition
    if (leaderState === null) return null
    const table = this.#tableOf(leaderState, log.logEndOffset)
    let offset = Infinity
    for (const since of unchangedSince) if (since >= table.startOffsetMin && since < offset) offset = since
    if (offset >= table.offsets.startOffset) return null
    table.extending = table.extending.then(() => this.#extend(partition, table, offset))
    return table.extending
  }

  /**
   * Checks the batch's key conditions. Call it just before the append, in the same event-loop turn. @returns Null if every
   * condition holds.
   */
  findConflicts(partition: Partition, { hashes, unchangedSince }: BatchKeys): KeyConflicts | null {
    const { leaderState, log } = partition
    if (leaderState === null) return null
    const { offsets } = this.#tableOf(leaderState, log.logEndOffset)
    const indexes: number[] = []
    const certain: number[] = []
    for (let index = 0; index < unchangedSince.length; index++) {
      const since = unchangedSince[index]!
      if (since === NO_CONDITION) continue
      const mayHaveChanged = offsets.boundOf(hashes[index]!) >= since
      // An offset beyond the log end is a conflict too. It came from a different log, such as a deleted topic of the same name.
      if (mayHaveChanged || since > log.logEndOffset) indexes.push(index)
      if (since === Infinity || (mayHaveChanged && offsets.has(hashes[index]!))) certain.push(index)
    }
    // If any key condition is known to fail, report only those records, because `isCertain` applies to all listed records. The
    // conditions that merely may fail are checked again when the producer resends their records.
    if (certain.length > 0) return { indexes: certain, isCertain: true }
    return indexes.length === 0 ? null : { indexes, isCertain: false }
  }

  /** Records an appended batch's keys. Call it in the same event-loop turn as `findConflicts`. */
  appended({ leaderState }: Partition, { hashes }: BatchKeys, baseOffset: number): void {
    const table = this.#tables.get(leaderState!)!
    table.batchCount++
    this.#add(table.offsets, hashes, baseOffset)
  }

  async #extend(partition: Partition, table: Table, offset: number): Promise<void> {
    const { offsets, budget } = table
    if (offset >= offsets.startOffset || offset < table.startOffsetMin) return
    const source = { log: partition.log, validation: this.#validation, budget }
    const stored = await findStoredKeys(source, offset, offsets.startOffset)
    // Discard the keys after a leader change or a rollback, because other records may now have these offsets.
    const { leaderState } = partition
    if (leaderState?.dataBatchCount !== table.batchCount || this.#tables.get(leaderState) !== table) return
    if (stored === null) {
      table.startOffsetMin = budget.bytes > 0 ? offset + 1 : Infinity
      return
    }
    offsets.extendTo(stored.startOffset)
    this.#add(offsets, stored.hashes, stored.startOffset)
  }

  #add(offsets: KeyOffsets, hashes: readonly number[], baseOffset: number): void {
    for (let index = 0; index < hashes.length; index++) {
      if (hashes[index] === NO_KEY) continue
      // While memory is plentiful, grow the table before it evicts any key, so that a burst of new keys causes no false conflicts.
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
    const table = {
      offsets: new KeyOffsets(logEndOffset),
      batchCount: leader.dataBatchCount,
      startOffsetMin: Math.max(0, logEndOffset - EXTENSION_OFFSETS_MAX),
      budget: { bytes: EXTENSION_BYTES_MAX },
      extending: Promise.resolve(),
    }
    this.#bytes += table.offsets.sizeBytes - (known?.offsets.sizeBytes ?? 0)
    this.#tables.set(leader, table)
    const release = (): number => (this.#bytes -= table.offsets.sizeBytes)
    leader.onRetired = release
    return table
  }
}
