/** The directory of a backup on a real disk. */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, open, readdir, rm, rmdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Transform } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip, createGzip } from 'node:zlib'
import { BusyFiles } from '../../src/internal.ts'
import type { BackupDirectory, Chunks } from '../../src/transfer/backup/backup-directory.ts'
import { codeOf } from '../errors.ts'

/** Use the fastest gzip level, because a backup must read records before retention deletes them. */
const GZIP_OPTIONS = { level: 1, chunkSize: 2 ** 18 }
/**
 * The size of each read from a backup file. A restore also sends this much at once, so it should fit in a record batch of the
 * default maximum size.
 */
const CHUNK_BYTES = 2 ** 19

export function diskDirectory(path: string): BackupDirectory {
  let hasCreated = false
  const written: string[] = []
  return {
    path,
    async stat(name) {
      const stats = await stat(join(path, name)).catch(nullIfMissing)
      return stats && (stats.isFile() ? stats.size : stats.isDirectory() ? 'directory' : 'other')
    },
    async *read(name) {
      yield* createReadStream(join(path, name), { highWaterMark: CHUNK_BYTES })
    },
    async create() {
      hasCreated = (await mkdir(path, { recursive: true, mode: 0o700 })) !== undefined
      return readdir(path)
    },
    async write(name, chunks) {
      const file = await open(join(path, name), 'wx', 0o600)
      written.push(name)
      try {
        for await (const chunk of chunks) await file.writeFile(chunk)
        await file.sync()
      } finally {
        await file.close()
      }
    },
    async sync() {
      await syncDirectory(path)
      if (hasCreated) await syncDirectory(dirname(path))
    },
    async discard() {
      const busy = new BusyFiles()
      for (const name of written.splice(0).reverse())
        await busy.remove(join(path, name), () => rm(join(path, name), { force: true }))
      if (hasCreated) await busy.remove(path, () => rmdir(path))
    },
    gzip: (chunks) => through(chunks, createGzip(GZIP_OPTIONS)),
    gunzip: (chunks) => through(chunks, createGunzip({ chunkSize: CHUNK_BYTES })),
    sha256: () => createHash('sha256'),
  }
}

async function* through(chunks: Chunks, transform: Transform): AsyncGenerator<Buffer> {
  // Ignore the pipeline's rejection, because the same error is thrown when the transform is read.
  const feeding = pipeline(chunks, transform).catch(() => undefined)
  try {
    yield* transform
  } finally {
    transform.destroy()
    await feeding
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

function nullIfMissing(error: unknown): null {
  if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return null
  throw error
}
