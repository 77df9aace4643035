/**
 * Computes the tick times of an interval, or of a cron expression in a time zone, in ms since the Unix epoch. Reads no clock.
 *
 * Invariant: a local time fires at the first moment at which the zone's clocks show it or a later one. So at a daylight saving
 * change, a skipped time fires at the change, and a repeated time fires once. An expression that covers every hour keeps its
 * regular interval instead. The parser's own `fixedTimeRule` would do this for lists and ranges, but not for steps.
 */
import { Cron, CronDate, CronPattern } from 'croner'
import type { ScheduleDefinition } from '../../queue-model/schedule-keys.ts'
import { show } from '../check-options.ts'
import { ClientError, toError } from '../client-error.ts'

const SECOND_MS = 1000
/** One day, which exceeds any zone's UTC offset. No zone changes its offset twice within two days. */
const DAY_MS = 86_400_000

/** The aliases of `cron-parser` that `croner` lacks. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['@secondly', '* * * * * *'],
  ['@minutely', '* * * * *'],
  ['@weekdays', '0 0 * * 1-5'],
  ['@weekends', '0 0 * * 0,6'],
])
/** The highest value and the longest step of each field, from the seconds to the day of the week. */
const FIELDS = [
  { last: 59, stepMax: 60 },
  { last: 59, stepMax: 60 },
  { last: 23, stepMax: 24 },
  { last: 31, stepMax: 31 },
  { last: 12, stepMax: 12 },
  { last: 7, stepMax: 7 },
] as const

/** The most parsed expressions in the cache, and the most ticks that each remembers. */
const CACHED = { cronsMax: 1000, ticksMax: 4 }

export abstract class Ticks {
  /** The first tick after this time, or Infinity. */
  abstract after(timeMs: number): number

  /** The last tick in `(afterMs, untilMs]`, or null. It uses binary search, because a long downtime can span millions of ticks. */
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
}

class IntervalTicks extends Ticks {
  readonly #startMs: number
  readonly #everyMs: number

  constructor(startMs: number, everyMs: number) {
    super()
    this.#startMs = startMs
    this.#everyMs = everyMs
  }

  after(timeMs: number): number {
    return (
      this.#startMs + (Math.floor(Math.max(0, timeMs - this.#startMs) / this.#everyMs) + 1) * this.#everyMs
    )
  }
}

/** Lets schedules with the same expression share its parsing and its ticks, which take 0.1 ms each. */
const cache = new Map<string, CronTicks>()

export function ticksOf(
  { cron, everyMs, timeZone }: Pick<ScheduleDefinition, 'cron' | 'everyMs' | 'timeZone'>,
  startMs: number,
): Ticks {
  if (everyMs !== undefined) return new IntervalTicks(startMs, everyMs)
  const key = JSON.stringify([timeZone, cron])
  if (cache.size > CACHED.cronsMax) cache.clear()
  if (!cache.has(key)) cache.set(key, new CronTicks(cron!, timeZone))
  return cache.get(key)!
}

export class CronTicks extends Ticks {
  /** Recent ticks, each with the earliest time that it is known to follow. */
  readonly #known = new Map<number, number>()
  /** The parsed expression. Unless it covers every hour, it is evaluated in UTC on local wall-clock times. */
  readonly #cron: Cron
  readonly #timeZone: string
  readonly #isEveryHour: boolean

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
  constructor(cron: string, timeZone: string) {
    super()
    // Reject an expression with a colon, which the parser would read as a single date. Also reject an empty time zone, which it
    // would read as the machine's zone.
    const expression = checked('cron', cron, 'an expression such as "0 9 * * MON-FRI"', () =>
      cron.includes(':') ? null : toCroner(cron),
    )
    this.#isEveryHour = !new CronPattern(expression).hour.includes(0)
    this.#timeZone = timeZone
    checked('timeZone', timeZone, 'an IANA name such as "Europe/Berlin"', () =>
      timeZone === '' ? null : this.#offsetAt(0),
    )
    this.#cron = new Cron(expression, { timezone: this.#isEveryHour ? timeZone : 'UTC' })
  }

  after(timeMs: number): number {
    for (const [tickMs, fromMs] of this.#known) if (fromMs <= timeMs && timeMs < tickMs) return tickMs
    if (this.#known.size >= CACHED.ticksMax) this.#known.clear()
    const tickMs = this.#compute(timeMs)
    this.#known.set(tickMs, timeMs)
    return tickMs
  }

  #compute(timeMs: number): number {
    const fromMs = this.#isEveryHour ? timeMs : this.#highestLocalTime(timeMs)
    const nextMs = this.#cron.nextRun(new Date(fromMs))?.getTime() ?? Infinity
    return this.#isEveryHour || nextMs === Infinity ? nextMs : this.#firstMomentOf(nextMs)
  }

  /** The latest local time that the clocks have shown up to this moment. */
  #highestLocalTime(timeMs: number): number {
    const [beforeMs, offsetMs] = [this.#offsetAt(timeMs - DAY_MS), this.#offsetAt(timeMs)]
    if (beforeMs <= offsetMs) return timeMs + offsetMs
    return Math.max(timeMs + offsetMs, this.#changeBetween(timeMs - DAY_MS, timeMs) - 1 + beforeMs)
  }

  #firstMomentOf(localMs: number): number {
    const [beforeMs, afterMs] = [this.#offsetAt(localMs - DAY_MS), this.#offsetAt(localMs + DAY_MS)]
    if (beforeMs === afterMs) return localMs - beforeMs
    const changeMs = this.#changeBetween(localMs - DAY_MS, localMs + DAY_MS)
    return localMs - beforeMs < changeMs ? localMs - beforeMs : Math.max(changeMs, localMs - afterMs)
  }

  /** The first moment with the offset that the zone has at `endMs`. */
  #changeBetween(startMs: number, endMs: number): number {
    const offsetMs = this.#offsetAt(endMs)
    let [low, high] = [Math.floor(startMs / SECOND_MS), Math.floor(endMs / SECOND_MS)]
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (this.#offsetAt(middle * SECOND_MS) === offsetMs) high = middle
      else low = middle
    }
    return high * SECOND_MS
  }

  /** Local time minus UTC. */
  #offsetAt(timeMs: number): number {
    const wholeMs = Math.floor(timeMs / SECOND_MS) * SECOND_MS
    const { year, month, day, hour, minute, second } = new CronDate(new Date(wholeMs), this.#timeZone)
    return Date.UTC(year, month, day, hour, minute, second) - wholeMs
  }
}

/**
 * Returns an expression that `croner` accepts. One that it rejects is read as BullMQ's `cron-parser` does: a step may follow a single
 * value, as in `0/15`, and may exceed its field. The option `sloppyRanges` is not used, because it also accepts `/15`.
 *
 * @throws {Error} If the expression is invalid.
 */
function toCroner(cron: string): string {
  try {
    new CronPattern(cron)
    return cron
  } catch {
    // Ignore this error: the parser throws again below, unless the rewrite has removed its cause.
  }
  const fields = (ALIASES.get(cron.trim().toLowerCase()) ?? cron).trim().split(/\s+/)
  const rewritten = fields.map((field, index) => {
    const limits = FIELDS[fields.length === 5 ? index + 1 : index]
    if (limits === undefined) return field
    return field
      .replace(/(?<=^|,)(\w+)\//g, `$1-${limits.last}/`)
      .replace(/(?<=\/)\d+/g, (step) => String(Math.min(Number(step), limits.stepMax)))
  })
  const expression = rewritten.join(' ')
  new CronPattern(expression)
  return expression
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
