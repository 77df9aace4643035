/** A broker in a simulated world, with the faults that a test can inject into it and its machine. */
import {
  failing,
  SLOW_DISK,
  type DiskFailure,
  type DiskOperation,
  type DiskSlowness,
} from '../env/memory/disk-fault-injector.ts'
import type { PowerCutModes } from '../env/sim/disk-image.ts'
import { USUAL_LATENCY, type DiskOperationKind } from '../env/sim/sim-disk.ts'
import type { Host } from './sim-host.ts'
import type { SimCluster } from './sim-cluster.ts'
import type { VirtualTime } from './virtual-time.ts'
import { WorldError, checkNumber } from './world-error.ts'

/** `up`: it serves. `starting`: it waits for the rest of the cluster. `failed`: it stopped by itself. `down`: killed. */
export type BrokerState = 'up' | 'starting' | 'paused' | 'failed' | 'down'

const VOLUME_BYTES = 2 ** 40

const KINDS: Readonly<Record<DiskOperation, readonly DiskOperationKind[]>> = {
  read: ['read'],
  write: ['create', 'append', 'truncate'],
  sync: ['sync', 'sync-directory'],
}

export class WorldBroker {
  readonly nodeId: number
  /** The name of the broker's machine: `b1` for broker 1. */
  readonly name: string
  readonly #cluster: SimCluster
  readonly #host: Host
  readonly #time: VirtualTime
  #healers: (() => void)[] = []

  /** @internal */
  constructor(cluster: SimCluster, host: Host, time: VirtualTime) {
    this.nodeId = host.id
    this.name = host.name
    this.#cluster = cluster
    this.#host = host
    this.#time = time
  }

  get state(): BrokerState {
    const { node, broker, failure } = this.#host
    if (!node.isUp) return 'down'
    if (node.isPaused) return 'paused'
    if (broker !== null) return 'up'
    return failure === null ? 'starting' : 'failed'
  }

  /** Whether it serves, or would if it were not paused. */
  get isRunning(): boolean {
    return this.#host.broker !== null
  }

  /** Why it stopped by itself, or could not start; null if it did not. */
  get failure(): Error | null {
    return this.#host.failure
  }

  /** Kills the process as `kill -9` does: connections are reset and the page cache survives. */
  kill(): void {
    this.#time.checkOpen()
    this.#cluster.kill(this.#host, 'crash')
  }

  /**
   * Cuts the power: connections stall, and unsynced data is lost according to `modes`.
   *
   * @param modes - Default: chosen by the seed.
   */
  powerCut(modes: PowerCutModes = {}): void {
    this.#time.checkOpen()
    this.#cluster.kill(this.#host, 'power cut', modes)
  }

  /** Transfers leadership and shuts down. Resolves when the broker has stopped. */
  async stop(): Promise<void> {
    await this.#time.run(() => this.#cluster.end(this.#host, 'close'))
  }

  /**
   * Restarts the broker on its disk, stopping it cleanly first if it is running. Resolves when it is ready. That needs a
   * majority of the brokers, so restart several together with `Promise.all`.
   *
   * @throws The startup error, such as a `LogError` for a corrupt disk, or `WORLD_TIMED_OUT`.
   */
  async restart(): Promise<void> {
    const { node, broker } = this.#host
    await this.#time.run(async () => {
      if (broker !== null && !node.isPaused) await this.#cluster.end(this.#host, 'close')
      await this.#cluster.revive(this.#host)
    })
  }

  /** Suspends the process as `SIGSTOP` does. Events queue until `resume`. */
  pause(): void {
    this.#time.checkOpen()
    this.#host.node.pause()
  }

  resume(): void {
    this.#time.checkOpen()
    this.#host.node.resume()
  }

  /** Slows the disk, by default a hundredfold. */
  slowDisk({ readMs, writeMs, syncMs }: DiskSlowness = {}): void {
    this.#host.node.disk.latency = {
      ...USUAL_LATENCY,
      read: checkRange('readMs', readMs ?? SLOW_DISK.readMs),
      write: checkRange('writeMs', writeMs ?? SLOW_DISK.writeMs),
      sync: checkRange('syncMs', syncMs ?? SLOW_DISK.syncMs),
    }
  }

  /** Stalls the disk: operations neither complete nor fail. */
  stallDisk(): void {
    this.#host.node.disk.stall()
  }

  /** Limits free disk space to `freeBytes`. Removing files frees more. */
  fullDisk(freeBytes = 0): void {
    this.#host.node.disk.freeBytes = checkNumber('freeBytes', freeBytes, 0, VOLUME_BYTES)
  }

  /** Makes disk operations fail. After a failed write or sync, the broker stops until it is restarted. */
  failDisk(failure: DiskFailure = {}): void {
    const fails = failing(failure)
    for (const operation of ['read', 'write', 'sync'] as const)
      for (const kind of KINDS[operation])
        this.#healers.push(
          this.#host.node.disk.fail({ kind, isSticky: true, path: (path) => fails(operation, path) }),
        )
  }

  /** Reverts `slowDisk`, `stallDisk`, `fullDisk` and `failDisk`. */
  healDisk(): void {
    const { disk } = this.#host.node
    disk.latency = USUAL_LATENCY
    disk.freeBytes = VOLUME_BYTES
    disk.unstall()
    for (const heal of this.#healers) heal()
    this.#healers = []
  }

  /** Erases the disk. The broker must be down. */
  wipeDisk(): void {
    if (this.#host.node.isUp)
      throw new WorldError(
        'WORLD_BAD_ARGUMENT',
        `Cannot wipe the disk of broker ${this.nodeId}: it is ${this.state}; call kill() first`,
      )
    this.#cluster.wipe(this.#host)
  }

  /** Moves the machine's wall clock by `ms`, backwards if negative. Timers are not affected. */
  jumpClock(ms: number): void {
    this.#host.node.time.jumpWall(ms)
  }

  /** Makes the machine's clock run fast, or slow if `ppm` is negative, by up to 500,000 parts per million. */
  driftClock(ppm: number): void {
    this.#host.node.time.setDrift(checkNumber('the drift of a clock', ppm, -500_000, 500_000))
  }
}

function checkRange(name: string, [low, high]: readonly [number, number]): readonly [number, number] {
  return [checkNumber(`the minimum of ${name}`, low, 0), checkNumber(`the maximum of ${name}`, high, low)]
}
