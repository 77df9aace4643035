/**
 * Replacements for calls that would spread an array into their arguments. Arguments live on the stack, so such a call throws a
 * RangeError at about 120,000 of them. The linter rejects it.
 */

/** How many arguments these functions pass to one call at most. */
const ARGUMENTS_MAX = 4096

export function pushAll<T>(target: T[], items: Iterable<T>): void {
  for (const item of items) target.push(item)
}

/** As `Math.max`: -Infinity for no values. */
export function maxOf(values: Iterable<number>): number {
  let max = -Infinity
  for (const value of values) max = Math.max(max, value)
  return max
}

/** As `Math.min`: Infinity for no values. */
export function minOf(values: Iterable<number>): number {
  let min = Infinity
  for (const value of values) min = Math.min(min, value)
  return min
}

/** As `splice`: replaces `count` elements from index `start` on with `items`, and returns the removed ones. */
export function replaceRange<T>(target: T[], start: number, count: number, items: readonly T[]): T[] {
  // eslint-disable-next-line millrace/no-unbounded-spread -- The condition bounds the length.
  if (items.length <= ARGUMENTS_MAX) return target.splice(start, count, ...items)
  const removed = target.splice(start)
  pushAll(target, items)
  pushAll(target, removed.splice(count))
  return removed
}

/** A string with one character for each byte. */
export function latin1Of(bytes: Uint8Array): string {
  // `apply` accepts any array-like object, although its declaration asks for an array.
  if (bytes.length <= ARGUMENTS_MAX)
    return String.fromCharCode.apply(null, bytes as ArrayLike<number> as number[])
  let text = ''
  for (let position = 0; position < bytes.length; position += ARGUMENTS_MAX)
    text += latin1Of(bytes.subarray(position, position + ARGUMENTS_MAX))
  return text
}
