/**
 * One broker of a `Cluster`, with the disk and injected faults that persist across its restarts.
 *
 * Power cuts and clock faults need `simulate()`: an in-memory disk has no unsynced data, and all brokers share
 * one clock.
 */
import { checkOptions } from '../client/check-options.ts'
import type { Broker } from '../server/broker.ts'
import type { Clock, Env, Random } from '../env/index.ts'
import { Gate, gatedClock } from '../env/memory/gate.ts'
import { gatedNetwork } from '../env/memory/gated-network.ts'
import type { Links } from '../env/memory/links.ts'
import { MemoryFileSystem } from '../env/memory/memory-file-system.ts'
import { RunningClock } from '../env/memory/running-clock.ts'
import {
  DiskFaultInjector,
  withDiskFaults,
  type DiskFailure,
  type DiskSlowness,
} from '../env/memory/disk-fault-injector.ts'
import { keepProcessAlive } from './keep-process-alive.ts'

/** `failed`: the broker stopped on an error. `down`: the test stopped or killed it. */
export type ClusterBrokerState = 'up' | 'paused' | 'failed' | 'down'

/** The parts of its cluster that a `ClusterBroker` needs. */
export interface MachineHost {
  start(machine: ClusterBroker): Promise<Broker>
  readonly links: Links
  /** Name of the broker that a URL leads to, or null. */
  nameOf(url: string): string | null
}

interface Ports {
  readonly clock: Clock
  readonly random: Random
}

/** A broker of a `Cluster`. */
export class ClusterBroker {
  readonly nodeId: number
  /** The broker's name in `partition`, `cut` and `delay`, such as `b1` for broker 1. */
  readonly name: string
  readonly #host: MachineHost
  readonly #files: MemoryFileSystem
  readonly #gate: Gate
  readonly #disk: DiskFaultInjector
  #broker: Broker | null = null
  #failure: Error | null = null

  /** @internal */
  constructor(nodeId: number, ports: Ports, host: MachineHost) {
    this.nodeId = nodeId
    this.name = `b${nodeId}`
    this.#host = host
    this.#files = new MemoryFileSystem(ports)
    this.#gate = new Gate(ports.clock)
    this.#disk = new DiskFaultInjector({ ...ports, gate: this.#gate })
  }

  /** The running broker, or null while it is stopped. */
  get broker(): Broker | null {
    return this.#broker
  }

  /**
   * The in-memory disk, which also holds topics with `durability=memory`.
   *
   * @internal
   */
  get files(): MemoryFileSystem {
    return this.#files
  }

  get state(): ClusterBrokerState {
    if (this.#broker === null) return this.#failure === null ? 'down' : 'failed'
    return this.#gate.isShut ? 'paused' : 'up'
  }

  /** True if the broker is up or paused. */
  get isRunning(): boolean {
    return this.#broker !== null
  }

  /** The error that stopped the broker, or null. */
  get failure(): Error | null {
    return this.#failure
  }

  /** Wraps an environment so that it applies this broker's injected faults. @internal */
  adapt(env: Env): Env {
    const { links } = this.#host
    const network = links.networkOf(this.name, env.network, (url) => this.#host.nameOf(url))
    return {
      ...env,
      clock: gatedClock(new RunningClock(env.clock), this.#gate),
      files: withDiskFaults(env.files, this.#disk),
      network: gatedNetwork(network, this.#gate),
    }
  }

  /** Starts the broker unless it is running. Resolves when it is ready. */
  async start(): Promise<void> {
    if (this.#broker !== null) return
    this.#failure = null
    const broker = await keepProcessAlive(this.#host.start(this))
    this.#broker = broker
    void broker.stopped.then((error) => {
      if (this.#broker !== broker) return
      this.#broker = null
      this.#failure = error
    })
  }

  /** Performs a controlled shutdown, which transfers leaderships first. A paused broker is resumed for it. */
  async stop(): Promise<void> {
    await this.close(true)
  }

  /** Crashes the broker: its connections close, and its files stay as they are. */
  async kill(): Promise<void> {
    const broker = this.#broker
    this.#broker = null
    this.#failure = null
    if (broker === null) return
    const killed = broker.kill()
    this.#gate.openForTheEnd()
    await keepProcessAlive(this.#disk.whileDying(killed))
  }

  /** Restarts the broker from its disk, stopping it first if necessary. Resolves when it is ready. */
  async restart(): Promise<void> {
    await this.stop()
    await this.start()
  }

  /**
   * Pauses the broker, like `SIGSTOP` or a long garbage collection. Timers, messages and disk completions wait for
   * `resume`. Work begun in the current event loop turn still finishes.
   */
  pause(): void {
    this.#gate.shut()
  }

  resume(): void {
    this.#gate.open()
  }

  /** Slows disk operations, by default to a hundred times the latency of a healthy disk. */
  slowDisk(slowness: DiskSlowness = {}): void {
    checkOptions('the options of slowDisk', slowness, { readMs: true, writeMs: true, syncMs: true })
    this.#disk.slow(slowness)
  }

  /** Makes disk operations hang until `healDisk`. */
  stallDisk(): void {
    this.#disk.stall()
  }

  /** Limits the free disk space to `freeBytes`. Deleting files frees space. */
  fullDisk(freeBytes = 0): void {
    this.#disk.freeBytes = freeBytes
  }

  /** Makes disk operations fail. After a failed write or sync, the broker stops using the disk until it restarts. */
  failDisk(failure: DiskFailure = {}): void {
    checkOptions('the options of failDisk', failure, { operations: true, topic: true, once: true })
    this.#disk.fail(failure)
  }

  /** Removes the faults of `slowDisk`, `stallDisk`, `fullDisk` and `failDisk`. */
  healDisk(): void {
    this.#disk.heal()
  }

  /**
   * Stops the broker.
   *
   * @param handsOver - Whether to transfer leaderships first.
   */
  async close(handsOver: boolean): Promise<void> {
    const broker = this.#broker
    this.#broker = null
    this.#failure = null
    this.#gate.open()
    if (!handsOver) this.#disk.heal()
    if (broker !== null) await keepProcessAlive(broker.close({ handsOver }))
  }
}
