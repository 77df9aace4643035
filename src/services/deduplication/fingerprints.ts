/**
 * Hashes an ID to 52 bits: its characters are the coefficients of a polynomial, which is evaluated at two secret points modulo a prime.
 * Unlike with a seeded xxHash, a writer cannot choose IDs that collide at every seed. Data plane.
 */
import type { Random } from '../../env/index.ts'

/** The largest prime below 2^26, so that each product is exact in a double. */
const PRIME = 67_108_859
const FIXED_POINTS = [40_503_277, 25_165_843] as const

export class Fingerprints {
  readonly #points: readonly [number, number]

  /** @param random - Chooses the secret evaluation points. Without it, fixed points are used. */
  constructor(random?: Pick<Random, 'below'>) {
    this.#points = random ? [1 + random.below(PRIME - 1), 1 + random.below(PRIME - 1)] : FIXED_POINTS
  }

  of(text: string): number {
    const [highPoint, lowPoint] = this.#points
    // Start at 1. Starting at 0, leading NUL characters would not change the hash.
    let high = 1
    let low = 1
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index)
      high = (high + code) * highPoint
      low = (low + code) * lowPoint
      // Reduce modulo the prime by division, because `%` is several times slower on doubles.
      high -= Math.floor(high / PRIME) * PRIME
      low -= Math.floor(low / PRIME) * PRIME
    }
    return high * PRIME + low
  }
}
