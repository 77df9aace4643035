/**
 * What a request names, each once. A name of one letter that comes 250,000 times costs its sender 750 KB, and would cost
 * this broker as many copies of all it knows of that name (docs/development/faults.md X2).
 */

/** V8 hashes only the length of a string of 16,384 characters or more, so such keys would all collide. */
const PIECE_LENGTH = 4096

/** The first item of each key, in the order they came. */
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

/** Replaces each piece of a long key with a number. The result is longer than any key that is used as it is. */
function abbreviate(text: string, pieceIds: Map<string, number>): string {
  let key = text.slice(0, PIECE_LENGTH)
  for (let start = PIECE_LENGTH; start < text.length; start += PIECE_LENGTH) {
    const piece = text.slice(start, start + PIECE_LENGTH)
    if (!pieceIds.has(piece)) pieceIds.set(piece, pieceIds.size)
    key += ` ${pieceIds.get(piece)!}`
  }
  return key
}
