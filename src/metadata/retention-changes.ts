/** Decides whether a config change lets a topic delete records that it currently keeps. Pure. */

/** The numeric retention configs. A negative value means no limit. */
const LIMITS = ['retention.ms', 'retention.bytes', 'delete.retention.ms', 'min.compaction.lag.ms']
export const RETENTION_CONFIGS: readonly string[] = [
  ...LIMITS,
  'cleanup.policy',
  'retention.share.groups',
  'remote.storage.enable',
]

/** @param from - The effective value before the change. `to` is the effective value after it. */
export function shortensRetention(name: string, from: string, to: string): boolean {
  const limitOf = (text: string): number => (Number(text) < 0 ? Infinity : Number(text))
  const hasMore = (one: string, other: string): boolean =>
    wordsOf(one).some((word) => !wordsOf(other).includes(word))
  if (LIMITS.includes(name)) return limitOf(to) < limitOf(from)
  if (name === 'cleanup.policy') return hasMore(to, from)
  if (name === 'retention.share.groups') return hasMore(from, to)
  if (name === 'remote.storage.enable') return isTrue(from) && !isTrue(to)
  return false
}

export function wordsOf(list: string): string[] {
  return list.split(',').flatMap((word) => (word.trim() === '' ? [] : word.trim()))
}

function isTrue(text: string): boolean {
  return text.trim().toLowerCase() === 'true'
}
