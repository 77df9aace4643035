/**
 * Stores the default retention size that this broker and a witness (a second node that confirms deletions) last agreed on. The
 * agreement thus survives a restart and the loss of the witness. Control plane.
 *
 * The file `.millrace_confirmed_retention` lies in the data directory. It is absent while there is no limit, and a crash during a
 * change can leave it absent too:
 *
 *   <witness ID> <confirmed bytes> <bytes in the witness's file, or -1> <1 if both default policies delete, else 0> <CRC-32C>\n
 *
 * The fields are decimal, and the checksum covers the text before its space. A file that does not match counts as absent, which
 * keeps records. Another format needs another name.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { crc32c } from '../../bytes/crc32c.ts'
import { FileError, type FileSystem, type Logger } from '../../env/index.ts'
import { isDeviceFailure, readWhole, writeAtomically } from '../../log/fs/atomic-file.ts'
import { CONFIRMED_RETENTION } from '../../log/fs/file-names.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'

const LINE = /^(\d+) (\d+) (-1|\d+) ([01]) \d+\n$/

export interface SizeAgreement {
  readonly witnessId: number
  /** The larger of the two brokers' default retention sizes. */
  readonly sizeBytes: number
  /**
   * The size limit in the settings file of the other broker (the witness), which applies if a run-time config is removed. -1 for
   * no limit.
   */
  readonly witnessFileBytes: number
  readonly deletesByDefault: boolean
}

interface Ports {
  readonly files: FileSystem
  readonly logger: Logger
}

type Logs = Pick<LogManager, 'directory' | 'dataDirectory' | 'failure' | 'fail'>

export class ConfirmedSize {
  readonly #ports: Ports
  readonly #logs: Logs
  readonly #directory: string
  /** Serializes access to the file. Each task writes the newest agreement, and does no I/O if that is already stored. */
  readonly #queue = new SerialQueue(Infinity, true)
  /**
   * The size limit that this broker and a second one agreed on; null for no limit. Undefined until the file is read or the second
   * broker reports.
   */
  #agreement: SizeAgreement | null | undefined
  /** The file's text, empty if it is absent, and null if that is unknown. */
  #stored: string | null = null
  #isClosed = false

  constructor(ports: Ports, logs: Logs) {
    this.#ports = ports
    this.#logs = logs
    this.#directory = logs.directory
    if (!logs.dataDirectory.hadConfirmedRetention) this.#stored = ''
  }

  get agreement(): SizeAgreement | null {
    return this.#agreement ?? null
  }

  load(): Promise<void> {
    return this.#run(async () => {
      if (this.#stored !== null) return
      const bytes = await readWhole(this.#ports.files, `${this.#directory}/${CONFIRMED_RETENTION}`)
      this.#stored = bytes === null ? '' : new TextDecoder().decode(bytes)
      // Keep an agreement that the other broker reported while the file was being read, because it is newer than the file.
      if (this.#agreement === undefined) this.#agreement = parse(this.#stored)
    })
  }

  /** Sets the agreement, which takes effect at once, and stores it. If the file cannot be written, the next call tries again. */
  async set(agreement: SizeAgreement | null): Promise<void> {
    this.#agreement = agreement
    if (format(agreement) === this.#stored) return
    await this.#run(async () => {
      const { files } = this.#ports
      const text = format(this.agreement)
      if (text === this.#stored) return
      this.#stored = null
      // Remove the old file first. That needs no free space, so a full disk cannot preserve an outdated, smaller limit.
      await files.remove(`${this.#directory}/${CONFIRMED_RETENTION}`)
      await files.syncDirectory(this.#directory)
      if (text !== '')
        await writeAtomically(files, this.#directory, CONFIRMED_RETENTION, new TextEncoder().encode(text))
      this.#stored = text
    })
  }

  close(): void {
    this.#isClosed = true
  }

  #run(task: () => Promise<void>): Promise<void> {
    return this.#queue.run(async () => {
      if (this.#isClosed || this.#logs.failure !== null) return
      await task().catch((error: unknown) => {
        if (!(error instanceof FileError)) throw error
        this.#ports.logger.warn(
          'Cannot use the file of the confirmed size limit; after a restart, that limit waits for a second broker',
          { event: 'retention.confirmed_size_failed', error },
        )
        if (isDeviceFailure(error) && error.code !== 'FILE_NOT_FOUND' && !this.#isClosed)
          this.#logs.fail(error)
      })
    })
  }
}

function format(agreement: SizeAgreement | null): string {
  if (agreement === null) return ''
  const { witnessId, sizeBytes, witnessFileBytes, deletesByDefault } = agreement
  const fields = [witnessId, sizeBytes, witnessFileBytes, Number(deletesByDefault)].join(' ')
  return `${fields} ${crc32c(new TextEncoder().encode(fields))}\n`
}

function parse(text: string): SizeAgreement | null {
  const match = LINE.exec(text)
  if (match === null) return null
  const agreement = {
    witnessId: Number(match[1]),
    sizeBytes: Number(match[2]),
    witnessFileBytes: Number(match[3]),
    deletesByDefault: match[4] === '1',
  }
  return format(agreement) === text ? agreement : null
}
