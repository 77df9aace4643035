/**
 * Takes a snapshot when the log has grown enough, and deletes the log segments and snapshots that become obsolete.
 *
 * Invariant: the log is deleted only below the older of the two newest snapshots. If one is corrupt, the other and the
 * log give the same state. If both are, the node does not start, so corruption is never mistaken for an empty state
 * (ST-5, KAFKA-14240).
 */
import type { LogPorts } from '../log/log-config.ts'
import { isResourceExhausted } from '../log/fs/atomic-file.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import type { Founding } from './founding.ts'
import type { QuorumListener, QuorumSnapshot } from './metadata-quorum.ts'
import { listSnapshots, snapshotFileName, writeSnapshot, type SnapshotId } from './snapshot-file.ts'
import type { VoterHistory } from './voter-set.ts'

/** The default number of records between snapshots, which bounds the replay time at startup. */
const SNAPSHOT_RECORD_COUNT = 20_000
const SNAPSHOT_BYTES = 8 * 1024 * 1024

export interface SnapshotLimits {
  /** The number of records between snapshots. */
  readonly snapshotRecordCount?: number
  /** The number of log bytes between snapshots. */
  readonly snapshotBytes?: number
}

export class SnapshotTaker {
  readonly #ports: LogPorts
  readonly #log: PartitionLog
  readonly #directory: string
  readonly #voters: VoterHistory
  readonly #founding: () => Founding | null
  readonly #recordCountMax: number
  readonly #bytesMax: number
  readonly #failed: (problem: string, cause: unknown) => void
  #ids: readonly SnapshotId[]
  #recordCount = 0
  #bytes = 0
  #work: Promise<void> | null = null

  constructor(
    ports: LogPorts,
    options: {
      readonly log: PartitionLog
      readonly directory: string
      readonly voters: VoterHistory
      readonly founding: () => Founding | null
      readonly snapshots: readonly SnapshotId[]
      readonly limits: SnapshotLimits
      readonly failed: (problem: string, cause: unknown) => void
    },
  ) {
    this.#ports = ports
    this.#log = options.log
    this.#directory = options.directory
    this.#voters = options.voters
    this.#founding = options.founding
    this.#ids = options.snapshots
    this.#recordCountMax = options.limits.snapshotRecordCount ?? SNAPSHOT_RECORD_COUNT
    this.#bytesMax = options.limits.snapshotBytes ?? SNAPSHOT_BYTES
    this.#failed = options.failed
  }

  /** The stored snapshots, newest first. */
  get ids(): readonly SnapshotId[] {
    return this.#ids
  }

  /** Counts newly applied records, and takes a snapshot if one is due and none is in progress. */
  advance(listener: QuorumListener, count: number, bytes: number, timestampMs: number): void {
    this.#recordCount += count
    this.#bytes += bytes
    if (this.#recordCount < this.#recordCountMax && this.#bytes < this.#bytesMax) return
    if (this.#work !== null) return
    const snapshot = listener.takeSnapshot()
    if (snapshot === null) return
    this.restartCount()
    this.#work = this.#take(snapshot, timestampMs).finally(() => {
      this.#work = null
    })
  }

  /** Resets the record and byte counts. Call it after taking or installing a snapshot. */
  restartCount(): void {
    this.#recordCount = 0
    this.#bytes = 0
  }

  /** Lists the directory again. */
  async refresh(): Promise<void> {
    this.#ids = await listSnapshots(this.#ports.files, this.#directory)
  }

  /** Resolves when no snapshot is in progress. */
  async idle(): Promise<void> {
    await this.#work
  }

  /**
   * Writes the snapshot and deletes what it makes obsolete. Never rejects. A full disk only postpones the snapshot; a disk
   * failure stops the quorum.
   */
  async #take(snapshot: QuorumSnapshot, timestampMs: number): Promise<void> {
    const { files, logger } = this.#ports
    const { endOffset } = snapshot
    const voters = this.#voters.isFromLog(endOffset) ? this.#voters.at(endOffset) : null
    const latest = this.#founding()
    const content = { ...snapshot, founding: latest !== null && latest.offset < endOffset ? latest : null }
    try {
      await writeSnapshot(files, this.#directory, content, timestampMs, voters)
      await this.#deleteObsolete()
      logger.debug('Wrote a metadata snapshot', {
        event: 'raft.snapshot_written',
        directory: this.#directory,
        endOffset,
      })
    } catch (error) {
      if (isResourceExhausted(error)) {
        logger.warn('Cannot write a metadata snapshot; retrying later', {
          event: 'raft.snapshot_write_failed',
          error,
        })
      } else this.#failed('a snapshot could not be written', error)
    }
  }

  /** Keeps the two newest snapshots, and the log from the older one on. */
  async #deleteObsolete(): Promise<void> {
    await this.refresh()
    const [newest, older, ...obsolete] = this.#ids
    if (newest === undefined || older === undefined) return
    // Delete the log first, so that a snapshot always covers the log start offset.
    await this.#log.deleteRecordsBefore(older.endOffset)
    this.#voters.startAt(older.endOffset)
    this.#ids = [newest, older]
    for (const id of obsolete) await this.#ports.files.remove(`${this.#directory}/${snapshotFileName(id)}`)
  }
}
