/**
 * Removes duplicate items from a request. A one-letter name repeated 250,000 times costs its sender only 750 KB, but would make
 * this broker build its result 250,000 times (docs/development/faults.md X2).
 */

/**
 * Keys longer than this are abbreviated in pieces of this length. V8 hashes only the length of a string of 16,384 characters or
 * more, so such keys would all collide.
 */
const PIECE_LENGTH = 4096

/** Returns the first item for each key, in the original order. */
export function namedOnce<T>(items: readonly T[], keyOf: (item: T) => string): readonly T[] {
  if (items.length < 2) return items
  const seen = new Set<string>()
  const pieceIds = new Map<string, number>()
  return items.filter((item) => {
    const text = keyOf(item)
    const key = text.length <= PIECE_LENGTH ? text : abbreviate(text, pieceIds)
    return !seen.has(key) && seen.add(key)
  })
}

/** Replaces each piece of a long key with a number. The result is longer than any unabbreviated key, so it cannot collide with one. */
function abbreviate(text: string, pieceIds: Map<string, number>): string {
  let key = text.slice(0, PIECE_LENGTH)
  for (let start = PIECE_LENGTH; start < text.length; start += PIECE_LENGTH) {
    const piece = text.slice(start, start + PIECE_LENGTH)
    if (!pieceIds.has(piece)) pieceIds.set(piece, pieceIds.size)
    key += ` ${pieceIds.get(piece)!}`
  }
  return key
}
