/**
 * The deterministic simulation: nodes, their disks, clocks and links under one scheduler with virtual time. A run
 * is a function of its seed (docs/development/simulation.md, faults.md 7).
 *
 * Each step takes the earliest event, sets the virtual time, runs the event, and lets the resulting promise chains settle. It
 * then runs the deferred tasks (`putOff`), lets those settle, and runs the checks. Promise jobs have a fixed order, and the event
 * heap decides everything that is nondeterministic in production: timers, and disk and network completions.
 *
 * The real `setImmediate` below is how promise chains settle: it runs when the microtask queue is empty, however long the
 * chains were, and its own order against other real events does not matter because nothing else real is awaited inside a
 * simulation. A microtask of our own could not tell that the others are done. Between two immediates of one turn of Node's
 * event loop the microtasks settle as well, so many immediates are queued at a time, and share the cost of one turn.
 */
import { assert, broken } from '../../base/assert.ts'
import type { Cancel } from '../clock.ts'
import type { Env } from '../index.ts'
import { silentLogger, type Logger } from '../logger.ts'
import { EventHeap, type SimEvent } from './event-heap.ts'
import { Prng } from './prng.ts'
import { SimBucket } from './sim-bucket.ts'
import { SimNetwork } from './sim-network.ts'
import { SimNode, type SimProcess } from './sim-node.ts'
import { formatLabel, Trace } from './trace.ts'
import { isLoadingModule } from '../../base/module-loads.ts'

export interface SimulationOptions {
  readonly seed: number | string
  /** Keeps every trace line, for comparing two runs; the hash is always kept. */
  readonly keepsTrace?: boolean
  /** Gets what the nodes log; the default drops it. */
  readonly logger?: Logger
  /** Wall clock of every node at the start, ms since the Unix epoch. */
  readonly startWallMs?: number
  /** The number of events after which a run is considered endless, and fails. */
  readonly eventsMax?: number
}

/** The first instant of 2026, UTC. */
const START_WALL_MS = 1_767_225_600_000
const EVENTS_MAX = 20_000_000
/** How many simulated events run in one turn of the real event loop, so that they share the turn's cost. */
const EVENTS_PER_TURN = 32

/** Thrown by a run that cannot end: nothing left to do, or too many events. */
export class SimulationError extends Error {
  override readonly name = 'SimulationError'
  readonly code = 'SIMULATION_STUCK'
}

export class Simulation {
  readonly seed: number | string
  readonly trace: Trace
  readonly logger: Logger
  readonly startWallMs: number
  /** The random stream for the test's own use. The adapters have separate streams. */
  readonly workload: Prng
  readonly network: SimNetwork
  /** The object storage of all nodes. */
  readonly bucket = new SimBucket()
  /**
   * Invariant checks that run after every event, once its promises have settled. A check must not change state or consume random
   * values. It throws to fail the run.
   */
  readonly checks: (() => void)[] = []
  /**
   * The node whose code ran in the last event, or null if it was not a single node's. A check can use it to look only at what may
   * have changed.
   */
  actor: SimNode | null = null

  readonly #heap = new EventHeap()
  readonly #scheduling: Prng
  readonly #nodes = new Map<string, SimNode>()
  readonly #eventsMax: number
  #nowMs = 0
  #eventCount = 0
  #scheduledCount = 0
  #isRunning = false
  /** An event has happened and the checks have not run since. */
  #hasHappened = false
  #putOff: { readonly process: SimProcess; readonly what: string; readonly task: () => void }[] = []

  constructor(options: SimulationOptions) {
    this.seed = options.seed
    this.trace = new Trace(options.keepsTrace ?? false)
    this.logger = options.logger ?? silentLogger
    this.startWallMs = options.startWallMs ?? START_WALL_MS
    this.#eventsMax = options.eventsMax ?? EVENTS_MAX
    this.workload = this.stream('workload')
    this.#scheduling = this.stream('scheduling')
    this.network = new SimNetwork(this)
  }

  /** True time in virtual ms since the start; what a node's clock shows may differ. */
  get nowMs(): number {
    return this.#nowMs
  }

  get eventCount(): number {
    return this.#eventCount
  }

  get nodes(): Iterable<SimNode> {
    return this.#nodes.values()
  }

  /** Creates a random stream that depends only on the seed and `salt`. */
  stream(salt: string): Prng {
    return new Prng(this.seed, salt)
  }

  /** The node of that name; the first call creates it, running and with an empty disk. */
  node(name: string): SimNode {
    let node = this.#nodes.get(name)
    if (node === undefined) {
      node = new SimNode(this, name)
      this.#nodes.set(name, node)
    }
    return node
  }

  /** The scheduled events that can still run, for tests that look for leaks. */
  *pending(): IterableIterator<{ readonly timeMs: number; readonly label: string }> {
    for (const event of this.#heap.events())
      if (event.task !== null && event.process?.isAlive !== false)
        yield { timeMs: event.timeMs, label: formatLabel(event) }
  }

  findNode(name: string): SimNode | null {
    return this.#nodes.get(name) ?? null
  }

  /** The ports of the current incarnation of a node. */
  env(name: string): Env {
    return this.node(name).env
  }

  /**
   * Puts an event on the heap, at least `delayMs` from now.
   *
   * @param what - The event's name in the trace; `about` names its subject. Prefer constant strings, because each new one must be hashed.
   * @param process - The incarnation whose code the event runs. The event is dropped once that process has
   *   ended, and waits while it is paused.
   */
  schedule(
    delayMs: number,
    what: string,
    task: () => void,
    process: SimProcess | null = null,
    about = '',
  ): Cancel {
    const event = this.#push(delayMs, what, task, process, about)
    return () => {
      event.task = null
    }
  }

  /** Lets an event that was held while its process was paused happen after all, `delayMs` from now. */
  reschedule(event: SimEvent, delayMs: number): void {
    if (event.task === null) return
    const { what, process, about } = event
    // Call through the original event, so that the `Cancel` function that was returned for it still works.
    this.#push(delayMs, what, () => event.task?.(), process, about)
  }

  #push(
    delayMs: number,
    what: string,
    task: () => void,
    process: SimProcess | null,
    about: string,
  ): SimEvent {
    if (!(delayMs >= 0)) broken(`An event lies in the future: ${what} in ${delayMs} ms`)
    const event: SimEvent = {
      timeMs: this.#nowMs + delayMs,
      tie: this.#scheduling.uint32(),
      sequence: this.#scheduledCount++,
      owner: process === null ? '' : process.label,
      what,
      about,
      process,
      task,
    }
    this.#heap.push(event)
    if (process !== null) process.node.scheduledCount++
    return event
  }

  /** Defers a task to the end of the current event, after its promises have settled. The task does not count as a separate event. */
  putOff(process: SimProcess, what: string, task: () => void): void {
    this.#putOff.push({ process, what, task })
  }

  /** Runs all events up to virtual time `untilMs` and leaves the time there. */
  async run(untilMs: number): Promise<void> {
    await this.#drive(() => {
      if ((this.#heap.peek()?.timeMs ?? Infinity) <= untilMs) return false
      this.#nowMs = Math.max(this.#nowMs, untilMs)
      return true
    })
  }

  /**
   * Runs until the promise has settled, or the predicate holds after an event.
   *
   * @param limitMs - Virtual ms from now after which the goal counts as missed.
   * @throws {SimulationError} If it is missed, or if there is nothing left to do. @throws what the promise rejects with.
   */
  async runUntil<T>(goal: Promise<T> | (() => boolean), limitMs = Infinity): Promise<T> {
    const endMs = this.#nowMs + limitMs
    if (typeof goal === 'function') {
      await this.#drive(() => goal() || this.#failAt(endMs))
      return undefined as T
    }
    let isSettled = false
    const markSettled = () => {
      isSettled = true
    }
    goal.then(markSettled, markSettled)
    await this.#drive(() => isSettled || this.#failAt(endMs))
    return goal
  }

  /** @throws {SimulationError} If an unmet goal cannot be met by `endMs`, because no event is scheduled before then. */
  #failAt(endMs: number): false {
    const next = this.#heap.peek()
    if (next === null)
      throw new SimulationError(`Cannot finish seed ${this.seed}: nothing is left to do, the goal is not met`)
    if (next.timeMs > endMs)
      throw new SimulationError(
        `Cannot finish seed ${this.seed}: the goal is not met by ${endMs.toFixed(3)} ms`,
      )
    return false
  }

  /** Runs events one at a time, letting promises settle in between, until `isOver` holds or something throws. */
  async #drive(isOver: () => boolean): Promise<void> {
    // Only one run may be active: two loops over the same event heap would interleave according to real time, which is not deterministic.
    assert(!this.#isRunning, 'One run of a simulation at a time')
    this.#isRunning = true
    try {
      await new Promise<void>((resolve, reject) => {
        let waiting = 1
        let hasEnded = false
        const turn = () => {
          if (hasEnded) return
          if (isLoadingModule()) {
            setImmediate(turn)
            return
          }
          try {
            if (this.#putOff.length > 0) this.#doPutOff()
            else {
              if (this.#hasHappened) {
                this.#hasHappened = false
                for (const check of this.checks) check()
              }
              hasEnded = this.#advance(isOver)
            }
          } catch (error) {
            hasEnded = true
            reject(error instanceof Error ? error : new Error(String(error)))
            return
          }
          if (hasEnded) {
            resolve()
            return
          }
          setImmediate(turn)
          if (waiting === EVENTS_PER_TURN) return
          waiting++
          setImmediate(turn)
        }
        setImmediate(turn)
      })
    } finally {
      this.#isRunning = false
    }
  }

  #doPutOff(): void {
    const all = this.#putOff
    this.#putOff = []
    if (!this.#hasHappened) this.actor = null
    this.#hasHappened = true
    for (const { process, what, task } of all) {
      const { node } = process
      if (this.actor !== node) this.actor = null
      if (node.isPaused) process.schedule(0, what, task)
      else if (process.isAlive) task()
    }
  }

  /** Steps until an event has happened. Returns true if `isOver` holds before any event does. */
  #advance(isOver: () => boolean): boolean {
    while (!this.#hasHappened) {
      if (isOver()) return true
      this.#step()
    }
    return false
  }

  /** Takes the next event and runs it, unless it was cancelled, or its process has ended or is paused. */
  #step(): void {
    const event = this.#heap.pop()!
    const { task, process } = event
    if (task === null) return
    if (process !== null) {
      if (!process.isAlive) return
      if (process.node.isPaused) {
        process.node.hold(event)
        return
      }
    }
    this.#eventCount++
    if (this.#eventCount > this.#eventsMax) {
      throw new SimulationError(
        `Cannot finish seed ${this.seed}: more than ${this.#eventsMax} events, the last ${formatLabel(event)}`,
      )
    }
    this.#nowMs = event.timeMs
    this.trace.add(event.timeMs, event)
    this.actor = process === null ? null : process.node
    this.#hasHappened = true
    task()
  }
}
