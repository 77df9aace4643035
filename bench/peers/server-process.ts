/**
 * A server of another system in a process of its own.
 *
 * Invariant: a server that was started ends by `stop`, or with the run: `stop` is on the list of what is closed before
 * anything can fail.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { accessSync, constants, existsSync, openSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { ProcessGroup } from '../process-group.ts'
import type { WorkloadContext } from '../workload.ts'

/** A server that does not end in this many ms after it was asked is killed. */
const STOP_MS_MAX = 15_000
/** Last characters of a server's log that an error shows. */
const LOG_SIZE_MAX = 3000

export interface ServerCommand {
  readonly command: string
  readonly commandLine: readonly string[]
  readonly logPath: string
  readonly environment?: Readonly<Record<string, string>>
}

export class ServerProcess {
  readonly pid: number
  /** Runs the same command in a new process. */
  readonly startAgain: () => ServerProcess
  readonly #stop: (signal: NodeJS.Signals) => Promise<void>
  readonly #logPath: string
  #hasEnded = false

  constructor(context: Pick<WorkloadContext, 'onClose'>, options: ServerCommand) {
    this.#logPath = options.logPath
    const log = openSync(options.logPath, 'a')
    const child = spawn(options.command, options.commandLine, {
      stdio: ['ignore', log, log],
      env: { ...process.env, ...options.environment },
    })
    const ended = once(child, 'exit').finally(() => (this.#hasEnded = true))
    ended.catch(() => undefined) // a command that cannot be run: `requireRunning` tells
    this.pid = child.pid ?? -1
    this.startAgain = () => new ServerProcess(context, options)
    this.#stop = async (signal) => {
      if (this.#hasEnded) return
      child.kill(signal)
      const killer = setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX)
      await ended
      clearTimeout(killer)
    }
    context.onClose(() => this.stop())
  }

  /** @throws {Error} With the end of its log, if the server has ended. */
  requireRunning(): void {
    if (!this.#hasEnded) return
    const log = existsSync(this.#logPath) ? readFileSync(this.#logPath, 'utf8').slice(-LOG_SIZE_MAX) : ''
    throw new Error(`Cannot run a server of another system: it ended\n${log}`)
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    return this.#stop(signal)
  }
}

/** Several servers as one. */
export class ServerGroup extends ProcessGroup {
  readonly #servers: ServerProcess[]

  constructor(servers: readonly ServerProcess[]) {
    super()
    this.#servers = [...servers]
  }

  get pids(): readonly number[] {
    return this.#servers.map(({ pid }) => pid)
  }

  requireRunning(): void {
    for (const server of this.#servers) server.requireRunning()
  }

  /** @param nodeId - The server's place in the group, from 1. */
  kill(nodeId: number): Promise<void> {
    return this.#servers[nodeId - 1]!.stop('SIGKILL')
  }

  /** Starts a server that has exited. It does not wait until that serves. */
  restart(nodeId: number): void {
    this.#servers[nodeId - 1] = this.#servers[nodeId - 1]!.startAgain()
  }

  async stop(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.stop()))
  }
}

/** Path of a command, as a shell would find it; null when there is none. */
export function findCommand(name: string): string | null {
  // Servers are often installed where only an administrator's path leads.
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/usr/local/sbin']
  for (const folder of folders) {
    const path = join(folder, name)
    try {
      accessSync(path, constants.X_OK)
      return path
    } catch {
      continue // not here
    }
  }
  return null
}
