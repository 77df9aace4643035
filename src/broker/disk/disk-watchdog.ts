/**
 * Puts a deadline on the operations of a data directory, and measures how long its syncs take. It cannot cancel an operation;
 * it reports the disk's condition, and the controller moves work away (controller/disk-conditions.ts).
 *
 * Invariants (docs/development/faults.md D12):
 * - A pause of the process does not count as a stall: an operation must still be pending at the check after the one that found it
 *   overdue.
 * - A disk that stalls repeatedly must work for longer each time before it counts as recovered.
 */
import { LinkedList } from '../../base/linked-list.ts'
import { SLOW_SYNC_MS, type DiskCondition } from '../../controller/disk-conditions.ts'
import type { Cancel, Env, FileSystem } from '../../env/index.ts'
import { watchFiles } from './watched-files.ts'

const CHECKS_PER_TIMEOUT = 9
const CHECK_MS_MAX = 1000
/** `syncMs` is the median of this many samples, one per check, so a change shows only after it has lasted for five checks. */
const SAMPLE_COUNT = 9
/** While syncs are slower than this, an idle disk is probed; otherwise it could never show that it has recovered. */
const PROBE_ABOVE_MS = 100
/** A stall that follows the previous one within this many disk timeouts counts as a repeated stall. */
const REPETITION_TIMEOUTS = 10
/** The longest time that a disk must work after a repeated stall before it counts as recovered, in disk timeouts. */
const PROBATION_TIMEOUTS_MAX = 8

interface Operation {
  readonly path: string
  readonly isSync: boolean
  readonly startMs: number
  /** The number of checks that found the operation past its deadline. */
  overdueCount: number
}

export class DiskWatchdog {
  /** The file system to use for the data directory. */
  readonly files: FileSystem
  /** Called when an operation has exceeded the deadline. */
  onOverdue: () => void = () => undefined
  /** Called when `isStalled` changes. */
  onChanged: () => void = () => undefined
  /** Called when a probe fails. The kernel reports a failed sync only once, so it must not be ignored. */
  onProbeFailed: (error: unknown) => void = () => undefined
  readonly #env: Pick<Env, 'clock' | 'logger'>
  readonly #directory: string
  readonly #timeoutMs: number
  /** The operations in progress, oldest first. */
  readonly #pending = new LinkedList<Operation>()
  readonly #samples: number[] = []
  /** The duration of the slowest sync that ended since the last check; -1 if none did. */
  #slowestMs = -1
  #isStalled = false
  #overduePath: string | null = null
  #overdueAtMs = -Infinity
  #probationMs = 0
  #cancel: Cancel = () => undefined

  constructor(env: Pick<Env, 'clock' | 'files' | 'logger'>, directory: string, timeoutMs: number) {
    this.#env = env
    this.#directory = directory
    this.#timeoutMs = timeoutMs
    this.files = watchFiles(env.files, (operation, path, isSync = false) =>
      this.#watch(operation, path, isSync),
    )
  }

  get condition(): DiskCondition {
    const sorted = [...this.#samples].sort((a, b) => a - b)
    // While there are too few sync-time samples, fill in the missing ones with the fastest sample, capped below `SLOW_SYNC_MS`. A
    // disk with few samples then neither counts as slow nor makes other brokers' disks look slow.
    const assumedMs = Math.min(sorted[0] ?? Math.max(0, this.#slowestMs), SLOW_SYNC_MS - 1)
    const syncMs = sorted[(SAMPLE_COUNT >> 1) - (SAMPLE_COUNT - sorted.length)] ?? assumedMs
    return { isStalled: this.#isStalled, syncMs: Math.min(Math.round(syncMs), 2 ** 31 - 1) }
  }

  get isStalled(): boolean {
    return this.#isStalled
  }

  /** Whether an operation is past its deadline now. */
  get isOverdue(): boolean {
    return this.#overduePath !== null
  }

  /** Why the disk cannot be relied on; null if it can. */
  unreadiness(): string | null {
    if (!this.#isStalled) return null
    const limit = `log.disk.timeout.ms (${this.#timeoutMs} ms)`
    return this.#overduePath === null
      ? `The disk recently exceeded ${limit}; waiting until it has worked for a while`
      : `Cannot use the disk: an operation on ${this.#overduePath} has exceeded ${limit}`
  }

  start(): void {
    this.#cancel = this.#env.clock.after(Math.min(CHECK_MS_MAX, this.#timeoutMs / CHECKS_PER_TIMEOUT), () => {
      this.start()
      const nowMs = this.#env.clock.monotonicMs()
      this.#sample(nowMs)
      this.#checkDeadlines(nowMs)
    })
  }

  stop(): void {
    this.#cancel()
  }

  #watch<T>(promise: Promise<T>, path: string, isSync: boolean): Promise<T> {
    const { clock } = this.#env
    const operation: Operation = { path, isSync, startMs: clock.monotonicMs(), overdueCount: 0 }
    const node = this.#pending.push(operation)
    const end = (): void => {
      this.#pending.remove(node)
      if (isSync) this.#slowestMs = Math.max(this.#slowestMs, clock.monotonicMs() - operation.startMs)
    }
    promise.then(end, end)
    return promise
  }

  #sample(nowMs: number): void {
    let slowestMs = this.#slowestMs
    this.#slowestMs = -1
    let isSyncing = false
    for (const { isSync, startMs } of this.#pending) {
      if (!isSync) continue
      slowestMs = Math.max(slowestMs, nowMs - startMs)
      isSyncing = true
      break
    }
    if (slowestMs >= 0 && this.#samples.push(slowestMs) > SAMPLE_COUNT) this.#samples.shift()
    if (isSyncing || Math.max(slowestMs, this.condition.syncMs) < PROBE_ABOVE_MS) return
    this.files.syncDirectory(this.#directory).catch((error: unknown) => this.onProbeFailed(error))
  }

  #checkDeadlines(nowMs: number): void {
    let isNew = false
    this.#overduePath = null
    for (const operation of this.#pending) {
      if (nowMs - operation.startMs < this.#timeoutMs) break
      if (++operation.overdueCount < 2) continue
      this.#overduePath ??= operation.path
      isNew ||= operation.overdueCount === 2
    }
    if (this.#overduePath === null) {
      if (this.#isStalled && nowMs - this.#overdueAtMs >= this.#probationMs) this.#recovered()
      return
    }
    if (!this.#isStalled) this.#stalled(nowMs, this.#overduePath)
    this.#overdueAtMs = nowMs
    if (isNew) this.onOverdue()
  }

  #stalled(nowMs: number, path: string): void {
    const timeoutMs = this.#timeoutMs
    const isRepeated = nowMs - this.#overdueAtMs < this.#probationMs + REPETITION_TIMEOUTS * timeoutMs
    const longerMs = Math.min(Math.max(timeoutMs, 2 * this.#probationMs), PROBATION_TIMEOUTS_MAX * timeoutMs)
    this.#probationMs = isRepeated ? longerMs : 0
    this.#isStalled = true
    this.#env.logger.error(
      'Cannot complete a disk operation within log.disk.timeout.ms; other brokers take over until the disk responds',
      { event: 'log.disk_stalled', path, timeoutMs },
    )
    this.onChanged()
  }

  #recovered(): void {
    this.#isStalled = false
    this.#env.logger.info('The disk responds again', { event: 'log.disk_recovered' })
    this.onChanged()
  }
}
