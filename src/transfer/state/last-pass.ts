/** Lets rounds skip an expensive comparison while a cheap change indicator (the "sign") keeps the same value. */
import type { MirrorFinding } from '../../health/mirror-status.ts'

/**
 * The most consecutive mirror rounds that may skip a full comparison of source and target: five minutes at one round per ten
 * seconds. The next comparison finds any change that the cheap change check missed.
 */
const SKIPS_MAX = 30
/**
 * The most rounds that may skip the full comparison after it has reported an error. It is low, so that an operator soon sees the
 * effect of a fix.
 */
const SKIPS_AFTER_ERROR_MAX = 2

export class LastPass {
  #changeIndicator: string | null = null
  #findings: readonly MirrorFinding[] = []
  #skipsLeft = 0

  /**
   * @param sign - The change indicator, read before the comparison; null if there is none.
   * @returns The previous findings, or null if the comparison must run.
   */
  skip(sign: string | null): MirrorFinding[] | null {
    if (sign !== null && sign === this.#changeIndicator && this.#skipsLeft-- > 0) return [...this.#findings]
    this.#changeIndicator = null
    return null
  }

  /** @param skipCount - The number of rounds that may skip the comparison. */
  store(sign: string | null, findings: readonly MirrorFinding[], skipCount: number): void {
    const hasError = findings.some(({ severity }) => severity === 'error')
    this.#changeIndicator = sign
    this.#findings = findings
    this.#skipsLeft = Math.min(Math.floor(skipCount), hasError ? SKIPS_AFTER_ERROR_MAX : SKIPS_MAX)
  }
}
