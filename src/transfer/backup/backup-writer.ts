/**
 * Writes the files of a backup. `SHA256SUMS` is written last, after everything else is synced, so a directory without it is an
 * interrupted backup. Files are readable by their owner only.
 */
import { isFileManagerFile } from '../../base/file-manager-files.ts'
import { TransferError } from '../transfer-error.ts'
import { observed, type BackupDirectory, type Chunks } from './backup-directory.ts'
import { checksumList, CHECKSUMS_FILE, MANIFEST_FILE } from './checksums.ts'
import { formatManifest, MANIFEST_BYTES_MAX, type Manifest } from './manifest.ts'

/** Entries that Linux, macOS or Windows creates in the root of an empty volume. A directory with only these counts as empty. */
const VOLUME_ENTRIES: ReadonlySet<string> = new Set([
  'lost+found',
  '.fseventsd',
  '.Spotlight-V100',
  '.TemporaryItems',
  '.Trashes',
  '$RECYCLE.BIN',
  'System Volume Information',
])

export interface WrittenFile {
  readonly fileBytes: number
  readonly sha256: string
}

export class BackupWriter {
  readonly #directory: BackupDirectory

  private constructor(directory: BackupDirectory) {
    this.#directory = directory
  }

  /** @throws {TransferError} If the directory is not empty. */
  static async create(directory: BackupDirectory): Promise<BackupWriter> {
    if ((await directory.create()).some((name) => !VOLUME_ENTRIES.has(name) && !isFileManagerFile(name))) {
      throw new TransferError(
        'failed',
        `Cannot write a backup to ${directory.path}: the directory is not empty`,
        'Use a new directory for each backup',
      )
    }
    return new BackupWriter(directory)
  }

  writeRecords(name: string, encoded: AsyncIterable<Buffer>): Promise<WrittenFile> {
    return this.#write(name, this.#directory.gzip(encoded))
  }

  async finish(manifest: Manifest): Promise<void> {
    const text = Buffer.from(formatManifest(manifest))
    if (text.length > MANIFEST_BYTES_MAX)
      throw new TransferError(
        'failed',
        `Cannot write the backup: its manifest would exceed ${MANIFEST_BYTES_MAX} bytes, which a restore refuses`,
        'Back up fewer topics at a time',
      )
    const { sha256 } = await this.#write(MANIFEST_FILE, [text])
    await this.#directory.sync()
    await this.#write(CHECKSUMS_FILE, [Buffer.from(checksumList(sha256, manifest))])
    await this.#directory.sync()
  }

  async #write(name: string, chunks: Chunks): Promise<WrittenFile> {
    const hash = this.#directory.sha256()
    let fileBytes = 0
    const count = (chunk: Buffer): void => {
      hash.update(chunk)
      fileBytes += chunk.length
    }
    await this.#directory.write(name, observed(chunks, count))
    return { fileBytes, sha256: hash.digest('hex') }
  }
}
