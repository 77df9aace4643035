/** Reads numbers and times from form fields and links. */
import { findDuration, findSize } from '../../base/units.ts'
import { formatTime } from './format.ts'

/** Also reads a number as the page prints it, such as `7,355`. */
export function parseInteger(name: string, text: string, min = 0): number {
  const value = /^-?(\d+|\d{1,3}(,\d{3})+)$/.test(text.trim()) ? Number(text.replaceAll(',', '')) : NaN
  if (Number.isSafeInteger(value) && value >= min) return value
  const range = Number.isFinite(min) ? ` of at least ${min}` : ''
  throw new Error(`Cannot use "${text}" as ${name}: expected a whole number${range}`)
}

/** The value of a setting for the broker. One in ms or bytes may have a unit, such as `7d` or `10GiB`. */
export function settingValueOf(name: string, text: string): string {
  const find = name.endsWith('.ms') ? findDuration : name.includes('.bytes') ? findSize : null
  return String(find?.(text.trim()) ?? text)
}

export function parseBrokerIds(text: string): number[] {
  return (text.match(/[^\s,]+/g) ?? []).map((id) => parseInteger('a broker ID', id))
}

/** Without a zone, the time is the browser's. */
export function parseTime(text: string): number {
  const timestamp = Date.parse(text)
  if (timestamp >= 0) return timestamp
  throw new Error(`Cannot use "${text}" as the time: expected a date and time after 1970`)
}

/** The value of a `datetime-local` field. */
export function timeFieldOf(timestamp: number): string {
  return Number.isNaN(timestamp) ? '' : formatTime(timestamp).replace(' ', 'T').slice(0, 19)
}
