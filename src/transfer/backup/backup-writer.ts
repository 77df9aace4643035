/**
 * Writes the files of a backup. `SHA256SUMS` is written last, after everything else is synced, so a directory without it is an
 * interrupted backup. Files are readable by their owner only.
 */
import { createHash } from 'node:crypto'
import { mkdir, open, readdir, rm, rmdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { CommandError } from '../../../cli/errors.ts'
import { EXIT } from '../../../cli/exit-codes.ts'
import { checksumList, CHECKSUMS_FILE, MANIFEST_FILE } from './checksums.ts'
import type { Manifest } from './manifest.ts'

/** The fastest level: a backup competes with retention. */
const GZIP_OPTIONS = { level: 1, chunkSize: 2 ** 18 }

export interface WrittenFile {
  readonly fileBytes: number
  readonly sha256: string
}

export class BackupWriter {
  readonly #directory: string
  readonly #hasCreatedDirectory: boolean
  readonly #paths: string[] = []

  private constructor(directory: string, hasCreatedDirectory: boolean) {
    this.#directory = directory
    this.#hasCreatedDirectory = hasCreatedDirectory
  }

  /** @throws {CommandError} If the directory is not empty. */
  static async create(directory: string): Promise<BackupWriter> {
    const created = await mkdir(directory, { recursive: true, mode: 0o700 })
    // The root of a fresh volume has this entry.
    if ((await readdir(directory)).some((name) => name !== 'lost+found')) {
      throw new CommandError(
        EXIT.failed,
        `Cannot write a backup to ${directory}: the directory is not empty`,
        'Use a new directory for each backup',
      )
    }
    return new BackupWriter(directory, created !== undefined)
  }

  async writeRecords(name: string, encoded: AsyncIterable<Buffer>): Promise<WrittenFile> {
    const gzip = createGzip(GZIP_OPTIONS)
    const writing = this.#write(name, gzip).finally(() => gzip.destroy())
    // Both must have ended before `discard` may run. A failure of either side rejects `writing` with its cause.
    await Promise.allSettled([pipeline(encoded, gzip), writing])
    return writing
  }

  async finish(manifest: Manifest): Promise<void> {
    const text = Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`)
    const { sha256 } = await this.#write(MANIFEST_FILE, [text])
    await syncDirectory(this.#directory)
    await this.#write(CHECKSUMS_FILE, [Buffer.from(checksumList(sha256, manifest))])
    await syncDirectory(this.#directory)
    if (this.#hasCreatedDirectory) await syncDirectory(dirname(this.#directory))
  }

  /** Removes what this writer created, and nothing else. */
  async discard(): Promise<void> {
    for (const path of this.#paths.toReversed()) await rm(path, { force: true })
    if (this.#hasCreatedDirectory) await rmdir(this.#directory)
  }

  async #write(name: string, chunks: AsyncIterable<Buffer> | readonly Buffer[]): Promise<WrittenFile> {
    const path = join(this.#directory, name)
    const file = await open(path, 'wx', 0o600)
    this.#paths.push(path)
    const hash = createHash('sha256')
    let fileBytes = 0
    try {
      for await (const chunk of chunks) {
        hash.update(chunk)
        fileBytes += chunk.length
        await file.writeFile(chunk)
      }
      await file.sync()
    } finally {
      await file.close()
    }
    return { fileBytes, sha256: hash.digest('hex') }
  }
}

async function syncDirectory(path: string): Promise<void> {
  // Windows cannot open a directory; NTFS journals its entries.
  if (process.platform === 'win32') return
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
