/**
 * A worker thread that starts with its first job and exits when idle, which returns its memory: that of WebAssembly never
 * shrinks. It keeps the process alive only while a job runs.
 */
import { parentPort, Worker } from 'node:worker_threads'
import { assert } from '../../base/assert.ts'
import { WorkerLimitError } from '../worker.ts'
import type { WorkerThread } from '../worker.ts'

const IDLE_MS = 30_000

export interface JobLimits {
  /** A job that exceeds it is ended with its thread. Time in which the machine runs other processes counts too. */
  readonly timeoutMs: number
  readonly heapMiB: number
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
    const timeoutMs = this.#limits?.timeoutMs
    const expire = (): void => {
      this.#worker = null
      void worker.terminate()
      this.#job?.reject(new WorkerLimitError(`takes more than ${timeoutMs!} ms`))
    }
    const deadline = timeoutMs === undefined ? undefined : setTimeout(expire, timeoutMs)
    try {
      return await new Promise((resolve, reject) => {
        this.#job = { resolve, reject }
        worker.postMessage(job)
      })
    } finally {
      clearTimeout(deadline)
      this.#job = null
      worker.unref()
      this.#idleTimer = setTimeout(() => {
        this.#worker = null
        void worker.terminate()
      }, IDLE_MS).unref()
    }
  }

  #start(): Worker {
    // Flags of the host, such as --input-type, do not apply to this module.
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
        // Ends the thread and reaches `run`, whatever --unhandled-rejections is set to.
        queueMicrotask(() => {
          throw error
        })
      },
    )
  })
}
