/** The brokers of `demo` and `bench --local`, in a temporary directory that is removed when this process exits. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { describeExit, LaunchError } from '../../src/env/node/launch/broker-child.ts'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'
import { LocalCluster } from '../../src/env/node/launch/local-cluster.ts'

export interface DemoBroker {
  readonly id: number
  readonly port: number
  /** Null while the broker is not running. */
  readonly pid: number | null
}

export class DemoCluster {
  readonly #count: number
  readonly #settings: Settings
  readonly #directory: string
  #cluster: LocalCluster | null = null
  /** The brokers that were killed. They count as dead even before their process has exited. */
  readonly #killed = new Set<number>()
  readonly #atExit = (): void => this.destroy()

  /** @param command - Names the temporary directory. */
  constructor(command: string, count: number, settings: Settings) {
    this.#directory = mkdtempSync(join(tmpdir(), `millrace-${command}-`))
    this.#settings = settings
    this.#count = count
    process.once('exit', this.#atExit)
  }

  get ids(): readonly number[] {
    return this.#cluster?.nodeIds ?? []
  }

  get bootstrap(): readonly string[] {
    return this.#cluster?.addresses ?? []
  }

  get brokers(): readonly DemoBroker[] {
    return this.ids.map((id) => {
      const child = this.#cluster!.findChild(id)
      const isAlive = child?.isRunning === true && !this.#killed.has(id)
      return { id, port: this.#cluster!.ports[id - 1]!, pid: isAlive ? child.pid : null }
    })
  }

  /** Starts the brokers, and resolves when all are ready. */
  async start(): Promise<void> {
    const options = { main: process.argv[1]!, directory: this.#directory, settings: this.#settings }
    this.#cluster = await LocalCluster.plan(this.#count, options)
    await Promise.all(this.ids.map((id) => this.restart(id)))
  }

  /** Kills a broker with SIGKILL. */
  kill(id: number): void {
    this.#killed.add(id)
    void this.#cluster?.findChild(id)?.kill('SIGKILL')
  }

  /** Starts a killed broker on its port and directory; resolves when it serves. */
  async restart(id: number): Promise<void> {
    this.#killed.delete(id)
    try {
      await this.#cluster!.launch(id).ready
    } catch (error) {
      if (!(error instanceof LaunchError)) throw error
      const message = `Cannot run broker ${id}: it exited ${describeExit(error.exit)}`
      throw new CommandError(EXIT.failed, message, error.logTail.join('; ') || null)
    }
  }

  /** Kills the brokers and removes their data. Idempotent. */
  destroy(): void {
    process.off('exit', this.#atExit)
    for (const id of this.ids) this.kill(id)
    // A process that is being killed may still create a file, hence the retries.
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 })
  }
}
