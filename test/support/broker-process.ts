/**
 * A broker as its users run it: the built command in a process of its own, on the disk, on a port of its choice. It can
 * be killed, stopped and started again on the same port and directory.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { BrokerChild } from '../../src/env/node/launch/broker-child.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import { killAtEnd, type Exit } from './child-process.ts'
import { REPOSITORY } from './repository.ts'

export const MAIN = join(REPOSITORY, 'dist/cli/main.js')

export interface BrokerProcessOptions {
  readonly directory: string
  /** The `millrace` command to run. Default: that of this checkout. */
  readonly main?: string
  /** Broker settings by key. */
  readonly settings?: Readonly<Record<string, string>>
  /** Default 'warn': then what it logs is complaints. */
  readonly logLevel?: 'info' | 'warn'
  /** Default 0: a free one. Brokers that must know each other's ports have them reserved (free-ports.ts). */
  readonly port?: number
  /** Default: loopback. */
  readonly host?: string
  /** Put before the command: what runs it somewhere else (namespaces.ts). */
  readonly prefix?: readonly string[]
  readonly nodeFlags?: readonly string[]
}

const LOOPBACK = '127.0.0.1'
const MAP_KEY = 'listener.security.protocol.map'

export class BrokerProcess {
  readonly #options: BrokerProcessOptions
  #main: string
  #process: BrokerChild
  #place: StartedBroker | null = null
  readonly #log: string[] = []

  private constructor(options: BrokerProcessOptions) {
    this.#options = options
    this.#main = options.main ?? MAIN
    this.#process = this.#spawn(options.port ?? 0)
  }

  /** Starts a broker on a free port; resolves when it serves. */
  static async start(options: BrokerProcessOptions): Promise<BrokerProcess> {
    if (!existsSync(MAIN))
      throw new Error(`Starting a broker: ${MAIN} is missing, wanted after npm run build`)
    const broker = new BrokerProcess(options)
    await broker.#ready()
    return broker
  }

  /** As `start`, for one test: killed when that has finished. */
  static async forTest(options: BrokerProcessOptions): Promise<BrokerProcess> {
    const broker = await BrokerProcess.start(options)
    onTestFinished(async () => {
      await broker.kill()
    })
    return broker
  }

  get directory(): string {
    return this.#options.directory
  }

  get port(): number {
    return this.#place!.listeners[0]!.port
  }

  /** `host:port`. */
  get bootstrap(): string {
    return `${this.#options.host ?? LOOPBACK}:${this.port}`
  }

  get webSocketUrl(): string {
    return `ws://${this.bootstrap}`
  }

  get clusterId(): string {
    return this.#place!.clusterId
  }

  get pid(): number {
    return this.#process.pid
  }

  /** All that its processes have logged so far. */
  get log(): readonly string[] {
    return [...this.#log]
  }

  /** As `log`, which is warnings and errors unless asked for more, without what a clean stop says. */
  get complaints(): readonly string[] {
    return this.log.filter((line) => !/^Stopped cleanly/.test(line))
  }

  /** Whether its process runs, be it paused. */
  get isRunning(): boolean {
    return this.#process.isRunning
  }

  /** How its process ended; resolves when it has, and all it logged was read. */
  get exited(): Promise<Exit> {
    return this.#process.exited
  }

  /** `kill -9`. */
  async kill(): Promise<void> {
    await this.#process.kill('SIGKILL')
  }

  /** SIGSTOP: it does nothing, and its connections stay open. */
  pause(): void {
    process.kill(this.pid, 'SIGSTOP')
  }

  /** SIGCONT. */
  resume(): void {
    process.kill(this.pid, 'SIGCONT')
  }

  /** SIGTERM; throws unless it then stops cleanly. */
  async stop(): Promise<void> {
    const { code, signal } = await this.#process.kill('SIGTERM')
    const last = this.#log.at(-1) ?? ''
    if (code !== 0 || !last.startsWith('Stopped cleanly')) {
      throw new Error(`Stopping the broker: exit ${code ?? signal}, wanted a clean one: ${last}`)
    }
  }

  /** Starts it again, on the same port and directory; resolves when it serves. `main` switches to another release. */
  async restart(main = this.#main): Promise<void> {
    this.#main = main
    await this.#process.exited
    this.#process = this.#spawn(this.port)
    await this.#ready()
  }

  /** Starts it again and kills it with SIGKILL when it has logged so many lines, however far it has come then. */
  async killWhileStarting(lineCount: number): Promise<void> {
    await this.#process.exited
    const endCount = this.#log.length + lineCount
    this.#process = this.#spawn(this.port, () => {
      if (this.#log.length >= endCount) void this.kill()
    })
    const { code, signal } = await this.#process.exited
    if (signal !== 'SIGKILL')
      throw new Error(`Cannot kill the broker while it starts: exit ${code ?? signal}: ${this.#log.at(-1)}`)
  }

  #spawn(port: number, onLog = (): void => undefined): BrokerChild {
    const { directory, settings = {}, logLevel = 'warn', host, prefix = [], nodeFlags } = this.#options
    const child = new BrokerChild({
      ...{ main: this.#main, directory, settings, prefix, nodeFlags },
      flags: [
        '--log-level',
        logLevel,
        '--port',
        String(port),
        ...(host === undefined ? [] : ['--host', host]),
        // Beyond loopback, a listener starts only with a security protocol.
        ...(host === undefined || host.startsWith('127.') || MAP_KEY in settings
          ? []
          : ['--set', `${MAP_KEY}=any:PLAINTEXT`]),
      ],
      onLog: (line) => {
        this.#log.push(line)
        onLog()
      },
    })
    killAtEnd(child, child.exited)
    return child
  }

  async #ready(): Promise<void> {
    this.#place = await this.#process.ready
  }
}
