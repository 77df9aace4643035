/** Reads the files of a backup and checks them against the manifest. A backup is untrusted input. */
import { codeOf, TransferError } from '../transfer-error.ts'
import { observed, type BackupDirectory } from './backup-directory.ts'
import { decodeBatches, type SavedChunk } from './batch-codec.ts'
import { checksumLine, checksumList, CHECKSUMS_FILE, MANIFEST_FILE } from './checksums.ts'
import {
  damagedBackup,
  MANIFEST_BYTES_MAX,
  parseManifest,
  recordFileName,
  type Manifest,
  type SavedTopic,
} from './manifest.ts'
import { decodeRecords, MalformedRecords } from './record-codec.ts'

export class BackupReader {
  readonly directory: BackupDirectory
  readonly manifest: Manifest
  readonly #indexes: ReadonlyMap<SavedTopic, number>

  private constructor(directory: BackupDirectory, manifest: Manifest) {
    this.directory = directory
    this.manifest = manifest
    this.#indexes = new Map(manifest.topics.map((topic, index) => [topic, index]))
  }

  /** Reads and checks the manifest. @throws {TransferError} */
  static async open(directory: BackupDirectory): Promise<BackupReader> {
    if ((await directory.stat('')) !== 'directory')
      throw new TransferError('notFound', `Cannot find a backup in ${directory.path}: no such directory`)
    if ((await directory.stat(CHECKSUMS_FILE)) === null)
      throw damagedBackup(directory.path, `it has no ${CHECKSUMS_FILE}, so it is incomplete or not a backup`)
    const checksums = (await readSmallFile(directory, CHECKSUMS_FILE)).toString()
    const text = await readSmallFile(directory, MANIFEST_FILE)
    const hash = directory.sha256()
    hash.update(text)
    const sha256 = hash.digest('hex')
    if (!checksums.startsWith(checksumLine(sha256, MANIFEST_FILE)))
      throw damagedBackup(directory.path, `${MANIFEST_FILE} does not match its checksum`)
    const manifest = parseManifest(directory.path, text.toString())
    if (checksums !== checksumList(sha256, manifest))
      throw damagedBackup(directory.path, `${CHECKSUMS_FILE} does not match ${MANIFEST_FILE}`)
    return new BackupReader(directory, manifest)
  }

  /**
   * The records of a partition, in chunks. The checksum is compared after the last one.
   *
   * @throws {TransferError} If the file is not what the manifest describes.
   */
  async *chunks(topic: SavedTopic, partition: number): AsyncGenerator<SavedChunk> {
    const saved = topic.partitions[partition]!
    if (saved.sha256 === null) return
    const name = recordFileName(this.#indexes.get(topic)!, partition)
    const damaged = (cause: string): Error =>
      damagedBackup(this.directory.path, `${name} (${topic.name}-${partition}) is damaged: ${cause}`)
    const size = await sizeOf(this.directory, name)
    if (size !== saved.fileBytes) throw damaged(`it has ${size} bytes, expected ${saved.fileBytes}`)

    const hash = this.directory.sha256()
    const gunzip = this.directory.gunzip(observed(this.directory.read(name), (chunk) => hash.update(chunk)))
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
    }
    if (recordCount !== saved.recordCount) throw damaged(`it does not have ${saved.recordCount} records`)
    if (hash.digest('hex') !== saved.sha256) throw damaged('it does not match its checksum')
  }
}

async function* decodeFormat1(stream: AsyncIterable<Buffer>): AsyncGenerator<SavedChunk> {
  for await (const records of decodeRecords(stream)) yield { records, batches: null }
}

async function readSmallFile(directory: BackupDirectory, name: string): Promise<Buffer> {
  if ((await sizeOf(directory, name)) > MANIFEST_BYTES_MAX)
    throw damagedBackup(directory.path, `${name} is larger than ${MANIFEST_BYTES_MAX} bytes`)
  const chunks: Buffer[] = []
  for await (const chunk of directory.read(name)) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/** Returns the size of a regular file. Rejects pipes and devices, because reading them could block or never end. */
async function sizeOf(directory: BackupDirectory, name: string): Promise<number> {
  const size = await directory.stat(name)
  if (size === null) throw damagedBackup(directory.path, `${name} is missing`)
  if (typeof size !== 'number') throw damagedBackup(directory.path, `${name} is not a regular file`)
  return size
}
