/**
 * An open loop: calls are made when they are due, at a fixed rate, whatever became of those before. Between them the process
 * sleeps, so that the cores belong to what is measured, as they would beside a real program. A thread wakes it a little before a
 * call is due (`metronome.ts`), since timers of the event loop are exact to a millisecond only; from there on the loop turns, so
 * that what is late is what the machine could not do in time.
 *
 * The thread is there before the first call is due: its start would take the processor from what is measured.
 */
/// <reference lib="es2024.sharedmemory" />
import { extname } from 'node:path'
import { Worker } from 'node:worker_threads'

/** So long before a call is due the process is awake. Waking takes some 50 µs on an idle machine. */
const AHEAD_MS = 0.1
/** Between `start` and the first call. */
const LEAD_MS = 20

export class Pace {
  readonly #metronome: Metronome
  readonly #intervalMs: number
  /** When the first call is due, on the clock of `performance.now()`. */
  readonly startMs = performance.now() + LEAD_MS

  private constructor(metronome: Metronome, ratePerSecond: number) {
    this.#metronome = metronome
    this.#intervalMs = 1e3 / ratePerSecond
  }

  /** Resolves shortly before the first call is due. */
  static async start(ratePerSecond: number): Promise<Pace> {
    return new Pace(await Metronome.start(), ratePerSecond)
  }

  dueMs(index: number): number {
    return this.startMs + index * this.#intervalMs
  }

  /** Calls `send` for every index below `count` when it is due, all that are due in one turn. Once only. */
  async run(count: number, send: (index: number) => void): Promise<void> {
    try {
      for (let next = 0; next < count;) {
        while (next < count && this.dueMs(next) <= performance.now()) send(next++)
        if (next < count) await this.approach(next)
      }
    } finally {
      await this.stop()
    }
  }

  /** For a loop of the caller's own: lets the event loop turn, and sleeps until just before `index` is due. */
  approach(index: number): Promise<void> {
    return this.#metronome.sleepUntil(this.dueMs(index) - AHEAD_MS)
  }

  /** Ends the thread. `run` does so itself. */
  stop(): Promise<void> {
    return this.#metronome.stop()
  }
}

class Metronome {
  readonly #memory = new SharedArrayBuffer(16)
  readonly #counts = new Int32Array(this.#memory, 0, 2)
  readonly #dueMs = new Float64Array(this.#memory, 8, 1)
  readonly #thread = new Worker(new URL(`./metronome${extname(import.meta.url)}`, import.meta.url), {
    workerData: this.#memory,
  })
  #wokenCount = 0

  /** Resolves when the thread runs. */
  static async start(): Promise<Metronome> {
    const metronome = new Metronome()
    await metronome.#woken()
    return metronome
  }

  /** Resolves at `dueMs` of this thread's clock or soon after; in the next turn of the loop if that has passed. */
  async sleepUntil(dueMs: number): Promise<void> {
    if (dueMs <= performance.now()) {
      await new Promise((resolve) => setImmediate(resolve))
      return
    }
    this.#dueMs[0] = performance.timeOrigin + dueMs
    Atomics.add(this.#counts, 0, 1)
    Atomics.notify(this.#counts, 0)
    await this.#woken()
  }

  async stop(): Promise<void> {
    await this.#thread.terminate()
  }

  async #woken(): Promise<void> {
    const waiting = Atomics.waitAsync(this.#counts, 1, this.#wokenCount++)
    if (waiting.async) await waiting.value
  }
}
