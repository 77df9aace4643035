/**
 * A simulated machine (`SimNode`) and one incarnation of the process on it (`SimProcess`).
 *
 * Nodes share nothing but the simulation. A crash ends the incarnation: its later events are ignored, calls
 * of its ports never complete, and its locks and connections are gone. The disk stays with the node.
 * `restart` begins the next incarnation with fresh ports.
 */
import { BufferPool } from '../../base/buffer-pool.ts'
import { assert } from '../../base/assert.ts'
import type { Cancel } from '../clock.ts'
import type { Env } from '../index.ts'
import type { LogFields, Logger } from '../logger.ts'
import type { PowerCutModes } from './disk-image.ts'
import type { SimEvent } from './event-heap.ts'
import type { Prng } from './prng.ts'
import { SimClock, SimTime } from './sim-clock.ts'
import { SimDisk } from './sim-disk.ts'
import { SimFileSystem } from './sim-files.ts'
import { SimObjectStore } from './sim-object-store.ts'
import type { Simulation } from './simulation.ts'
import { simCryptography } from './sim-crypto.ts'

/** The longest simulated turn of the event loop, which is about what a loaded broker spends in one. */
const TURN_MS_MAX = 0.1

export class SimProcess {
  readonly node: SimNode
  readonly generation: number
  /** The name of this process incarnation in traces. */
  readonly label: string
  isAlive = true
  /** Paths of the files that it has open, by handle. */
  readonly openFiles = new Map<object, string>()

  constructor(node: SimNode, generation: number) {
    this.node = node
    this.generation = generation
    this.label = `${node.name}#${generation}`
  }

  /**
   * Schedules an event of this incarnation. The event is dropped once the process has ended, and waits while
   * the node is paused.
   */
  schedule(delayMs: number, what: string, task: () => void, about = ''): Cancel {
    if (!this.isAlive) return () => undefined
    return this.node.simulation.schedule(delayMs, what, task, this, about)
  }
}

export class SimNode {
  readonly simulation: Simulation
  readonly name: string
  readonly disk: SimDisk
  /** Drift and jumps of this node's clock. */
  readonly time: SimTime
  /** The random stream for the node's fault decisions. */
  readonly faults: Prng
  /** The number of events that the node's processes have scheduled so far. */
  scheduledCount = 0
  readonly #turns: Prng
  #process: SimProcess
  #env: Env
  #isPaused = false
  #hasPower = true
  #held: SimEvent[] = []

  constructor(simulation: Simulation, name: string) {
    this.simulation = simulation
    this.name = name
    this.disk = new SimDisk(simulation, name)
    this.time = new SimTime(simulation)
    this.faults = simulation.stream(`faults of ${name}`)
    this.#turns = simulation.stream(`turns of ${name}`)
    this.#process = new SimProcess(this, 1)
    this.#env = this.#makeEnv()
  }

  /** The ports of the current incarnation, or of the last one while the node is down. */
  get env(): Env {
    return this.#env
  }

  get isUp(): boolean {
    return this.#process.isAlive
  }

  /** Whether the machine's kernel responds, regardless of whether the process is up. */
  get hasPower(): boolean {
    return this.#hasPower
  }

  /** Paths of the files that the current incarnation has open, for tests that look for leaks. */
  get openFiles(): readonly string[] {
    return [...this.#process.openFiles.values()]
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  get generation(): number {
    return this.#process.generation
  }

  /** kill -9: the process ends, its unsynced writes stay in the page cache (faults.md F-KILL). */
  crash(): void {
    this.#die('crash', true)
    this.disk.onProcessKilled()
  }

  /** Cuts the power. `modes` decides which unsynced data survives; by default the seed does (faults.md F-PWR). */
  powerCut(modes: PowerCutModes = {}): void {
    this.#die('power cut', false)
    this.disk.onPowerCut(modes)
  }

  /** Begins the next incarnation and returns its ports. */
  restart(): Env {
    assert(!this.isUp, `Cannot restart ${this.name}: it is up`)
    this.#hasPower = true
    this.#process = new SimProcess(this, this.#process.generation + 1)
    this.#note('restart')
    this.#env = this.#makeEnv()
    return this.#env
  }

  /** SIGSTOP or a stalled event loop: events wait until `resume`, then come in a burst (faults.md F-PAUSE). */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    const held = this.#held
    this.#held = []
    // Reschedule each as a separate event, a tiny step apart, so that their order is kept.
    held.forEach((event, index) => this.simulation.reschedule(event, index * 1e-6))
  }

  /** Keeps an event that came while the node was paused. */
  hold(event: SimEvent): void {
    this.#held.push(event)
  }

  /** Chooses a random duration for the current turn of the event loop. It is zero half the time. */
  drawTurnMs(): number {
    return Math.max(0, this.#turns.between(-TURN_MS_MAX, TURN_MS_MAX))
  }

  #note(what: string): void {
    this.simulation.trace.add(this.simulation.nowMs, { owner: this.#process.label, what, about: '' })
  }

  #die(how: string, isKill: boolean): void {
    if (!this.#process.isAlive) return
    this.#note(how)
    this.#process.isAlive = false
    this.#process.openFiles.clear()
    this.#hasPower = isKill
    this.#isPaused = false
    this.#held = []
    this.simulation.network.onProcessDied(this.#process, isKill)
  }

  #makeEnv(): Env {
    const process = this.#process
    const clock = new SimClock(process, this.time)
    BufferPool.of(clock).overwrites = true
    const storeRandom = this.simulation.stream(`bucket of ${process.label}`)
    return {
      clock,
      random: this.simulation.stream(`random of ${this.name}#${process.generation}`),
      cryptography: simCryptography(clock),
      files: new SimFileSystem(this.disk, process),
      network: this.simulation.network.portFor(process, clock),
      logger: namedLogger(process, this.simulation.logger),
      openObjectStore: (options) => new SimObjectStore(process, storeRandom, options),
      describeMachine: () => ({ name: this.name, namespace: '' }),
    }
  }
}

/** Adds the node and the virtual time; a dead process logs nothing. */
function namedLogger(process: SimProcess, logger: Logger): Logger {
  const at =
    (level: keyof Logger) =>
    (message: string, fields: LogFields = {}) => {
      if (!process.isAlive) return
      const { name, simulation } = process.node
      logger[level](message, { node: name, virtualMs: simulation.nowMs, ...fields })
    }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
