/** What `backup` and `restore` share while they copy partitions: progress, errors and Ctrl-C. */
import type { Context } from '../context.ts'
import { onInterrupt } from '../interrupts.ts'
import { counted, humanBytes } from '../terminal/format.ts'
import type { Terminal } from '../terminal/terminal.ts'
import type { Reporter } from '../../src/transfer/reporter.ts'
import { TransferError } from '../../src/transfer/transfer-error.ts'
import { CommandError, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'

/** The interval between progress updates on a terminal, in ms. */
const TERMINAL_EVERY_MS = 200
const LOG_EVERY_MS = 5000

/** Runs `work` with a signal that Ctrl-C aborts. */
export async function interruptible<T>(
  context: Context,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const interruption = new AbortController()
  const release = onInterrupt(() => interruption.abort())
  try {
    return await work(interruption.signal).catch(rethrow)
  } finally {
    release()
    context.err.overwrite('')
  }
}

export function reporterOf({ err }: Context): Reporter {
  return {
    note: (text) => err.note(text),
    progress: (label, total) => new TransferProgress(err, label, total),
  }
}

/** Converts a `TransferError` to a `CommandError` with the matching exit code. */
export function rethrow(error: unknown): never {
  if (!(error instanceof TransferError)) throw error
  const { kind, message, advice, cause } = error
  throw new CommandError(
    kind === 'as its cause' ? describeError(cause).exitCode : EXIT[kind],
    message,
    advice,
    { cause },
  )
}

/** One line that is rewritten on a terminal, and printed every few seconds elsewhere. */
export class TransferProgress {
  readonly #terminal: Terminal
  readonly #label: string
  readonly #total: number
  #done = 0
  #recordCount = 0
  #bytes = 0
  #shownAtMs = -Infinity

  /** @param total - The total work, in the same unit as the `steps` of `advance`. */
  constructor(terminal: Terminal, label: string, total: number) {
    this.#terminal = terminal
    this.#label = label
    this.#total = total
  }

  advance(steps: number, recordCount: number, bytes: number): void {
    this.#done += steps
    this.#recordCount += recordCount
    this.#bytes += bytes
    const { isTty } = this.#terminal
    if (performance.now() - this.#shownAtMs < (isTty ? TERMINAL_EVERY_MS : LOG_EVERY_MS)) return
    this.#shownAtMs = performance.now()
    const percent = Math.floor((100 * this.#done) / Math.max(1, this.#total))
    const text = `${this.#label}: ${percent}%, ${counted(this.#recordCount, 'record')}, ${humanBytes(this.#bytes)}`
    if (isTty) this.#terminal.overwrite(text)
    else void this.#terminal.line(text)
  }
}
