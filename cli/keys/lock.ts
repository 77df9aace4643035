/** `millrace lock NAME -- command`: runs a command while holding a lock, and stops it when the lock is lost. */
import { spawn, type ChildProcess } from 'node:child_process'
import { constants, hostname } from 'node:os'
import { Command } from 'commander'
import type { HeldLock } from '../../src/index.ts'
import { parseDuration } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT, type ExitCode } from '../exit-codes.ts'
import { untilGroupEnds } from './process-group.ts'
import { killTree, windowsCommand, type Invocation } from './windows-command.ts'

interface SignalRelay {
  send: (signal: NodeJS.Signals) => void
}

interface LockFlags extends ConnectOptions {
  readonly ttl?: number
  readonly wait?: number
  readonly value?: string
}

/**
 * The signals to intercept. Each would end this process and leave the command running without the lock, or (SIGUSR1) start Node's
 * debugger.
 */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const
const DEFAULT_TTL_MS = 15_000
/**
 * The fraction of the lock's TTL for which the child command may shut down by itself after the lock is lost, before it is killed.
 * The client treats the lock as lost a tenth of the TTL before the broker does, and this is half of that time.
 */
const GRACE_SHARE = 0.05
/** If the command leaves processes running for this long after it exits, a note says that the lock is still held. */
const NOTICE_MS = 2000
/** The exit codes that shells use. */
const CANNOT_EXECUTE = 126
const NOT_FOUND = 127
const SIGNALLED = 128
const IS_WINDOWS = process.platform === 'win32'

export function lockCommand(context: Context): Command {
  const command = new Command('lock')
    .description(
      'Wait for a lock, run a command with its token in $MILLRACE_LOCK_TOKEN, and exit with the code of the command. ' +
        'The lock is held until its whole process group has ended. If the lock is lost, the command gets SIGTERM, and SIGKILL before another can have the lock.',
    )
    .usage('[options] <name> -- <command...>')
    .argument('<name>', 'the name of the lock')
    .argument('<command...>', 'the program and its arguments; no shell is involved')
    .option('--ttl <time>', 'how long the lock outlives this process, from 1s (default: 15s)', parseDuration)
    .option(
      '--wait <time>',
      'fail if the lock is not free in this time; 0s tries once (default: no limit)',
      parseDuration,
    )
    .option('--value <text>', 'what others see of this holder (default: host and process ID)')
  return addConnectOptions(command).action((name: string, words: string[], flags: LockFlags) =>
    withClient(context, flags, async (client) => {
      const { ttl: ttlMs = DEFAULT_TTL_MS, wait: waitMs, value = `${hostname()}:${process.pid}` } = flags
      const waiting = new AbortController()
      // A signal aborts the wait for the lock. Once the command runs, signals are forwarded to it, because the lock must be held
      // until it ends.
      const relay: SignalRelay = { send: () => waiting.abort() }
      const onSignal = (signal: NodeJS.Signals): void => relay.send(signal)
      for (const signal of SIGNALS) process.on(signal, onSignal)
      try {
        const work = (lock: HeldLock): Promise<number> =>
          runChild(context, words, name, lock, ttlMs * GRACE_SHARE, relay)
        // The command's exit code is forwarded unchanged.
        context.exitCode = (await client.lock(name, work, {
          ttlMs,
          waitMs,
          value,
          signal: waiting.signal,
        })) as ExitCode
      } finally {
        for (const signal of SIGNALS) process.off(signal, onSignal)
      }
    }),
  )
}

async function runChild(
  { environment, err }: Context,
  [program = '', ...args]: readonly string[],
  name: string,
  { signal, token }: HeldLock,
  graceMs: number,
  relay: SignalRelay,
): Promise<number> {
  if (program === '') throw new CommandError(EXIT.usage, 'Cannot run the command: its name is empty')
  const env = { ...environment, MILLRACE_LOCK_NAME: name, MILLRACE_LOCK_TOKEN: String(token) }
  const child = start({ program, args, env })
  const send = (what: NodeJS.Signals): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, what)
    } catch {
      // Ignore the error: the process group has already ended.
    }
  }
  // Windows sends Ctrl+C to every process of the console. Forwarding it would kill cmd.exe and leave its program without the lock.
  relay.send = IS_WINDOWS ? () => undefined : send
  let killing: Promise<unknown> | undefined
  let killTimer: NodeJS.Timeout | undefined
  const stop = (): void => {
    if (IS_WINDOWS) {
      killing = killTree(child, env)
      return
    }
    send('SIGTERM')
    killTimer = setTimeout(() => send('SIGKILL'), graceMs)
  }
  signal.addEventListener('abort', stop)
  const exited = new Promise<number>((resolve, reject) => {
    child.on('exit', (code, cause) => resolve(code ?? SIGNALLED + constants.signals[cause!]))
    child.on('error', (error) => reject(cannotRun(program, error)))
  })
  let hasNoticed = false
  const notice = (waitedMs: number): void => {
    if (hasNoticed || waitedMs < NOTICE_MS) return
    hasNoticed = true
    void err.line(`The command has exited; holding the lock until process group ${child.pid} has ended`)
  }
  try {
    const code = await exited
    // Wait for the whole process group. A shell exits on SIGTERM at once, while the program that it started may still be stopping.
    await (IS_WINDOWS ? killing : untilGroupEnds(child.pid!, notice))
    return code
  } finally {
    signal.removeEventListener('abort', stop)
    clearTimeout(killTimer)
    relay.send = () => undefined
  }
}

function start(command: Invocation): ChildProcess {
  // Start the command in its own process group, so that losing the lock also stops its child processes. It then has no
  // controlling terminal.
  if (!IS_WINDOWS)
    return spawn(command.program, command.args, { stdio: 'inherit', env: command.env, detached: true })
  try {
    const { program, args, ...options } = windowsCommand(command)
    return spawn(program, args, { stdio: 'inherit', ...options })
  } catch (error) {
    throw cannotRun(command.program, error as Error)
  }
}

function cannotRun(program: string, error: NodeJS.ErrnoException): CommandError {
  const isMissing = error.code === 'ENOENT'
  const message = `Cannot run ${JSON.stringify(program)}: ${isMissing ? 'it was not found' : error.message}`
  return new CommandError((isMissing ? NOT_FOUND : CANNOT_EXECUTE) as ExitCode, message)
}
