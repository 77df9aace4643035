/**
 * Checks the data directory of a stopped broker, for `millrace verify`: every batch of every log, and the files derived
 * from them. It takes the directory lock and changes nothing else.
 *
 * Severities (docs/development/faults.md D1 to D3):
 * - `damage`: synced data is invalid, or startup would not repair the fault.
 * - `unfinished`: an unclean shutdown explains the fault. This covers mismatched indexes and an invalid tail above the
 *   recovery point. Startup truncates such a tail at its first fault; the journal restores any of its records that were
 *   acknowledged with `disk` durability.
 *
 * Offsets must be contiguous, because compaction covers removed offsets with empty batches. An interrupted segment swap is
 * checked as startup will complete it. Control plane; memory is bounded by one batch and a few buffers.
 */
import { pushAll } from '../../base/arrays.ts'
import type { FileSystem } from '../../env/index.ts'
import type { BatchHeader } from '../../records/batch-header.ts'
import { readWhole } from '../fs/atomic-file.ts'
import {
  parseEpochCheckpoint,
  parseOffsetCheckpoint,
  partitionKey,
  type OffsetCheckpoint,
} from '../fs/checkpoint-file.ts'
import { dumpSegment } from './dump.ts'
import {
  CLEAN_SHUTDOWN,
  EPOCH_CHECKPOINT,
  LOG_START_CHECKPOINT,
  LOG_SUFFIX,
  META_PROPERTIES,
  METADATA_TOPIC,
  OFFSET_INDEX_SUFFIX,
  offsetFileName,
  parseLogDirectoryName,
  PARTITION_METADATA,
  RECOVERY_POINT_CHECKPOINT,
  SNAPSHOT_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../fs/file-names.ts'
import { LeaderEpochCache, NO_EPOCH } from '../state/leader-epoch-cache.ts'
import { LogError } from '../log-error.ts'
import { hasLostFirstSegment, listLogFiles } from '../segment/log-files.ts'
import { parseMetaProperties } from '../manager/meta-properties.ts'
import { readTopicId } from '../partition-metadata.ts'
import { decodeProducerSnapshot, type SnapshotIdentity } from '../state/producer-snapshot.ts'
import { findUnfinishedSwaps } from '../recovery/unfinished-swaps.ts'
import { IndexChecker } from './verify-indexes.ts'
import { verifyJournal, withJournalFaults } from './verify-journal.ts'
import { isCorruptTail } from './verify-tail.ts'
import { classifyEntry } from '../fs/directory-entries.ts'
import { TransactionIndexChecker } from './verify-transactions.ts'

export interface VerifyFault {
  readonly severity: 'damage' | 'unfinished'
  readonly path: string
  /** Byte position in the file; null for a fault of the whole file. */
  readonly position: number | null
  readonly fault: string
}

/** The result for the directory itself, which is the first item. */
export interface VerifiedDirectory {
  readonly kind: 'directory'
  readonly clusterId: string | null
  readonly nodeId: number | null
  readonly wasClosedCleanly: boolean
  readonly faults: readonly VerifyFault[]
}

/** The result for one log. */
export interface VerifiedLog {
  readonly kind: 'log'
  readonly topic: string
  readonly partition: number
  /** The log holds the offsets `[startOffset, endOffset)`. */
  readonly startOffset: number
  /** The end of the valid prefix. */
  readonly endOffset: number
  readonly segmentCount: number
  readonly batchCount: number
  readonly recordCount: number
  readonly sizeBytes: number
  readonly faults: readonly VerifyFault[]
}

/**
 * Yields the directory, then its logs by name.
 *
 * @param directory - Absolute.
 * @throws {FileError} `FILE_LOCKED` while a broker uses it; `FILE_NOT_FOUND`; others as the port does.
 */
export async function* verifyDirectory(
  files: FileSystem,
  directory: string,
): AsyncGenerator<VerifiedDirectory | VerifiedLog> {
  const names = await files.list(directory)
  const lock = await files.lock(directory)
  try {
    const faults: VerifyFault[] = []
    const read = async <T>(name: string, parse: (content: Uint8Array) => T | null): Promise<T | null> => {
      const path = `${directory}/${name}`
      const content = await readWhole(files, path)
      const parsed = content && parse(content)
      if (content !== null && parsed === null) faults.push(damage(path, null, 'The file is corrupt'))
      return parsed
    }
    const meta = await read(META_PROPERTIES, parseMetaProperties)
    const recoveryPoints = await read(RECOVERY_POINT_CHECKPOINT, parseOffsetCheckpoint)
    const startOffsets = await read(LOG_START_CHECKPOINT, parseOffsetCheckpoint)
    const wasClosedCleanly = names.includes(CLEAN_SHUTDOWN)
    const { clusterId = null, nodeId = null } = meta ?? {}
    const journal = await verifyJournal(files, directory, names, faults)
    yield { kind: 'directory', clusterId, nodeId, wasClosedCleanly, faults }
    for (const name of names) {
      const found = parseLogDirectoryName(name)
      if (found === null) continue
      const key = partitionKey(found.topic, found.partition)
      const kind = await classifyEntry(files, `${directory}/${name}`)
      if ((kind === 'foreign' || kind === 'empty') && recoveryPoints?.has(key) !== true) continue
      const log = await new LogVerifier(files, `${directory}/${name}`, {
        recoveryPoint:
          recoveryPoints?.get(key) ?? (await ownRecoveryPoint(files, `${directory}/${name}`, key)),
        startOffset: startOffsets?.get(key) ?? null,
        wasClosedCleanly,
      }).verify(found.topic, found.partition)
      yield await withJournalFaults(files, directory, journal, log)
    }
  } finally {
    await lock.release()
  }
}

/** The metadata log stores its recovery point in its own directory. */
async function ownRecoveryPoint(files: FileSystem, directory: string, key: string): Promise<number | null> {
  const content = await readWhole(files, `${directory}/${RECOVERY_POINT_CHECKPOINT}`)
  const checkpoint: OffsetCheckpoint | null = content && parseOffsetCheckpoint(content)
  return checkpoint?.get(key) ?? null
}

interface Expectations {
  /** Records below this offset were synced. Null if no checkpoint lists the log. */
  readonly recoveryPoint: number | null
  readonly startOffset: number | null
  readonly wasClosedCleanly: boolean
}

class LogVerifier {
  readonly #files: FileSystem
  readonly #directory: string
  readonly #expected: Expectations
  readonly #faults: VerifyFault[] = []
  /** The names of the `.swap` files (replacement segments that a crash left before their final rename), by base offset. */
  readonly #swaps = new Map<number, string>()
  readonly #transactions = new TransactionIndexChecker()
  #epochs: LeaderEpochCache | null = null
  #nextOffset = 0
  #epoch = -1
  #batchCount = 0
  #recordCount = 0
  #sizeBytes = 0

  constructor(files: FileSystem, directory: string, expected: Expectations) {
    this.#files = files
    this.#directory = directory
    this.#expected = expected
  }

  async verify(topic: string, partition: number): Promise<VerifiedLog> {
    const found = await listLogFiles(this.#files, this.#directory)
    const { snapshots } = found
    const baseOffsets = await this.#finishSwaps(found.baseOffsets)
    const firstOffset = baseOffsets[0] ?? 0
    const { startOffset: savedOffset, recoveryPoint } = this.#expected
    if (
      topic !== METADATA_TOPIC &&
      hasLostFirstSegment({ ...found, baseOffsets }, savedOffset ?? 0, recoveryPoint ?? 0)
    )
      this.#faults.push(
        damage(this.#directory, null, `The segment file before offset ${firstOffset} is missing`),
      )
    this.#nextOffset = firstOffset
    await this.#readEpochs()
    let isValid = true
    for (const baseOffset of baseOffsets) {
      if (isValid) isValid = await this.#verifySegment(baseOffset)
      else this.#sizeBytes += (await this.#files.stat(this.#path(baseOffset, LOG_SUFFIX)))?.size ?? 0
    }
    const startOffset = Math.max(firstOffset, this.#expected.startOffset ?? 0)
    if (isValid) this.#verifyEnd(startOffset)
    const topicId = await readTopicId(this.#files, this.#directory)
    if (topicId === null) {
      const fault = 'The file is missing or corrupt, so the topic ID is unknown'
      this.#faults.push(damage(`${this.#directory}/${PARTITION_METADATA}`, null, fault))
    } else for (const offset of snapshots) await this.#verifySnapshot({ topicId, partition, offset })
    return {
      kind: 'log',
      topic,
      partition,
      startOffset,
      endOffset: this.#nextOffset,
      segmentCount: baseOffsets.length,
      batchCount: this.#batchCount,
      recordCount: this.#recordCount,
      sizeBytes: this.#sizeBytes,
      faults: this.#faults,
    }
  }

  /** Checks every batch of one segment, and its indexes. @returns Whether verification can continue with the next segment. */
  async #verifySegment(baseOffset: number): Promise<boolean> {
    const swap = this.#swaps.get(baseOffset)
    const path = swap === undefined ? this.#path(baseOffset, LOG_SUFFIX) : `${this.#directory}/${swap}`
    this.#sizeBytes += (await this.#files.stat(path))?.size ?? 0
    if (baseOffset !== this.#nextOffset) {
      const fault = `The segment begins at offset ${baseOffset}: the one before ends at ${this.#nextOffset}`
      const severity = this.#severity()
      this.#faults.push({ severity, path, position: 0, fault })
      if (severity === 'unfinished') return false
      this.#nextOffset = baseOffset
    }
    const transactionIndex = this.#path(baseOffset, TRANSACTION_INDEX_SUFFIX)
    this.#transactions.beginSegment(await readWhole(this.#files, transactionIndex))
    const indexes = await IndexChecker.open(
      this.#files,
      {
        offsetIndex: this.#path(baseOffset, OFFSET_INDEX_SUFFIX),
        timeIndex: this.#path(baseOffset, TIME_INDEX_SUFFIX),
      },
      baseOffset,
    )
    try {
      for await (const item of dumpSegment(this.#files, path)) {
        const fault = item.kind === 'fault' ? item.fault : this.#findChainFault(item.header)
        if (item.kind === 'fault' || fault !== null) {
          const severity = await this.#severityAt(baseOffset, path, item.position)
          this.#faults.push({ severity, path, position: item.position, fault: fault! })
          return false
        }
        this.#countBatch(item.header)
        this.#transactions.follow(item.header, item.marker)
        // Skip the index check for a swap file: the index files still belong to the segment that it replaces.
        if (swap === undefined) await indexes.follow(item.position, item.header)
      }
      if (swap !== undefined) return true
      // An unclean shutdown may have interrupted a write of an index, which is rebuilt on demand.
      const severity: VerifyFault['severity'] = this.#expected.wasClosedCleanly ? 'damage' : 'unfinished'
      pushAll(
        this.#faults,
        (await indexes.end()).map((fault) => ({ severity, ...fault })),
      )
      const fault = this.#transactions.endSegment()
      if (fault !== null) this.#faults.push({ severity, path: transactionIndex, position: null, fault })
      return true
    } finally {
      await indexes.close()
    }
  }

  /**
   * Returns the base offsets that the segments will have once startup has completed the interrupted segment swaps. Records the
   * `.swap` files in `#swaps`.
   */
  async #finishSwaps(found: readonly number[]): Promise<number[]> {
    try {
      const swaps = await findUnfinishedSwaps(this.#files, this.#directory)
      for (const { baseOffset, name } of swaps) this.#swaps.set(baseOffset, name)
      const left = found.filter((offset) =>
        swaps.every(({ baseOffset, endOffset }) => offset < baseOffset || offset >= endOffset),
      )
      return [...left, ...this.#swaps.keys()].sort((a, b) => a - b)
    } catch (error) {
      if (!(error instanceof LogError)) throw error
      this.#faults.push(damage(this.#directory, null, error.message))
      return [...found]
    }
  }

  #countBatch(header: BatchHeader): void {
    this.#nextOffset = header.baseOffset + header.lastOffsetDelta + 1
    this.#epoch = header.leaderEpoch
    this.#batchCount++
    this.#recordCount += header.recordCount
  }

  /**
   * Checks a batch's base offset and leader epoch, which the CRC does not cover, against the previous batch and the leader epoch
   * checkpoint.
   */
  #findChainFault({ baseOffset, leaderEpoch, lastOffsetDelta }: BatchHeader): string | null {
    if (baseOffset !== this.#nextOffset) return `Base offset is ${baseOffset}: expected ${this.#nextOffset}`
    if (lastOffsetDelta < 0) return `Last offset delta is ${lastOffsetDelta}: expected 0 or more`
    if (leaderEpoch < this.#epoch) return `Leader epoch is ${leaderEpoch}: expected ${this.#epoch} or more`
    const saved = this.#epochs?.epochAt(baseOffset) ?? leaderEpoch
    // The checkpoint omits the epochs of records below the log start offset.
    if (saved === NO_EPOCH) return null
    return saved === leaderEpoch ? null : `Leader epoch is ${leaderEpoch}: the epoch checkpoint says ${saved}`
  }

  #verifyEnd(startOffset: number): void {
    const { recoveryPoint } = this.#expected
    if (recoveryPoint !== null && this.#nextOffset < recoveryPoint) {
      const fault = `The log ends at offset ${this.#nextOffset}, although everything below ${recoveryPoint} was flushed`
      this.#faults.push(damage(this.#directory, null, fault))
    } else if (this.#nextOffset < startOffset) {
      const fault = `The log ends at offset ${this.#nextOffset}: its checkpointed start offset is ${startOffset}`
      this.#faults.push(damage(this.#directory, null, fault))
    }
  }

  /**
   * The severity of a fault at `#nextOffset`. After an unclean shutdown, anything above the recovery point may be torn.
   */
  #severity(): VerifyFault['severity'] {
    const { recoveryPoint, wasClosedCleanly } = this.#expected
    return wasClosedCleanly || this.#nextOffset < (recoveryPoint ?? 0) ? 'damage' : 'unfinished'
  }

  /** Past the recovery point, an invalid batch is damage if no interrupted write explains it. */
  async #severityAt(baseOffset: number, path: string, position: number): Promise<VerifyFault['severity']> {
    if (this.#severity() === 'damage') return 'damage'
    const { baseOffsets } = await listLogFiles(this.#files, this.#directory)
    const later = baseOffsets
      .filter((offset) => offset > baseOffset)
      .map((offset) => this.#path(offset, LOG_SUFFIX))
    return (await isCorruptTail(this.#files, [path, ...later], position, this.#nextOffset))
      ? 'damage'
      : 'unfinished'
  }

  async #readEpochs(): Promise<void> {
    const path = `${this.#directory}/${EPOCH_CHECKPOINT}`
    const content = await readWhole(this.#files, path)
    if (content === null) return // A missing epoch checkpoint is not a fault: the broker rebuilds it from the log.
    const entries = parseEpochCheckpoint(content)
    if (entries === null) this.#faults.push(damage(path, null, 'The file is corrupt'))
    else this.#epochs = entries.length === 0 ? null : new LeaderEpochCache(entries)
  }

  async #verifySnapshot(identity: SnapshotIdentity): Promise<void> {
    const path = this.#path(identity.offset, SNAPSHOT_SUFFIX)
    const content = await readWhole(this.#files, path)
    if (content !== null && decodeProducerSnapshot(content, identity, Number.MAX_SAFE_INTEGER, 0) === null) {
      this.#faults.push(damage(path, null, 'The producer snapshot is damaged'))
    }
  }

  #path(offset: number, suffix: string): string {
    return `${this.#directory}/${offsetFileName(offset, suffix)}`
  }
}

function damage(path: string, position: number | null, fault: string): VerifyFault {
  return { severity: 'damage', path, position, fault }
}
