/** Reads the files of a backup and checks them against the manifest. A backup is untrusted input. */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { codeOf, CommandError } from '../../../cli/errors.ts'
import { EXIT } from '../../../cli/exit-codes.ts'
import { decodeBatches } from './batch-codec.ts'
import type { SavedChunk } from './batch-codec.ts'
import { checksumLine, checksumList, CHECKSUMS_FILE, MANIFEST_FILE } from './checksums.ts'
import { damagedBackup, parseManifest, recordFileName } from './manifest.ts'
import type { Manifest, SavedTopic } from './manifest.ts'
import { decodeRecords, MalformedRecords } from './record-codec.ts'

/** Enough for a million partitions and group positions. */
const TEXT_BYTES_MAX = 2 ** 28
/** Also what a restore sends at once, which should fit a batch of the default size. */
const CHUNK_BYTES = 2 ** 19

export class BackupReader {
  readonly directory: string
  readonly manifest: Manifest
  readonly #indexes: ReadonlyMap<SavedTopic, number>

  private constructor(directory: string, manifest: Manifest) {
    this.directory = directory
    this.manifest = manifest
    this.#indexes = new Map(manifest.topics.map((topic, index) => [topic, index]))
  }

  /** Reads and checks the manifest. @throws {CommandError} */
  static async open(directory: string): Promise<BackupReader> {
    if ((await stat(directory).catch(nullIfMissing))?.isDirectory() !== true)
      throw new CommandError(EXIT.notFound, `Cannot find a backup in ${directory}: no such directory`)
    if ((await stat(join(directory, CHECKSUMS_FILE)).catch(nullIfMissing)) === null)
      throw damagedBackup(directory, `it has no ${CHECKSUMS_FILE}, so it is incomplete or not a backup`)
    const checksums = (await readSmallFile(directory, CHECKSUMS_FILE)).toString()
    const text = await readSmallFile(directory, MANIFEST_FILE)
    const sha256 = createHash('sha256').update(text).digest('hex')
    if (!checksums.startsWith(checksumLine(sha256, MANIFEST_FILE)))
      throw damagedBackup(directory, `${MANIFEST_FILE} does not match its checksum`)
    const manifest = parseManifest(directory, text.toString())
    if (checksums !== checksumList(sha256, manifest))
      throw damagedBackup(directory, `${CHECKSUMS_FILE} does not match ${MANIFEST_FILE}`)
    return new BackupReader(directory, manifest)
  }

  /**
   * The records of a partition, in chunks. The checksum is compared after the last one.
   *
   * @throws {CommandError} If the file is not what the manifest describes.
   */
  async *chunks(topic: SavedTopic, partition: number): AsyncGenerator<SavedChunk> {
    const saved = topic.partitions[partition]!
    if (saved.sha256 === null) return
    const name = recordFileName(this.#indexes.get(topic)!, partition)
    const damaged = (cause: string): Error =>
      damagedBackup(this.directory, `${name} (${topic.name}-${partition}) is damaged: ${cause}`)
    const size = await sizeOf(this.directory, name)
    if (size !== saved.fileBytes) throw damaged(`it has ${size} bytes, expected ${saved.fileBytes}`)

    const hash = createHash('sha256')
    const file = createReadStream(join(this.directory, name), { highWaterMark: CHUNK_BYTES })
    const gunzip = createGunzip({ chunkSize: CHUNK_BYTES })
    // The pipeline passes its failure on to the loop below.
    const reading = pipeline(file, gunzip).catch(() => undefined)
    file.on('data', (chunk) => hash.update(chunk))
    let recordCount = 0
    let nextOffset = saved.startOffset
    try {
      const chunks =
        this.manifest.version === 1 ? decodeFormat1(gunzip) : decodeBatches(gunzip, saved.endOffset)
      for await (const chunk of chunks) {
        const { records } = chunk
        for (const { offset } of records) {
          if (offset < nextOffset || offset >= saved.endOffset)
            throw damaged(`offset ${offset} is out of order`)
          nextOffset = offset + 1
        }
        recordCount += records.length
        if (recordCount > saved.recordCount) break
        yield chunk
      }
    } catch (error) {
      const isFormatError = error instanceof MalformedRecords || codeOf(error).startsWith('Z_')
      throw isFormatError ? damaged((error as Error).message) : error
    } finally {
      gunzip.destroy()
      await reading
    }
    if (recordCount !== saved.recordCount) throw damaged(`it does not have ${saved.recordCount} records`)
    if (hash.digest('hex') !== saved.sha256) throw damaged('it does not match its checksum')
  }
}

async function* decodeFormat1(stream: AsyncIterable<Buffer>): AsyncGenerator<SavedChunk> {
  for await (const records of decodeRecords(stream)) yield { records, batches: null }
}

async function readSmallFile(directory: string, name: string): Promise<Buffer> {
  if ((await sizeOf(directory, name)) > TEXT_BYTES_MAX)
    throw damagedBackup(directory, `${name} is larger than ${TEXT_BYTES_MAX} bytes`)
  return readFile(join(directory, name))
}

/** Rejects pipes and devices, which could block or never end. */
async function sizeOf(directory: string, name: string): Promise<number> {
  const stats = await stat(join(directory, name)).catch(nullIfMissing)
  if (stats === null) throw damagedBackup(directory, `${name} is missing`)
  if (!stats.isFile()) throw damagedBackup(directory, `${name} is not a regular file`)
  return stats.size
}

function nullIfMissing(error: unknown): null {
  if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return null
  throw error
}
