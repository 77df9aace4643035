/**
 * The clock port on Cloudflare's workerd, where a timer belongs to the request that started it and may end with it. A client that
 * is kept between requests would then wait forever. So the tasks are kept here, and each request that uses the clock starts a
 * timer of its own for them.
 */
import type { Cancel, Clock } from '../clock.ts'
import type { BrowserTimers } from './browser-clock.ts'

/**
 * The longest delay of one workerd timer, in ms. It is short because timers are never cleared: a timer's ID is valid only within
 * the request that started it.
 */
const TIMER_MS_MAX = 1000

/**
 * An object that belongs to one workerd request, and throws when another request uses it. The clock uses one to tell which
 * request is running.
 */
interface RequestBound {
  readonly readyState: number
}

export type WebSocketPairConstructor = new () => { readonly 0: RequestBound }

interface Request {
  readonly marker: RequestBound
  /** When this request's next timer fires, on the monotonic clock. */
  wakesAtMs: number
}

export class WorkerdClock implements Clock {
  readonly #timers: BrowserTimers
  readonly #WebSocketPair: WebSocketPairConstructor
  readonly #tasks = new Set<{ readonly dueMs: number; readonly run: () => void }>()
  /** The request that used the clock last. */
  #request: Request | null = null

  constructor(timers: BrowserTimers, WebSocketPair: WebSocketPairConstructor) {
    this.#timers = timers
    this.#WebSocketPair = WebSocketPair
  }

  wallTimeMs(): number {
    this.#resume()
    return this.#timers.Date.now()
  }

  monotonicMs(): number {
    this.#resume()
    return this.#timers.performance.now()
  }

  after(delayMs: number, run: () => void): Cancel {
    const task = { dueMs: this.monotonicMs() + delayMs, run }
    this.#tasks.add(task)
    this.#wakeAt(task.dueMs)
    return () => void this.#tasks.delete(task)
  }

  endOfTurn(task: () => void): void {
    this.after(0, task)
  }

  /**
   * Starts a timer in the current workerd request if tasks are pending and this request has no timer yet. Even a caller that only
   * reads the time may be waiting for a task whose timer ended with an earlier request.
   */
  #resume(): void {
    if (this.#tasks.size > 0 && this.#findRequest() === null) this.#wakeAt(0)
  }

  #findRequest(): Request | null {
    try {
      return this.#request?.marker.readyState === undefined ? null : this.#request
    } catch {
      return null // Using the stored marker object threw, which shows that a different workerd request is running now.
    }
  }

  #wakeAt(dueMs: number): void {
    const request = this.#findRequest() ?? { marker: new this.#WebSocketPair()[0], wakesAtMs: Infinity }
    this.#request = request
    if (request.wakesAtMs <= dueMs) return
    const nowMs = this.#timers.performance.now()
    const delayMs = Math.min(Math.max(0, Math.ceil(dueMs - nowMs)), TIMER_MS_MAX)
    const wakesAtMs = (request.wakesAtMs = Math.min(dueMs, nowMs + delayMs))
    this.#timers.setTimeout(() => {
      if (request.wakesAtMs === wakesAtMs) request.wakesAtMs = Infinity
      this.#request = request
      this.#runDueTasks()
    }, delayMs)
  }

  #runDueTasks(): void {
    const nowMs = this.#timers.performance.now()
    const due = [...this.#tasks].filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs)
    try {
      for (const task of due) if (this.#tasks.delete(task)) task.run()
    } finally {
      // Schedule the remaining tasks even if one has thrown.
      const nextMs = [...this.#tasks].reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Infinity)
      if (this.#tasks.size > 0) this.#wakeAt(nextMs)
    }
  }
}
