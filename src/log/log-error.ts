/**
 * The errors of log operations. Codes are stable. A message about corrupt bytes names the file, the position and the expected value.
 *
 * - `LOG_OFFSET_OUT_OF_RANGE`: a read below the log start offset or above the log end offset.
 * - `LOG_CORRUPT`: flushed bytes are missing, invalid or unreadable. The log is left unchanged (docs/development/faults.md D3).
 * - `LOG_GONE`: the directory of a flushed log is missing.
 * - `LOG_BAD_BATCH`: fetched batches do not continue the follower's log. Nothing was appended.
 * - `LOG_NO_SPACE`: the disk is full or no file descriptor is available. Unwritten appends were rolled back.
 * - `LOG_FAILED`: a write or sync failed, or its result is unknown. The log is offline until a restart (D4).
 * - `LOG_DIRECTORY_FAILED`: the same, for every log of the data directory.
 * - `LOG_NOT_CLOSED_CLEANLY`: some state could not be saved when the data directory was closed.
 * - `LOG_BUSY`: the log is being truncated.
 * - `LOG_CLOSED`: the log was closed or deleted.
 * - `LOG_NOT_CLEANABLE`: the log cannot be compacted. It remains valid.
 * - `LOG_WRONG_TOPIC`: the directory belongs to another topic of the same name.
 * - `LOG_DIRECTORY_MISMATCH`: the data directory belongs to another cluster or node, or a foreign entry has a log's name.
 */
import { isUnreadable } from './fs/atomic-file.ts'

export type LogErrorCode =
  | 'LOG_OFFSET_OUT_OF_RANGE'
  | 'LOG_CORRUPT'
  | 'LOG_GONE'
  | 'LOG_BAD_BATCH'
  | 'LOG_NO_SPACE'
  | 'LOG_FAILED'
  | 'LOG_DIRECTORY_FAILED'
  | 'LOG_NOT_CLOSED_CLEANLY'
  | 'LOG_BUSY'
  | 'LOG_CLOSED'
  | 'LOG_NOT_CLEANABLE'
  | 'LOG_WRONG_TOPIC'
  | 'LOG_DIRECTORY_MISMATCH'

export class LogError extends Error {
  override readonly name = 'LogError'
  readonly code: LogErrorCode

  constructor(code: LogErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The oldest segments of a log are missing, and nothing shows that retention removed them. The rest may be valid. */
export class MissingStartError extends LogError {
  /** True if an index of a missing segment was left behind. If false, retention on a full disk may have removed the segments. */
  readonly isCertain: boolean

  constructor(message: string, isCertain: boolean) {
    super('LOG_CORRUPT', message)
    this.isCertain = isCertain
  }
}

/** Whether synced bytes differ from what was written. */
export function isDamage(error: unknown): error is LogError {
  return error instanceof LogError && error.code === 'LOG_CORRUPT'
}

export function isCorruptOrUnreadable(error: unknown): boolean {
  return isDamage(error) || isUnreadable(error)
}

export function closedError(directory: string): LogError {
  return new LogError('LOG_CLOSED', `Cannot use the log ${directory}: it is closed`)
}

export function corruptAt(path: string, position: number, found: string): LogError {
  return new LogError('LOG_CORRUPT', `Cannot read ${path} at position ${position}: ${found}`)
}
