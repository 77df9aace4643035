/** Finds what was meant by a name that does not exist, for "did you mean …". */
import { editDistance } from '../src/base/edit-distance.ts'

/** Longer names are compared by their beginning: a suggestion is not worth more work. */
const COMPARED_LENGTH_MAX = 100

/** The known name that fewest edits lead to, or null when none is near enough to have been meant. */
export function nearestName(name: string, known: Iterable<string>): string | null {
  const wanted = name.slice(0, COMPARED_LENGTH_MAX).toLowerCase()
  let best: string | null = null
  let bestDistance = Math.max(2, Math.floor(wanted.length / 3)) + 1
  for (const candidate of known) {
    const distance = editDistance(wanted, candidate.slice(0, COMPARED_LENGTH_MAX).toLowerCase())
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance]
  }
  return best
}
