/**
 * The offset below which the metadata log is known to be synced, stored in Kafka's format in
 * `recovery-point-offset-checkpoint`. Recovery truncates nothing below it: an invalid batch there is corruption, not a
 * torn write (docs/development/faults.md D3, M11).
 *
 * The file lags the log by at most a second. If it is missing or corrupt, the recovery point is 0.
 */
import type { Cancel, Clock, FileSystem, Logger } from '../env/index.ts'
import { describeShortage, isResourceExhausted, readWhole, writeAtomically } from '../log/fs/atomic-file.ts'
import { formatOffsetCheckpoint, parseOffsetCheckpoint, partitionKey } from '../log/fs/checkpoint-file.ts'
import { METADATA_TOPIC, RECOVERY_POINT_CHECKPOINT } from '../log/fs/file-names.ts'

const KEY = partitionKey(METADATA_TOPIC, 0)

/** How long a save is delayed, so that many commits share one write. */
const SAVE_DELAY_MS = 1000

export async function readRecoveryPoint(files: FileSystem, directory: string): Promise<number> {
  const bytes = await readWhole(files, `${directory}/${RECOVERY_POINT_CHECKPOINT}`)
  return (bytes === null ? null : parseOffsetCheckpoint(bytes))?.get(KEY) ?? 0
}

/**
 * Saves the recovery point periodically. A write that fails on a full disk loses no data and is retried later. Any
 * other failure leaves the disk's state unknown, and takes the data directory offline (docs/development/faults.md D4).
 */
export class RecoveryPoint {
  readonly #ports: { readonly clock: Clock; readonly files: FileSystem; readonly logger: Logger }
  readonly #directory: string
  readonly #failed: (error: unknown) => void
  #offset = 0
  #savedOffset = 0
  #isStopped = false
  #cancel: Cancel | null = null
  #saving: Promise<void> = Promise.resolve()

  constructor(
    ports: { readonly clock: Clock; readonly files: FileSystem; readonly logger: Logger },
    directory: string,
    failed: (error: unknown) => void,
  ) {
    this.#ports = ports
    this.#directory = directory
    this.#failed = failed
  }

  /** Records that everything below `offset` is synced. */
  advance(offset: number): void {
    this.#offset = offset
    this.#cancel ??= this.#ports.clock.after(SAVE_DELAY_MS, () => {
      this.#cancel = null
      this.#saving = this.#saving.then(() => this.#save())
    })
  }

  /** Stops without saving, after another failure. */
  stop(): void {
    this.#isStopped = true
    this.#cancel?.()
  }

  /** Saves the latest offset and stops. */
  async close(): Promise<void> {
    this.#cancel?.()
    await this.#saving
    await this.#save()
    this.#isStopped = true
  }

  async #save(): Promise<void> {
    const offset = this.#offset
    if (offset === this.#savedOffset || this.#isStopped) return
    try {
      const content = formatOffsetCheckpoint([{ topic: METADATA_TOPIC, partition: 0, offset }])
      await writeAtomically(this.#ports.files, this.#directory, RECOVERY_POINT_CHECKPOINT, content)
      this.#savedOffset = offset
    } catch (error) {
      if (isResourceExhausted(error))
        this.#ports.logger.warn(`Cannot write the metadata recovery point: ${describeShortage(error)}`, {
          event: 'raft.recovery_point_disk_full',
          offset,
          error,
        })
      else this.#failed(error)
    }
  }
}
