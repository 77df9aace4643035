/** The process environment that a command uses: streams, variables and the exit code. Tests can substitute their own. */
import type { Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../src/index.ts'
import { EXIT, type ExitCode } from './exit-codes.ts'
import { Terminal } from './terminal/terminal.ts'

export interface Context {
  /** Standard output, which is used only for results. */
  readonly out: Terminal
  /** Errors, progress and summaries. `start --log-format json` replaces it. */
  err: Terminal
  readonly input: Readable & { readonly isTTY?: boolean }
  readonly environment: Readonly<Record<string, string | undefined>>
  /** The address of the cluster that the command acts on, once it has a client. */
  address?: string
  /** The process's exit code. A command that fails without throwing sets it. */
  exitCode: ExitCode
  /** Called when the reader of stdout has closed the pipe (`millrace tail … | head`). */
  onBrokenPipe: () => void
  /** Creates the client. The default uses the real network. */
  readonly createClient?: (options: ConstructorParameters<typeof Client>[0]) => Client
  /** Sleeps on the clock of the client from `createClient`. The default is a real timer. */
  readonly sleep?: (delayMs: number, signal?: AbortSignal) => Promise<void>
}

/** Waits between two requests that poll the cluster. Resolves early if the signal aborts. */
export async function pause({ sleep }: Context, delayMs: number, signal?: AbortSignal): Promise<void> {
  if (sleep !== undefined) await sleep(delayMs, signal)
  else await delay(delayMs, null, { signal }).catch(() => undefined)
}

/** The context of this process. */
export function processContext(): Context {
  const context: Context = {
    out: new Terminal(process.stdout, process.env),
    err: new Terminal(process.stderr, process.env),
    input: process.stdin,
    environment: process.env,
    exitCode: EXIT.ok,
    // The reader has closed the pipe, so exit without an error, as other tools in a pipeline do.
    onBrokenPipe: () => process.exit(EXIT.ok),
  }
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') {
      context.onBrokenPipe()
      return
    }
    // Fail on any other write error, such as a full disk after `>`, so that truncated output is not mistaken for complete output.
    process.stderr.write(`error: Cannot write the output: ${error.message}\n`)
    process.exit(EXIT.failed)
  })
  process.stderr.on('error', () => undefined) // Ignore errors of stderr, because there is nowhere to print them.
  return context
}
