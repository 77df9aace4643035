/** The times that a cron expression names in a time zone, in ms since the Unix epoch. Reads no clock. */
import { Cron, CronDate } from 'croner'
import { show } from '../check-options.ts'
import { ClientError, toError } from '../client-error.ts'

const MINUTE_MS = 60_000
/** By how much the clocks of any zone go back. */
const SHIFTS_MS = [30 * MINUTE_MS, 60 * MINUTE_MS, 120 * MINUTE_MS]

export class CronTicks {
  readonly #cron: Cron
  readonly #timeZone: string
  readonly #isEveryHour: boolean

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
  constructor(cron: string, timeZone: string) {
    // The parser takes text with a colon for a single date, and an empty zone for the machine's.
    this.#cron = checked('cron', cron, 'an expression such as "0 9 * * MON-FRI"', () =>
      cron.includes(':') ? null : new Cron(cron, { timezone: timeZone }),
    )
    const fields = cron.trim().toLowerCase().split(/\s+/)
    this.#isEveryHour =
      fields[0] === '@hourly' || /^(\*|\*\/1|0-23)$/.test(fields[fields.length > 5 ? 2 : 1] ?? '')
    this.#timeZone = timeZone
    checked('timeZone', timeZone, 'an IANA name such as "Europe/Berlin"', () =>
      timeZone === '' ? null : this.after(0),
    )
  }

  /** The first tick after this time, or Infinity. */
  after(timeMs: number): number {
    const tickMs = this.#cron.nextRun(new Date(timeMs))?.getTime() ?? Infinity
    // When the clocks go back, the parser repeats the times of a list, such as `30 2,14 * * *`.
    if (tickMs === Infinity || this.#isEveryHour || !this.#isRepeated(tickMs)) return tickMs
    return this.after(tickMs - (tickMs % MINUTE_MS) + MINUTE_MS - 1)
  }

  /** The last tick in `(afterMs, untilMs]`, or null. It bisects, because a long downtime can have millions. */
  findLast(afterMs: number, untilMs: number): number | null {
    if (afterMs >= untilMs || this.after(afterMs) > untilMs) return null
    let [lowMs, highMs] = [afterMs, untilMs]
    while (highMs - lowMs > 1) {
      const middleMs = Math.floor((lowMs + highMs) / 2)
      if (this.after(middleMs) <= untilMs) lowMs = middleMs
      else highMs = middleMs
    }
    return this.after(lowMs)
  }

  #isRepeated(timeMs: number): boolean {
    const [local, ...earlier] = [0, ...SHIFTS_MS].map((shiftMs) => {
      const { hour, minute } = new CronDate(new Date(timeMs - shiftMs), this.#timeZone)
      return 60 * hour + minute
    })
    return earlier.includes(local!)
  }
}

function checked<T>(name: string, value: unknown, expected: string, parse: () => T | null): T {
  const message = `Cannot use ${name}: ${show(value)}, expected ${expected}`
  let result: T | null
  try {
    result = typeof value === 'string' ? parse() : null
  } catch (cause) {
    const detail = name === 'cron' ? ` (${toError(cause).message})` : ''
    throw new ClientError('CLIENT_BAD_ARGUMENT', message + detail, { cause })
  }
  if (result === null) throw new ClientError('CLIENT_BAD_ARGUMENT', message)
  return result
}
