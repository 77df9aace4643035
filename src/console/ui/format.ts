/** Formats numbers, times and untrusted text. Null is an unknown value. */
import { escapeUnprintable } from '../../base/unprintable.ts'

const UNKNOWN = '–'

/** Shows hidden characters as escapes, so that a name cannot pass for another. */
export function visible(text: string, keepsLayout = false): string {
  return escapeUnprintable(text, keepsLayout ? { '\n': '\n', '\t': '\t' } : { '\n': '\\n' })
}

export function formatCount(value: number | null): string {
  return value === null ? UNKNOWN : String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',')
}

export function counted(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`
}

export function formatCompact(value: number): string {
  return scaled(value, 1000, ['', 'k', 'M', 'G', 'T'])
}

export function formatBytes(value: number | null): string {
  return value === null ? UNKNOWN : scaled(value, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB'])
}

export function formatDuration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`
}

/** Like `formatDuration`, with a decimal, so that the labels of an axis differ. */
export function formatFineDuration(ms: number): string {
  return ms < 1000 ? `${Number(ms.toFixed(ms < 10 ? 1 : 0))} ms` : scaled(ms / 1000, 60, [' s', ' min', ' h'])
}

/** The time since then, by the browser's clock. */
export function formatAge(timestamp: number | null): string {
  return timestamp === null || timestamp < 0 ? UNKNOWN : formatDuration(Math.max(0, Date.now() - timestamp))
}

/** In the browser's time zone, as `2030-01-31 23:59:59.999`. */
export function formatTime(timestamp: number | null): string {
  if (timestamp === null || timestamp < 0) return UNKNOWN
  const local = new Date(timestamp - new Date(timestamp).getTimezoneOffset() * 60_000)
  // A record's timestamp may lie beyond the range of a date.
  return Number.isNaN(local.getTime())
    ? String(timestamp)
    : local.toISOString().replace('T', ' ').slice(0, -1)
}

/** Null if no value is known. */
export function sumOf(values: readonly (number | null | undefined)[]): number | null {
  const known = values.filter((value) => typeof value === 'number')
  return known.length === 0 ? null : known.reduce((sum, value) => sum + value)
}

function scaled(value: number, base: number, units: readonly string[]): string {
  let rest = value
  let index = 0
  for (; rest >= base && index < units.length - 1; index++) rest /= base
  return `${Number(rest.toFixed(rest < 10 ? 1 : 0))}${units[index]!}`
}
