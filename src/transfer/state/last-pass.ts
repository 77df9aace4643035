/** Lets rounds skip an expensive comparison while a cheap sign of change stays the same. */
import type { MirrorFinding } from '../../health/mirror-status.ts'

/** Five minutes, at a round every ten seconds. What the sign misses is found then. */
const SKIPS_MAX = 30
/** So that an operator soon sees the effect of a remedy. */
const SKIPS_AFTER_ERROR_MAX = 2

export class LastPass {
  #sign: string | null = null
  #findings: readonly MirrorFinding[] = []
  #skipsLeft = 0

  /** @param sign - Read before the comparison; null if there is none. @returns Null if the comparison is due. */
  skip(sign: string | null): MirrorFinding[] | null {
    if (sign !== null && sign === this.#sign && this.#skipsLeft-- > 0) return [...this.#findings]
    this.#sign = null
    return null
  }

  /** @param skipCount - How many rounds the comparison is worth. */
  store(sign: string | null, findings: readonly MirrorFinding[], skipCount: number): void {
    const hasError = findings.some(({ severity }) => severity === 'error')
    this.#sign = sign
    this.#findings = findings
    this.#skipsLeft = Math.min(Math.floor(skipCount), hasError ? SKIPS_AFTER_ERROR_MAX : SKIPS_MAX)
  }
}
