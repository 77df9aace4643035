/** Reads numbers and times from form fields and links. */
import { formatTime } from './format.ts'

export function parseInteger(name: string, text: string, min = 0): number {
  const value = /^-?\d+$/.test(text.trim()) ? Number(text) : NaN
  if (Number.isSafeInteger(value) && value >= min) return value
  const range = Number.isFinite(min) ? ` of at least ${min}` : ''
  throw new Error(`Cannot use "${text}" as ${name}: expected a whole number${range}`)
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
