/**
 * Pauses an emulated process that runs inside this one. All its external events (timers, messages, completed
 * disk operations) pass through its gate. While the gate is shut, the events wait. Afterwards they are
 * delivered in order, one per turn.
 *
 * Work that the process has begun in the current turn runs to its end, and all emulated processes share one
 * thread. A pause therefore does not model a lack of CPU time.
 */
import type { Clock } from '../clock.ts'

export class Gate {
  readonly #clock: Pick<Clock, 'after'>
  #isShut = false
  #isDraining = false
  #held: { readonly run: () => void; readonly isMessage: boolean }[] = []

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  get isShut(): boolean {
    return this.#isShut
  }

  /**
   * Runs an event now, or queues it while the gate is shut. @param isMessage - The event comes over a connection, so it is
   * dropped if the process ends.
   */
  pass(run: () => void, isMessage = false): void {
    if (this.#isShut || this.#held.length > 0) this.#held.push({ run, isMessage })
    else run()
  }

  shut(): void {
    this.#isShut = true
  }

  open(): void {
    this.#isShut = false
    this.#drain()
  }

  /** Stops holding back the events of an emulated process that is ending, and drops its queued network messages. */
  openForTheEnd(): void {
    this.#held = this.#held.filter(({ isMessage }) => !isMessage)
    this.open()
  }

  /** Delivers the queued events, one per turn, so that the promises of each settle before the next. */
  #drain(): void {
    if (this.#isDraining || this.#isShut || this.#held.length === 0) return
    this.#isDraining = true
    this.#clock.after(0, () => {
      this.#isDraining = false
      if (this.#isShut) return
      this.#held.shift()?.run()
      this.#drain()
    })
  }
}

/**
 * The clock of a process that may be paused: its timers wait while it is. Time keeps passing during the
 * pause.
 */
export function gatedClock(clock: Clock, gate: Gate): Clock {
  return {
    wallTimeMs: () => clock.wallTimeMs(),
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, task) => {
      let isCancelled = false
      const cancel = clock.after(delayMs, () =>
        gate.pass(() => {
          if (!isCancelled) task()
        }),
      )
      return () => {
        isCancelled = true
        cancel()
      }
    },
    endOfTurn: (task) => clock.endOfTurn(() => gate.pass(task)),
  }
}
