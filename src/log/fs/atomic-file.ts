/**
 * Replaces small files atomically (write a temporary file, sync, rename, sync the directory), and classifies file errors.
 *
 * A crash leaves the old or the new content, and possibly a `.tmp` file that the next startup removes. The new content is
 * durable once `writeAtomically` resolves (docs/development/faults.md ST-6). Control plane.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import { FileError, type File, type FileSystem } from '../../env/index.ts'
import { TEMPORARY_SUFFIX } from './file-names.ts'

/** Largest small file that is read whole: checkpoints of 100,000 partitions with long names. */
const SMALL_FILE_BYTES_MAX = 64 * 2 ** 20

/** The maximum depth to which an error's `cause` chain is searched. A typical chain is a quorum error, a log error and a file error. */
const CAUSES_MAX = 10

/**
 * Replaces the content of `directory/name`.
 *
 * @param content - The bytes, or chunks that are pulled one at a time as they are written.
 * @throws {FileError} The old content then remains, unless the final directory sync failed, which leaves either.
 */
export async function writeAtomically(
  files: FileSystem,
  directory: string,
  name: string,
  content: Uint8Array | Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<void> {
  const path = `${directory}/${name}`
  const temporaryPath = path + TEMPORARY_SUFFIX
  const file = await createReplacing(files, temporaryPath)
  try {
    try {
      if (isBytes(content)) await file.append([content])
      else for await (const piece of content) await file.append([piece])
      await file.sync()
    } finally {
      await file.close()
    }
    await files.rename(temporaryPath, path)
  } catch (error) {
    // Free the space of the useless file, but do not touch a device that has failed.
    if (isResourceExhausted(error) || isUnreadable(error)) await files.remove(temporaryPath)
    throw error
  }
  await files.syncDirectory(directory)
}

/** Creates a file, replacing any left by an interrupted write. Such leftovers are rare, so the creation is tried first. */
async function createReplacing(files: FileSystem, path: string): Promise<File> {
  try {
    return await files.open(path, 'create')
  } catch (error) {
    if (!(error instanceof FileError) || error.code !== 'FILE_EXISTS') throw error
    await files.remove(path)
    return files.open(path, 'create')
  }
}

/** The whole content of a small file, or null if it does not exist. @throws {FileError} */
export async function readWhole(files: FileSystem, path: string): Promise<Uint8Array | null> {
  let file
  try {
    file = await files.open(path, 'read')
  } catch (error) {
    if (error instanceof FileError && error.code === 'FILE_NOT_FOUND') return null
    throw error
  }
  try {
    const size = await file.size()
    return await file.read(0, Math.min(size, SMALL_FILE_BYTES_MAX))
  } finally {
    await file.close()
  }
}

/**
 * Like `readWhole`, for a file that can be rebuilt from the log: an unreadable file counts as missing
 * (docs/development/faults.md D5).
 */
export async function readCache(files: FileSystem, path: string): Promise<Uint8Array | null> {
  try {
    return await readWhole(files, path)
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return null
  }
}

/** Whether a disk block could not be read. Like corruption, this changes nothing on disk and affects only one log. */
export function isUnreadable(error: unknown): error is FileError {
  return error instanceof FileError && error.code === 'FILE_UNREADABLE'
}

/** Whether the error means that disk space or file descriptors ran out. Stored data is intact, and a retry may succeed. */
export function isResourceExhausted(error: unknown): error is FileError {
  return error instanceof FileError && (error.code === 'FILE_NO_SPACE' || error.code === 'FILE_TOO_MANY_OPEN')
}

/** Names what ran out, for the message about an error that `isResourceExhausted` accepts. */
export function describeShortage({ code }: FileError): string {
  return code === 'FILE_TOO_MANY_OPEN' ? 'too many files are open' : 'the disk is full'
}

/** Searches an error's `cause` chain for a device failure or an unreadable block, and returns null if there is neither. */
export function findDeviceFailure(error: unknown): FileError | null {
  for (
    let cause = error, depth = 0;
    cause instanceof Error && depth < CAUSES_MAX;
    cause = cause.cause, depth++
  )
    if (isDeviceFailure(cause) || isUnreadable(cause)) return cause
  return null
}

/**
 * Whether a write, sync or directory operation failed so that the state of the disk is unknown. This takes the whole data directory
 * offline (docs/development/faults.md D4).
 */
export function isDeviceFailure(error: unknown): error is FileError {
  return error instanceof FileError && !isResourceExhausted(error) && !isUnreadable(error)
}
