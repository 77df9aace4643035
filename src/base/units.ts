/** Durations and sizes with units, as accepted in flags and settings. */

const DURATION_UNITS_MS: ReadonlyMap<string, number> = new Map([
  ['ms', 1],
  ['s', 1000],
  ['m', 60_000],
  ['min', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
  ['w', 604_800_000],
])

const SIZE_UNITS: ReadonlyMap<string, number> = new Map([
  ['b', 1],
  ...['k', 'm', 'g', 't'].flatMap((letter, index): [string, number][] => [
    [letter, 1024 ** (index + 1)],
    [`${letter}ib`, 1024 ** (index + 1)],
    [`${letter}b`, 1000 ** (index + 1)],
  ]),
])

const DURATION_FORM = /^(?:\d+(?:\.\d+)?(?:ms|s|min|m|h|d|w))+$/
const DURATION_PART = /(\d+(?:\.\d+)?)(ms|s|min|m|h|d|w)/g

/** Parses a duration such as `500ms`, `1h30m` or `7d` into ms. Returns null for anything else. */
export function findDuration(text: string): number | null {
  if (!DURATION_FORM.test(text)) return null
  const parts = [...text.matchAll(DURATION_PART)]
  const ms = parts.reduce((sum, [, count, unit]) => sum + Number(count) * DURATION_UNITS_MS.get(unit!)!, 0)
  return Number.isSafeInteger(Math.round(ms)) ? Math.round(ms) : null
}

/** Parses a size such as `512`, `64k`, `10MiB` (powers of 1024) or `10MB` (powers of 1000) into bytes. Returns null for anything else. */
export function findSize(text: string): number | null {
  const [, count, unit] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text) ?? []
  const factor = SIZE_UNITS.get(unit === '' ? 'b' : (unit ?? '').toLowerCase())
  const bytes = Math.round(Number(count) * (factor ?? NaN))
  return Number.isSafeInteger(bytes) ? bytes : null
}
