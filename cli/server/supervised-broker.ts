/**
 * Keeps one broker process running. A crash is followed by a restart, with backoff. A clean exit is final,
 * because it was requested, for example during `broker decommission`.
 */
import type { Context } from '../context.ts'
import { EXIT } from '../exit-codes.ts'
import {
  BrokerChild,
  describeExit,
  type Exit,
  type LaunchOptions,
} from '../../src/env/node/launch/broker-child.ts'
import type { ProbeStatus } from '../../src/env/node/launch/parent-channel.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import { JsonTerminal } from './json-terminal.ts'

/** The delay before a restart doubles between these bounds. */
const RESTART_MIN_MS = 1000
const RESTART_MAX_MS = 30_000
/** A process that has run for this long resets the restart delay. */
const STABLE_MS = 60_000
/** A stop that takes longer than this is reported, but not aborted, because syncing many logs can take minutes. */
const SLOW_STOP_MS = 10_000

export class SupervisedBroker {
  readonly #context: Context
  readonly #options: LaunchOptions
  #child: BrokerChild
  #isStopping = false
  /** Ends the delay before a restart. */
  #wake: () => void = () => undefined
  readonly nodeId: number
  /** Resolves when the first process serves. If it exits before that, this rejects with a `LaunchError` and nothing restarts. */
  readonly ready: Promise<StartedBroker>
  /** Resolves with the last exit, when no process runs or will be started. */
  readonly stopped: Promise<Exit>

  constructor(context: Context, nodeId: number, options: LaunchOptions) {
    this.#context = context
    this.nodeId = nodeId
    this.#options = { ...options, onLog: (line) => void this.#log(line) }
    this.#child = new BrokerChild(this.#options)
    this.ready = this.#child.ready
    this.stopped = this.ready.then(
      () => this.#supervise(),
      () => this.#child.exited,
    )
  }

  get directory(): string {
    return this.#options.directory
  }

  /** As `BrokerChild.status`. */
  status(): Promise<ProbeStatus | null> {
    return this.#child.status()
  }

  /** @param handsOver - Whether to transfer leadership first. */
  stop(handsOver: boolean): void {
    if (this.#isStopping) return
    this.#isStopping = true
    this.#wake()
    const notice = `is still stopping (pid ${this.#child.pid}); a second signal kills it`
    const timer = setTimeout(() => void this.#log(notice), SLOW_STOP_MS)
    void this.#child.stop(handsOver).then(() => clearTimeout(timer))
  }

  /** Kills the process at once. The supervisor calls this when it exits. */
  kill(): void {
    void this.#child.kill('SIGKILL')
  }

  async #supervise(): Promise<Exit> {
    for (let delayMs = RESTART_MIN_MS; ; delayMs = Math.min(delayMs * 2, RESTART_MAX_MS)) {
      const startedMs = performance.now()
      const exit = await this.#child.exited
      if (this.#isStopping) return exit
      if (exit.code === 0) {
        await this.#log('stopped cleanly and will not be restarted')
        return exit
      }
      if (exit.code === EXIT.unsafeRestart) {
        await this.#log('will not be restarted, because the page cache must be dropped first')
        return exit
      }
      if (performance.now() - startedMs > STABLE_MS) delayMs = RESTART_MIN_MS
      void this.#log(`ended ${describeExit(exit)}; restarting in ${delayMs / 1000} s`)
      if (!(await this.#delay(delayMs))) return exit
      this.#child = new BrokerChild(this.#options)
    }
  }

  /** @returns False if `stop` was called meanwhile. */
  async #delay(delayMs: number): Promise<boolean> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, delayMs)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    return !this.#isStopping
  }

  async #log(line: string): Promise<void> {
    const { err } = this.#context
    if (err instanceof JsonTerminal) await err.brokerLine(this.nodeId, line)
    else await err.line(`${err.style('dim', `broker ${this.nodeId} |`)} ${line}`)
  }
}
