/** One log's use of the disk reserve. Data plane. */
import { type Clock, FileError } from '../../env/index.ts'
import type { DiskReserve } from './disk-reserve.ts'

/**
 * The pause between two leadership handovers, as a fraction of the time that the disk has been full. It grows because all
 * replicas may be full, and each handover writes metadata.
 */
const HANDOVER_PAUSE_SHARE = 1 / 4
const HANDOVER_PAUSE_MS_MIN = 2000
const HANDOVER_PAUSE_MS_MAX = 60_000

export class LogSpace {
  readonly #clock: Clock
  readonly #reserve: DiskReserve
  /** Whether this is a coordinator's log, which may use the reserve. */
  readonly #isInternal: boolean
  #isRejecting = false
  #handoverAtMs = -Infinity
  /** Whether a batch was rejected or rolled back, and none has been written since. */
  #hasFailed = false
  /** The base offset of the last segment for which `admitsSmallRoll` was true. */
  #smallRollOffset: number | null = null

  constructor(clock: Clock, reserve: DiskReserve, isInternal: boolean) {
    this.#clock = clock
    this.#reserve = reserve
    this.#isInternal = isInternal
  }

  get isExhausted(): boolean {
    return this.#hasFailed && this.#reserve.state === 'full'
  }

  /** Whether the leader may append a client's batch. */
  admits(bytes: number): boolean {
    this.#isRejecting = !this.#isInternal && !this.#reserve.admits(bytes)
    this.#hasFailed ||= this.#isRejecting
    return !this.#isRejecting
  }

  /**
   * Whether leadership should move to another replica now, because the last batch was rejected for lack of disk space. If so,
   * starts the pause before the next such move.
   */
  takeHandover(): boolean {
    const nowMs = this.#clock.monotonicMs()
    const pauseMs = (nowMs - this.#reserve.fullSinceMs) * HANDOVER_PAUSE_SHARE
    const dueMs =
      this.#handoverAtMs + Math.min(HANDOVER_PAUSE_MS_MAX, Math.max(HANDOVER_PAUSE_MS_MIN, pauseMs))
    const isDue = this.#isRejecting && nowMs >= dueMs
    this.#isRejecting = false
    if (isDue) this.#handoverAtMs = nowMs
    return isDue
  }

  /**
   * Whether a small segment whose records were all deleted by DeleteRecords may be rolled now. Once true for a segment, it stays
   * true. @internal
   */
  admitsSmallRoll(baseOffset: number): boolean {
    if (this.#smallRollOffset === baseOffset) return true
    if (this.#reserve.state === 'ok' && !this.#reserve.smallRolls.take()) return false
    this.#smallRollOffset = baseOffset
    return true
  }

  /** Records that a write of any kind has found the disk full. @internal */
  diskWasFull(): void {
    this.#reserve.smallRolls.diskWasFull()
  }

  /** Call before each write to a segment. @throws {FileError} `FILE_NO_SPACE` if the write would take the reserve. */
  claim(path: string, bytes: number): void {
    this.#hasFailed = !this.#reserve.claim(bytes, this.#isInternal)
    if (!this.#hasFailed) return
    throw new FileError('FILE_NO_SPACE', `Cannot append to ${path}: the disk is full up to its reserve`, path)
  }

  /** Handles a write that found the disk full. For a coordinator's log, it shrinks the reserve file so that the next attempt has space. */
  writeFailed(bytes: number, onFailed: (error: unknown) => void): void {
    this.#hasFailed = true
    this.diskWasFull()
    this.#reserve.measureSoon()
    if (this.#isInternal) this.#reserve.file.release(bytes, false).catch(onFailed)
  }
}
