/**
 * Keeps part of the data volume free of client records, so that metadata, coordinators and recovery can still write.
 *
 *   free space:  0 ──────── reserve / 2 ──────── reserve ──────── warning level ──────── more
 *                only metadata and │ also followers │ also clients,   │
 *                coordinators      │ and markers    │ with a warning  │
 *
 * Another program can take that space too, so the broker also owns a file that it shrinks on demand: `reserve-file.ts`.
 *
 * The free space is measured every second and estimated in between from the bytes that the logs write. Data plane: `admits` and
 * `claim` compare a few numbers.
 */
import type { FileError } from '../../env/index.ts'
import { isDeviceFailure } from '../fs/atomic-file.ts'
import type { LogPorts } from '../log-config.ts'
import { ReserveFile } from './reserve-file.ts'
import { SmallRolls } from './small-rolls.ts'

/** The reserve is at most this share of the volume: 1 MiB of 8 MiB. */
const VOLUME_SHARE_MAX = 1 / 8
/**
 * The free space below which a warning is logged is this multiple of the disk reserve, or `WARNING_VOLUME_SHARE` of the volume if
 * that is smaller.
 */
const WARNING_RESERVES = 8
const WARNING_VOLUME_SHARE = 1 / 4
/** Writes resume only when the free space exceeds the reserve by this fraction of it, so that the state does not flap. */
const RESUME_SHARE = 1 / 8
/** Free space is measured again once logs have written this fraction of it, because the estimate omits indexes and the journal. */
const REMEASURE_SHARE = 1 / 4
/** Rejected writes cause a measurement at most this often. */
const MEASURE_PAUSE_MS = 100
/** The maximum size of the reserve file, which is enough for the checkpoints of 10,000 partitions. */
const FILE_BYTES_MAX = 4 * 2 ** 20

/** `low`: below the warning level. `full`: client writes are rejected. */
export type SpaceState = 'ok' | 'low' | 'full'

export interface DiskSpace {
  readonly totalBytes: number
  readonly usableBytes: number
  readonly state: SpaceState
}

export class DiskReserve {
  readonly file: ReserveFile
  /** @internal */
  readonly smallRolls: SmallRolls
  /** Called when the state becomes `full`. */
  onFull: () => void = () => undefined
  readonly #ports: LogPorts
  readonly #directory: string
  readonly #bytesMax: number
  /** The effective size of the reserve. It is 0 until the first measurement, and if the volume does not report its size. */
  #reserveBytes = 0
  #state: SpaceState = 'ok'
  #fullSinceMs = 0
  /** The estimated free space: the last measurement, minus what logs have written since that measurement began. */
  #freeBytes = Infinity
  #remeasureBelowBytes = -Infinity
  #writtenBytes = 0
  /** The size of the write that made the state `full`. */
  #rejectedBytes = 0
  #measuring: Promise<DiskSpace> | null = null
  #measuredAtMs = -Infinity

  /** @param bytesMax - The size of the reserve on a large volume; 0 disables it. */
  constructor(ports: LogPorts, directory: string, bytesMax: number) {
    this.#ports = ports
    this.#directory = directory
    this.#bytesMax = bytesMax
    this.file = new ReserveFile(ports, directory)
    this.smallRolls = new SmallRolls(ports.clock)
  }

  get state(): SpaceState {
    return this.#state
  }

  /** When the state last became `full`, on the monotonic clock. */
  get fullSinceMs(): number {
    return this.#fullSinceMs
  }

  /** Whether a leader may accept a client's batch. */
  admits(bytes: number): boolean {
    if (this.#reserveBytes === 0) return true
    if (this.#state !== 'full' && this.#freeBytes - bytes >= this.#reserveBytes) return true
    if (this.#state !== 'full') this.#rejectedBytes = Math.min(bytes, this.#reserveBytes)
    this.#setState('full')
    this.#measureAfterRejection()
    return false
  }

  /**
   * Subtracts a segment write from the estimated free space. @returns False if the write holds client records and would go too
   * far into the disk reserve. It must then fail as on a full disk.
   */
  claim(bytes: number, isInternal: boolean): boolean {
    if (this.#reserveBytes === 0) return true
    if (!isInternal && this.#freeBytes - bytes < this.#reserveBytes / 2) {
      this.#measureAfterRejection()
      return false
    }
    // Start a measurement before counting this write, so that the write is subtracted from a result that may not include it.
    if (this.#freeBytes < this.#remeasureBelowBytes) this.measureSoon()
    this.#freeBytes -= bytes
    this.#writtenBytes += bytes
    return true
  }

  /** @throws {FileError} */
  measure(): Promise<DiskSpace> {
    this.#measuring ??= this.#measure().finally(() => (this.#measuring = null))
    return this.#measuring
  }

  /** Starts a measurement in the background. If it fails, the estimate stays unchanged. */
  measureSoon(): void {
    if (this.#bytesMax > 0 && this.#measuring === null) this.measure().catch(() => undefined)
  }

  /** Measures the free space, and grows the reserve file to its full size if there is enough. @returns A device failure, or null. */
  async maintain(): Promise<FileError | null> {
    // Stop if the measurement fails, because not every file system reports its free space. The reserve file then keeps its size.
    if (this.#bytesMax > 0 && (await this.measure().catch(() => null)) === null) return null
    const spareBytes = this.#state === 'full' ? 0 : this.#freeBytes - this.#reserveBytes * (1 + RESUME_SHARE)
    try {
      const size = Math.min(FILE_BYTES_MAX, Math.floor(this.#reserveBytes / 2))
      if (await this.file.resize(size, spareBytes)) this.measureSoon()
      return null
    } catch (error) {
      if (isDeviceFailure(error)) return error
      throw error
    }
  }

  async #measure(): Promise<DiskSpace> {
    const writtenBytes = this.#writtenBytes
    this.#measuredAtMs = this.#ports.clock.monotonicMs()
    const { totalBytes, usableBytes } = await this.#ports.files.space(this.#directory)
    const reserveBytes = Math.min(this.#bytesMax, Math.floor(totalBytes * VOLUME_SHARE_MAX))
    const freeBytes = usableBytes - (this.#writtenBytes - writtenBytes)
    this.#reserveBytes = reserveBytes
    this.#freeBytes = freeBytes
    this.#remeasureBelowBytes = freeBytes - Math.max(freeBytes - reserveBytes, reserveBytes) * REMEASURE_SHARE
    const marginBytes = Math.max(this.#rejectedBytes, reserveBytes * RESUME_SHARE)
    const warningBytes = Math.min(reserveBytes * WARNING_RESERVES, totalBytes * WARNING_VOLUME_SHARE)
    if (reserveBytes === 0) this.#setState('ok')
    else if (freeBytes < reserveBytes + (this.#state === 'full' ? marginBytes : 0)) this.#setState('full')
    else this.#setState(freeBytes < warningBytes + (this.#state === 'ok' ? 0 : marginBytes) ? 'low' : 'ok')
    return { totalBytes, usableBytes, state: this.#state }
  }

  #measureAfterRejection(): void {
    if (this.#ports.clock.monotonicMs() - this.#measuredAtMs >= MEASURE_PAUSE_MS) this.measureSoon()
  }

  #setState(state: SpaceState): void {
    const before = this.#state
    if (state === before) return
    this.#state = state
    const { logger } = this.#ports
    const fields = {
      directory: this.#directory,
      usableBytes: this.#freeBytes,
      reserveBytes: this.#reserveBytes,
    }
    if (state === 'full') {
      logger.error(
        'Cannot accept records: the disk is full up to its reserve. Delete topics or records, or add space',
        {
          event: 'log.disk_reserve_reached',
          ...fields,
        },
      )
      this.#fullSinceMs = this.#ports.clock.monotonicMs()
      this.onFull()
      return
    }
    this.#rejectedBytes = 0
    if (before === 'ok')
      logger.warn('Disk space is low; records will be rejected when only the reserve is left', {
        event: 'log.disk_space_low',
        ...fields,
      })
    else
      logger.info('Disk space was freed; records are accepted', { event: 'log.disk_space_freed', ...fields })
  }
}
