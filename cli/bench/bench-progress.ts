/** Progress of `millrace bench` on stderr: one live line on a terminal; elsewhere a line per step, repeated while it lasts. */
import { formatDuration, formatNumber } from '../../bench/core/format.ts'
import type { Meter } from '../../bench/core/meter.ts'
import { counted, humanDuration } from '../terminal/format.ts'
import type { Terminal } from '../terminal/terminal.ts'

const TERMINAL_EVERY_MS = 500
const LOG_EVERY_MS = 5000

export class BenchProgress {
  readonly #err: Terminal
  readonly #isQuiet: boolean

  constructor(err: Terminal, isQuiet: boolean) {
    this.#err = err
    this.#isQuiet = isQuiet
  }

  /** Shows `title`, and the figures of `meter` so far, until `work` settles. */
  async during<T>(title: string, meter: Meter | null, work: () => Promise<T>): Promise<T> {
    if (this.#isQuiet) return await work()
    const err = this.#err
    const show = (text: string): void => (err.isTty ? err.overwrite(text) : void err.line(text))
    show(title)
    const timer =
      meter === null
        ? undefined
        : setInterval(
            () => show(`${title}: ${describe(meter)}`),
            err.isTty ? TERMINAL_EVERY_MS : LOG_EVERY_MS,
          )
    try {
      return await work()
    } finally {
      clearInterval(timer)
      err.overwrite('')
    }
  }
}

function describe({ elapsedMs, records, bytes, latency }: Meter): string {
  const figures = [
    humanDuration(elapsedMs),
    counted(records, 'record'),
    `${formatNumber(bytes / 1e3 / Math.max(1, elapsedMs))} MB/s`,
  ]
  if (latency.count > 0) figures.push(`p99 ${formatDuration(latency.percentile(99))}`)
  return figures.join(', ')
}
