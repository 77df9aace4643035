/** Formats counts for messages, independently of the locale. */

/** Formats a number with thousands separators, such as `1,234,567`. */
export function humanCount(count: number): string {
  const [whole, fraction] = String(count).split('.') as [string, string?]
  const grouped = whole.replace(/\B(?=(\d{3})+$)/g, ',')
  return fraction === undefined ? grouped : `${grouped}.${fraction}`
}
