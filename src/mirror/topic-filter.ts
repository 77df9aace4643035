/** Selects topics by name. In a pattern, `*` stands for any characters. */

export interface TopicFilter {
  /** The patterns to include; empty selects all topics. */
  readonly topics: readonly string[]
  readonly excluded: readonly string[]
}

export function isSelected({ topics, excluded }: TopicFilter, name: string): boolean {
  const isMatch = (pattern: string): boolean => matches(pattern, name)
  return (topics.length === 0 || topics.some(isMatch)) && !excluded.some(isMatch)
}

function matches(pattern: string, name: string): boolean {
  const [first, ...parts] = pattern.split('*')
  const last = parts.pop()
  if (last === undefined) return name === pattern
  if (!name.startsWith(first!)) return false
  let position = first!.length
  for (const part of parts) {
    const found = name.indexOf(part, position)
    if (found < 0) return false
    position = found + part.length
  }
  return name.length - last.length >= position && name.endsWith(last)
}
