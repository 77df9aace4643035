/**
 * Processes that execute runs: each one run at a time, and after some hundred a fresh one takes its place, so that memory stays
 * bounded and no run depends on thousands before it. One that dies or stands still costs the run that it was at.
 */
import { fork, type ChildProcess } from 'node:child_process'
import { lostRun, type RunSummary, type RunTask } from './run-messages.ts'

export interface PoolOptions {
  /** How many processes at once. */
  readonly jobs: number
  /** What they run. */
  readonly workerPath: string
  readonly runsPerProcess?: number
  /** A run that takes longer, in real ms, stands still. */
  readonly runMsMax?: number
}

const RUNS_PER_PROCESS = 300
/** A run takes a second or two; on a machine that others use, ten times that. */
const RUN_MS_MAX = 180_000
/** A run allocates many short-lived objects. These flags save a sixth of its time compared with a 32 MB young generation. */
const NODE_FLAGS = [
  '--enable-source-maps',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=600',
  '--no-flush-bytecode',
]

interface Job {
  readonly task: RunTask
  readonly resolve: (summary: RunSummary) => void
}

class Worker {
  readonly process: ChildProcess
  runs = 0
  job: Job | null = null
  timer: NodeJS.Timeout | null = null

  constructor(child: ChildProcess) {
    this.process = child
  }
}

export class RunPool {
  readonly #options: Required<PoolOptions>
  readonly #idle: Worker[] = []
  readonly #all = new Set<Worker>()
  readonly #waiting: Job[] = []
  #isClosed = false

  constructor(options: PoolOptions) {
    this.#options = { runsPerProcess: RUNS_PER_PROCESS, runMsMax: RUN_MS_MAX, ...options }
  }

  /** Executes a run as soon as a process is free; those that were asked for first come first. */
  run = (task: RunTask): Promise<RunSummary> => {
    if (this.#isClosed) return Promise.resolve(lostRun(task, 'The run has ended'))
    return new Promise((resolve) => {
      this.#waiting.push({ task, resolve })
      this.#assign()
    })
  }

  /** Ends all processes. Runs under way are lost. */
  close(): void {
    this.#isClosed = true
    for (const { task, resolve } of this.#waiting.splice(0)) resolve(lostRun(task, 'The run has ended'))
    for (const worker of [...this.#all]) this.#retire(worker, 'The run has ended')
  }

  #assign(): void {
    while (this.#waiting.length > 0) {
      const worker = this.#idle.pop() ?? (this.#all.size < this.#options.jobs ? this.#start() : null)
      if (worker === null) return
      const job = this.#waiting.shift()!
      worker.job = job
      worker.runs++
      worker.timer = setTimeout(() => {
        const seconds = this.#options.runMsMax / 1000
        this.#retire(worker, `S5: the run has not ended within ${seconds} s of real time`)
      }, this.#options.runMsMax)
      worker.process.send(job.task)
    }
  }

  #start(): Worker {
    const child = fork(this.#options.workerPath, {
      serialization: 'advanced', // Maps and Sets as they are
      execArgv: NODE_FLAGS,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    const worker = new Worker(child)
    this.#all.add(worker)
    child.on('message', (summary: RunSummary) => this.#finish(worker, summary))
    child.on('error', (error) => this.#retire(worker, `S4: the process of the run failed: ${error.message}`))
    child.on('exit', (code, signal) =>
      this.#retire(worker, `S4: the process of the run ended with ${signal ?? `code ${code}`}`),
    )
    return worker
  }

  #finish(worker: Worker, summary: RunSummary): void {
    const { job } = worker
    if (job === null) return
    worker.job = null
    clearTimeout(worker.timer!)
    if (worker.runs >= this.#options.runsPerProcess) this.#retire(worker, '')
    else if (!this.#isClosed) this.#idle.push(worker)
    job.resolve(summary)
    this.#assign()
  }

  /** Ends a process; its run, if it is at one, is lost for this reason. */
  #retire(worker: Worker, why: string): void {
    if (!this.#all.delete(worker)) return
    const index = this.#idle.indexOf(worker)
    if (index >= 0) this.#idle.splice(index, 1)
    if (worker.timer !== null) clearTimeout(worker.timer)
    worker.process.kill('SIGKILL')
    const { job } = worker
    worker.job = null
    job?.resolve(lostRun(job.task, why))
    if (!this.#isClosed) this.#assign()
  }
}
