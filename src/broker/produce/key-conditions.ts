/**
 * Decides the key conditions of the partitions that this broker leads.
 *
 * A leader stores nothing. Its table starts at the log end offset and assumes that every key has a record just below it, so the check
 * depends on nothing that a failover, compaction or tiering could lose. For a condition that was decided shortly before, as at a
 * failover, it reads the records in between. A table that has missed an append or a rollback starts again.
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
import { findStoredKeys } from './stored-keys.ts'
import type { KeySource } from './stored-keys.ts'

/** 16,384 keys. */
const TABLE_BYTES_MAX = 256 * 1024
/** Above this sum no table grows. A new one takes 2 KiB, which is part of a partition's cost. */
const BROKER_BYTES_MAX = 32 * 1024 * 1024
/** How far a table is extended below its first start. Later batches of the writer's connection wait for the reading. */
const EXTENSION_OFFSETS_MAX = 16_384
const EXTENSION_BYTES_MAX = 16 * 1024 * 1024

interface Table {
  readonly offsets: KeyOffsets
  /** The leader's `dataBatchCount` that the offsets reflect. */
  batchCount: number
  /** The table cannot be extended below it. */
  startOffsetMin: number
  readonly budget: KeySource['budget']
  /** Extensions run one at a time. */
  extending: Promise<void>
}

export interface KeyConflicts {
  /** Of the records whose condition may not hold. */
  readonly indexes: readonly number[]
  /** Each of them is known not to hold, so every leader refuses the batch. */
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

  /** Call in the turn of the append, before it. @returns Null if every condition holds. */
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
      // An offset beyond the end was read from another history, such as a deleted topic of the same name.
      if (mayHaveChanged || since > log.logEndOffset) indexes.push(index)
      if (since === Infinity || (mayHaveChanged && offsets.has(hashes[index]!))) certain.push(index)
    }
    // One verdict covers all named records. The uncertain ones get theirs when they are sent again.
    if (certain.length > 0) return { indexes: certain, isCertain: true }
    return indexes.length === 0 ? null : { indexes, isCertain: false }
  }

  /** Call in the turn of `findConflicts`, once the batch is appended. */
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
    // After a change of leader or a rollback, other records may have these offsets.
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
