/** Finds the existing name that is closest to an unknown one, for "did you mean …" suggestions. */
import { editDistance } from '../src/base/edit-distance.ts'

/** Only this many leading characters are compared, which bounds the work for a suggestion. */
const COMPARED_LENGTH_MAX = 100

/** Returns the known name with the smallest edit distance, or null if none is close enough. */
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
