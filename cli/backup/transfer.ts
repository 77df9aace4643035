/** What `backup` and `restore` share while they copy partitions: parallel work, progress, and Ctrl-C. */
import type { Context } from '../context.ts'
import { onInterrupt } from '../interrupts.ts'
import { counted, humanBytes } from '../terminal/format.ts'
import type { Terminal } from '../terminal/terminal.ts'

/** Partitions that are copied at once. Each holds a few MiB. */
const PARALLEL_MAX = 4
/** Between two progress lines, in ms. */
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
    return await work(interruption.signal)
  } finally {
    release()
    context.err.overwrite('')
  }
}

/** Results in the order of `items`. The first failure aborts the other tasks, and is thrown when all have ended. */
export async function inParallel<Item, Result>(
  items: readonly Item[],
  signal: AbortSignal,
  task: (item: Item, signal: AbortSignal) => Promise<Result>,
): Promise<Result[]> {
  const failure = new AbortController()
  const either = AbortSignal.any([signal, failure.signal])
  const results: Result[] = []
  const queue = items.entries()
  const work = async (): Promise<void> => {
    for (const [index, item] of queue) {
      either.throwIfAborted()
      results[index] = await task(item, either)
    }
  }
  await Promise.all(
    Array.from({ length: PARALLEL_MAX }, () => work().catch((error: unknown) => failure.abort(error))),
  )
  failure.signal.throwIfAborted()
  return results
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

  /** @param total - In the unit of `advance`'s steps. */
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
