/**
 * The clock port over a browser's timers. `endOfTurn` posts a message through a `MessageChannel`, which is delivered right after
 * the pending events. A `setTimeout(0)` would be delayed by 4 ms when nested, and by a second in a background page.
 */
import { assert } from '../../base/assert.ts'
import type { Cancel, Clock } from '../clock.ts'

/** The longest delay that `setTimeout` supports. A longer one fires at once, in browsers as in Node (faults.md ND-5). */
const TIMER_MS_MAX = 2 ** 31 - 1

interface Port {
  onmessage: ((event: unknown) => void) | null
  postMessage(message: unknown): void
  close?(): void
  /** Present only on Node, where tests run this code and an open port keeps the process alive. */
  unref?(): void
  ref?(): void
}

/** The browser timer APIs that this clock uses. */
export interface BrowserTimers {
  setTimeout(task: () => void, delayMs: number): unknown
  clearTimeout(timer: unknown): void
  readonly performance: { now(): number }
  readonly Date: { now(): number }
  readonly MessageChannel: new () => { readonly port1: Port; readonly port2: Port }
}

export class BrowserClock implements Clock {
  readonly #timers: BrowserTimers
  #ports: { readonly port1: Port; readonly port2: Port } | null = null
  #turnTasks: (() => void)[] = []

  constructor(timers: BrowserTimers) {
    this.#timers = timers
  }

  wallTimeMs(): number {
    return this.#timers.Date.now()
  }

  monotonicMs(): number {
    return this.#timers.performance.now()
  }

  after(delayMs: number, task: () => void): Cancel {
    assert(delayMs >= 0, `A delay is 0 or more: got ${delayMs}`)
    const dueMs = this.monotonicMs() + delayMs
    let timer: unknown
    const wait = (leftMs: number) => {
      timer = this.#timers.setTimeout(onTimer, Math.min(Math.ceil(leftMs), TIMER_MS_MAX))
    }
    const onTimer = () => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) wait(leftMs)
      else task()
    }
    wait(delayMs)
    return () => this.#timers.clearTimeout(timer)
  }

  endOfTurn(task: () => void): void {
    this.#turnTasks.push(task)
    if (this.#turnTasks.length > 1) return
    this.#ports ??= this.#openPorts()
    this.#ports.port1.ref?.()
    this.#ports.port2.postMessage(null)
  }

  /** Uses a new channel each time, because Node delivers up to 1,000 messages of one port before it runs anything else. */
  nextTurn(task: () => void): void {
    const { port1, port2 } = new this.#timers.MessageChannel()
    port1.onmessage = () => {
      port1.close?.()
      task()
    }
    port2.postMessage(null)
  }

  #openPorts(): { readonly port1: Port; readonly port2: Port } {
    const channel = new this.#timers.MessageChannel()
    channel.port1.onmessage = () => {
      channel.port1.unref?.()
      this.#runTurnTasks()
    }
    return channel
  }

  #runTurnTasks(): void {
    const tasks = this.#turnTasks
    this.#turnTasks = []
    let count = 0
    try {
      for (const task of tasks) {
        count++
        task()
      }
    } finally {
      // If a task threw, run the remaining tasks in the next turn.
      for (const task of tasks.slice(count)) this.endOfTurn(task)
    }
  }
}
