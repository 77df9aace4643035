/**
 * Repeats the file operations that Windows rejects while another program, such as a virus scanner or a sync client, has a file open.
 *
 * Such an operation has changed nothing, so it is safe to repeat. Reads, writes and syncs of an open file are never repeated. On other
 * systems these error codes are permanent, and every operation runs once and at once.
 *
 * Invariants:
 * - No operation overtakes a rename or removal of its path, or of a directory above it. Otherwise a repeated removal could delete a
 *   file that was created after the removal was called.
 * - The time limit counts from the call, so that the waits of queued operations do not add up.
 */
import * as fs from 'node:fs/promises'
import { sleep } from '../../base/wait.ts'
import type { Clock } from '../clock.ts'
import { FILE_BUSY_HINT } from '../files.ts'
import { silentLogger, type Logger } from '../logger.ts'
import { errnoOf } from './file-errors.ts'
import { NodeClock } from './node-clock.ts'

/**
 * How long an operation is retried, which is long enough for a virus scan of a large segment. Waiting does less harm than
 * failing, because a broker stops if it cannot replace a checkpoint.
 */
export const BUSY_MS_MAX = 30_000
/** The wait after which a warning is logged. Most virus scans end sooner. */
const WARN_AFTER_MS = 1000
const PAUSE_MS_MIN = 5
const PAUSE_MS_MAX = 200
/** The error codes to which libuv maps ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION and a memory-mapped file. */
const REJECTIONS = ['EPERM', 'EBUSY', 'EACCES']
/** The error codes that a deleted file's name can cause while the file is still open. */
const NAME_CONFLICTS = ['ENOTEMPTY', 'EEXIST']
/**
 * The most delete-pending names to remember, which is far more files than other programs have open. A conflict with a forgotten
 * name fails without a retry.
 */
const DELETE_PENDING_COUNT_MAX = 4096

export interface BusyFilesOptions {
  readonly clock?: Clock
  readonly logger?: Logger
  readonly isWindows?: boolean
}

/** Whether an error code means that another program has the file open. */
type BusyTest = (errno: string) => boolean | Promise<boolean>

interface Change {
  readonly keys: readonly string[]
  /** Resolves when the operation has ended. Never rejects. */
  readonly ended: Promise<unknown>
}

export class BusyFiles {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #isWindows: boolean
  /** Renames and removals that were called and have not ended. */
  readonly #changes = new Set<Change>()
  /** Files that were removed but whose names still exist, as Windows allows until their last handle is closed. Oldest first. */
  readonly #deletePending = new Set<string>()

  constructor(options: BusyFilesOptions = {}) {
    this.#clock = options.clock ?? new NodeClock()
    this.#logger = options.logger ?? silentLogger
    this.#isWindows = options.isWindows ?? process.platform === 'win32'
  }

  /** Runs an operation that renames `from` to `to`. */
  rename<T>(from: string, to: string, operation: () => Promise<T>): Promise<T> {
    if (!this.#isWindows) return operation()
    // Do not retry if the target is a directory: Windows never replaces one, and reports that with the same codes.
    const isBusy: BusyTest = async (errno) =>
      REJECTIONS.includes(errno) && (this.#deletePending.has(keyOf(to)) || !(await isDirectory(to)))
    return this.#change([to, from], () => this.#takeName(to, operation), isBusy)
  }

  /** Runs an operation that removes a file or an empty directory. */
  remove<T>(path: string, operation: () => Promise<T>, busyMsMax = BUSY_MS_MAX): Promise<T> {
    if (!this.#isWindows) return operation()
    const isBusy: BusyTest = (errno) =>
      errno === 'ENOTEMPTY' ? this.#hasOnlyDeletePendingFiles(path) : REJECTIONS.includes(errno)
    return this.#change([path], () => this.#releaseName(path, operation), isBusy, busyMsMax)
  }

  /** Runs an operation that may create `path`. Missing permission on the directory is reported at once. */
  create<T>(path: string, operation: () => Promise<T>): Promise<T> {
    if (!this.#isWindows) return operation()
    const isBusy: BusyTest = (errno) => errno === 'EBUSY' || this.#deletePending.has(keyOf(path))
    return this.#repeat(path, this.#changesAbove(path), () => this.#takeName(path, operation), isBusy)
  }

  /** Runs an operation that only looks at `path`, or opens it for reading. */
  read<T>(path: string, operation: () => T | Promise<T>): T | Promise<T> {
    if (!this.#isWindows) return operation()
    return this.#repeat(path, this.#changesAbove(path), operation, (errno) => errno === 'EBUSY')
  }

  #change<T>(
    paths: readonly [string, ...string[]],
    operation: () => Promise<T>,
    isBusy: BusyTest,
    busyMsMax = BUSY_MS_MAX,
  ): Promise<T> {
    const keys = paths.map(keyOf)
    // A change of a directory also waits for changes inside it, which could otherwise be retried in a new directory of the same name.
    const earlier = [...this.#changes].filter((change) =>
      change.keys.some((other) => keys.some((key) => key.startsWith(other) || other.startsWith(key))),
    )
    const result = this.#repeat(paths[0], earlier, operation, isBusy, busyMsMax)
    const end = (): boolean => this.#changes.delete(change)
    const change: Change = { keys, ended: result.then(end, end) }
    this.#changes.add(change)
    return result
  }

  async #takeName<T>(path: string, operation: () => Promise<T>): Promise<T> {
    const result = await operation()
    this.#deletePending.delete(keyOf(path))
    return result
  }

  async #releaseName<T>(path: string, operation: () => Promise<T>): Promise<T> {
    const result = await operation()
    if (await isNameTaken(path)) this.#deletePending.add(keyOf(path))
    const [oldest] = this.#deletePending
    if (this.#deletePending.size > DELETE_PENDING_COUNT_MAX) this.#deletePending.delete(oldest!)
    return result
  }

  async #hasOnlyDeletePendingFiles(directory: string): Promise<boolean> {
    // If the directory cannot be listed, the last attempt to remove it reports the reason.
    const names = await fs.readdir(directory).catch(() => null)
    return names?.every((name) => this.#deletePending.has(keyOf(`${directory}/${name}`))) ?? false
  }

  #changesAbove(path: string): Change[] {
    const key = keyOf(path)
    return [...this.#changes].filter(({ keys }) => keys.some((other) => key.startsWith(other)))
  }

  async #repeat<T>(
    path: string,
    earlier: readonly Change[],
    operation: () => T | Promise<T>,
    isBusy: BusyTest,
    busyMsMax = BUSY_MS_MAX,
  ): Promise<T> {
    const startMs = this.#clock.monotonicMs()
    for (const { ended } of earlier) await ended
    let hasWarned = false
    let isLastAttempt = false
    for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      try {
        return await operation()
      } catch (error) {
        const errno = errnoOf(error)
        if (isLastAttempt || !(REJECTIONS.includes(errno) || NAME_CONFLICTS.includes(errno))) throw error
        // The other program may have closed the file between the failure and this test, so one more attempt follows in any case.
        isLastAttempt = !(await isBusy(errno))
        if (isLastAttempt) continue
        const waitedMs = this.#clock.monotonicMs() - startMs
        if (waitedMs >= busyMsMax) throw stillBusy(error, errno, busyMsMax)
        if (waitedMs >= WARN_AFTER_MS && !hasWarned) {
          hasWarned = true
          this.#logger.warn(`Cannot use a file: ${FILE_BUSY_HINT}; retrying`, {
            event: 'files.busy',
            path,
            timeoutMs: busyMsMax,
          })
        }
      }
      await sleep(this.#clock, pauseMs)
    }
  }
}

/**
 * Normalizes a path for comparison, since Windows ignores case and has two separators. With the final slash, one key is a prefix
 * of another only for the same path or a parent directory.
 */
function keyOf(path: string): string {
  return `${path}/`.replace(/[\\/]+/g, '/').toLowerCase()
}

function stillBusy(cause: unknown, code: string, busyMsMax: number): Error {
  const reason = cause instanceof Error ? cause.message : String(cause)
  const message = `${reason}. Windows rejected it for ${busyMsMax / 1000} s: ${FILE_BUSY_HINT}`
  return Object.assign(new Error(message, { cause }), { code })
}

function isDirectory(path: string): Promise<boolean> {
  return fs.lstat(path).then(
    (stat) => stat.isDirectory(),
    () => false,
  )
}

function isNameTaken(path: string): Promise<boolean> {
  return fs.lstat(path).then(
    () => true,
    (error: unknown) => errnoOf(error) !== 'ENOENT',
  )
}
