/**
 * The project's standard way to run asynchronous work in order: a bounded queue with concurrency 1.
 *
 * Invariants: tasks run one at a time, in the order they were pushed; a rejected task rejects its own promise and
 * the next one still runs.
 */
import fastq from 'fastq'

export class SerialQueue {
  /** The underlying queue. It is created on demand, because it takes several KiB. */
  #queue: fastq.queueAsPromised<() => Promise<unknown>> | null = null
  readonly #waitingMax: number
  readonly #isRarelyUsed: boolean

  /**
   * @param waitingMax - The most tasks that may wait. One more is rejected with a `RangeError`, so the caller must apply backpressure.
   * @param isRarelyUsed - Frees its memory whenever it is idle.
   */
  constructor(waitingMax: number, isRarelyUsed = false) {
    this.#isRarelyUsed = isRarelyUsed
    this.#waitingMax = waitingMax
  }

  /** The number of tasks that are waiting or running. */
  get depth(): number {
    return this.#queue === null ? 0 : this.#queue.length() + this.#queue.running()
  }

  /** Runs `task` after all pushed before it; settles as the task does. */
  async run<T>(task: () => Promise<T>): Promise<T> {
    this.#queue ??= fastq.promise(start, 1)
    if (this.#queue.length() >= this.#waitingMax)
      throw new RangeError(`Cannot queue a task: the queue is over its bound of ${this.#waitingMax} tasks`)
    try {
      return (await this.#queue.push(task)) as T
    } finally {
      if (this.depth === 0 && this.#isRarelyUsed) this.#queue = null
    }
  }

  /** Resolves when everything pushed before the call has settled. */
  async idle(): Promise<void> {
    await (this.#queue ??= fastq.promise(start, 1)).push(() => Promise.resolve())
  }
}

/**
 * Starts a task, and turns a synchronous exception into a rejection. fastq would leave the exception uncaught and the queue
 * stuck, and an async wrapper would delay every task by two microtasks.
 */
function start(task: () => Promise<unknown>): Promise<unknown> {
  try {
    return task()
  } catch (error) {
    return Promise.reject(error instanceof Error ? error : new Error(String(error)))
  }
}

/** Runs at most a given number of tasks at once, the others in the order of their arrival. The caller bounds how many wait. */
export class Lanes {
  readonly #queue: fastq.queueAsPromised<() => Promise<unknown>>

  constructor(count: number) {
    this.#queue = fastq.promise(async (task: () => Promise<unknown>) => task(), count)
  }

  get waitingCount(): number {
    return this.#queue.length()
  }

  async run<T>(task: () => Promise<T>): Promise<T> {
    return (await this.#queue.push(task)) as T
  }
}
