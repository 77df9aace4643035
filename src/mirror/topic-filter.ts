/** Selects topics by name. In a pattern, `*` stands for any characters. */

export interface TopicFilter {
  /** The patterns to include; empty selects all topics. */
  readonly topics: readonly string[]
  readonly excluded: readonly string[]
  /** The other topics of the queues that `topics` selects. See `withQueues`. */
  readonly implied?: ReadonlySet<string>
  /** Those of them that ACLs hide, even if they are excluded. */
  readonly hidden?: readonly string[]
}

export function isSelected({ topics, excluded, implied }: TopicFilter, name: string): boolean {
  const isMatch = (pattern: string): boolean => matches(pattern, name)
  return (
    (topics.length === 0 || topics.some(isMatch) || implied?.has(name) === true) && !excluded.some(isMatch)
  )
}

export function selectsAll({ topics }: TopicFilter): boolean {
  return topics.length === 0 || topics.includes('*')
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
