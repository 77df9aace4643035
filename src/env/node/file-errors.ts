/** Maps the operating system's error codes to those of the file port. */
import { constants } from 'node:os'
import { FileError, type FileErrorCode } from '../files.ts'

const CODES: ReadonlyMap<string, FileErrorCode> = new Map<string, FileErrorCode>([
  ['ENOENT', 'FILE_NOT_FOUND'],
  ['ENOTDIR', 'FILE_NOT_FOUND'],
  ['EEXIST', 'FILE_EXISTS'],
  ['EACCES', 'FILE_NO_ACCESS'],
  ['EPERM', 'FILE_NO_ACCESS'],
  ['EROFS', 'FILE_NO_ACCESS'],
  ['ENOSPC', 'FILE_NO_SPACE'],
  ['EDQUOT', 'FILE_NO_SPACE'],
  ['EFBIG', 'FILE_NO_SPACE'],
  ['EMFILE', 'FILE_TOO_MANY_OPEN'],
  ['ENFILE', 'FILE_TOO_MANY_OPEN'],
  ['ENOTEMPTY', 'FILE_NOT_EMPTY'],
])

/** The errno name of whatever was thrown, such as `ENOSPC`; an empty text when it has none. */
export function errnoOf(error: unknown): string {
  // Not `instanceof Error`: under Jest, Node's errors come from another realm.
  if (typeof error !== 'object' || error === null) return ''
  // Compare the number, because Node has no name for an exceeded quota and reports only the negated errno.
  if ('errno' in error && error.errno === -constants.errno.EDQUOT) return 'EDQUOT'
  return 'code' in error && typeof error.code === 'string' ? error.code : ''
}

/**
 * @param prefix - The start of the message, such as `Cannot open`.
 * @returns The error as a `FileError`. A `FileError` is returned unchanged.
 */
export function toFileError(error: unknown, prefix: string, path: string): FileError {
  if (error instanceof FileError) return error
  return because(error, CODES.get(errnoOf(error)) ?? 'FILE_IO', prefix, path)
}

/** As `toFileError`, for read-only operations. A device error becomes `FILE_UNREADABLE`, because a failed read changes nothing. */
export function toReadError(error: unknown, prefix: string, path: string): FileError {
  if (error instanceof FileError) return error
  return because(error, CODES.get(errnoOf(error)) ?? 'FILE_UNREADABLE', prefix, path)
}

/**
 * Converts the error of a failed sync. Unlike in `toFileError`, it always counts as a device failure,
 * whatever its code. On thin volumes and NFS, a sync may detect a lack of space and still mark the pages
 * clean, so a second sync that succeeds would prove nothing.
 */
export function toSyncError(error: unknown, prefix: string, path: string): FileError {
  return because(error, 'FILE_IO', prefix, path)
}

function because(cause: unknown, code: FileErrorCode, prefix: string, path: string): FileError {
  const reason = cause instanceof Error ? cause.message : String(cause)
  return new FileError(code, `${prefix} ${path}: ${reason}`, path, { cause })
}
