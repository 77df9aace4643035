/**
 * A worker thread that starts with its first job and exits when idle, because WebAssembly memory never shrinks otherwise. It
 * keeps the process alive only while a job runs.
 */
import { parentPort, Worker } from 'node:worker_threads'
import { assert } from '../../base/assert.ts'
import { WorkerLimitError, WorkerStarvedError, type WorkerThread } from '../worker.ts'

const IDLE_MS = 30_000
const CPU_CHECK_MS = 100

export interface JobLimits {
  /** A job that uses more CPU time is ended with its thread. */
  readonly cpuMs: number
  /** A job that takes longer than this, for whatever reason, is ended with its thread. */
  readonly timeoutMs: number
  readonly heapMiB: number
}

/** The version of Node if it cannot enforce `JobLimits`, or else null. Runtimes that imitate Node are not judged. */
export function findOutdatedNode(): string | null {
  const isNode = !('bun' in process.versions || 'deno' in process.versions)
  return isNode && !('cpuUsage' in Worker.prototype) ? process.versions.node : null
}

export class NodeWorker implements WorkerThread {
  readonly #limits: JobLimits | undefined
  readonly #locate: () => URL
  #worker: Worker | null = null
  #job: { readonly resolve: (result: unknown) => void; readonly reject: (error: Error) => void } | null = null
  #idleTimer: NodeJS.Timeout | undefined

  /** @param locate - Returns the thread's module, which calls `serveJobs`. */
  constructor(locate: () => URL, limits?: JobLimits) {
    this.#limits = limits
    this.#locate = locate
  }

  async run(job: unknown): Promise<unknown> {
    assert(this.#job === null, 'Cannot start a job: the worker thread is busy')
    clearTimeout(this.#idleTimer)
    const worker = (this.#worker ??= this.#start())
    worker.ref()
    const watchdog = this.#limits && this.#watch(worker, this.#limits)
    try {
      return await new Promise((resolve, reject) => {
        this.#job = { resolve, reject }
        worker.postMessage(job)
      })
    } finally {
      clearInterval(watchdog)
      this.#job = null
      worker.unref()
      this.#idleTimer = setTimeout(() => {
        this.#worker = null
        void worker.terminate()
      }, IDLE_MS).unref()
    }
  }

  #watch(worker: Worker, { cpuMs, timeoutMs }: JobLimits): NodeJS.Timeout {
    let startMs: number | undefined
    let usedMs = 0
    // The thread itself takes the reading, so no check waits for one. It fails only if the thread has ended, which `exit` reports.
    const measure = (): void =>
      void worker.cpuUsage().then(
        ({ user, system }) => {
          const totalMs = (user + system) / 1000
          usedMs = totalMs - (startMs ??= totalMs)
        },
        () => undefined,
      )
    const deadlineMs = performance.now() + timeoutMs
    measure()
    return setInterval(() => {
      const isOverLimit = usedMs > cpuMs
      if (!isOverLimit && performance.now() < deadlineMs) {
        measure()
        return
      }
      this.#worker = null
      void worker.terminate()
      this.#job?.reject(
        isOverLimit
          ? new WorkerLimitError(`takes more than ${cpuMs} ms of CPU time`)
          : new WorkerStarvedError(`The job has not finished after ${timeoutMs} ms`),
      )
    }, CPU_CHECK_MS)
  }

  #start(): Worker {
    // Start the worker without the process's Node flags: flags such as --input-type do not apply to its module.
    const resourceLimits = this.#limits === undefined ? {} : { maxOldGenerationSizeMb: this.#limits.heapMiB }
    const worker = new Worker(this.#locate(), { execArgv: [], resourceLimits })
    const fail = (error: Error): void => {
      if (this.#worker !== worker) return
      this.#worker = null
      const isOverLimit =
        this.#limits !== undefined && 'code' in error && error.code === 'ERR_WORKER_OUT_OF_MEMORY'
      this.#job?.reject(
        isOverLimit ? new WorkerLimitError(`takes more than ${this.#limits.heapMiB} MiB`) : error,
      )
    }
    worker.on('message', (result: unknown) => {
      if (this.#worker === worker) this.#job?.resolve(result)
    })
    worker.on('error', fail)
    worker.on('exit', (code) => fail(new Error(`The worker thread exited with code ${code}`)))
    return worker
  }
}

/** Handles jobs inside the worker thread. */
export function serveJobs(handle: (job: unknown) => Promise<unknown>): void {
  parentPort?.on('message', (job: unknown) => {
    handle(job).then(
      (result) => parentPort?.postMessage(result),
      (error: unknown) => {
        // Rethrow as an uncaught exception, which ends the thread and reaches `run` regardless of --unhandled-rejections.
        queueMicrotask(() => {
          throw error
        })
      },
    )
  })
}
