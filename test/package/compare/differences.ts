/** Judges the differences between a release and this checkout (docs/development/test-suites.md#release-gate). */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { REPOSITORY } from '../../support/repository.ts'

export interface Correction {
  /** The releases that differ, by feature level. */
  readonly levels: readonly number[]
  readonly covers: RegExp
  /** Part of its line in upgrade.md or the changelog. */
  readonly note: string
  /** It is expected in every release, but need not have happened yet. */
  readonly recurs?: true
}

const SHOWN_MAX = Number(process.env.SHOWN ?? 50)

/** Fails for a difference without a correction, and for a correction without a difference or without its line in the manual. */
export function expectOnlyCorrections(
  level: number,
  differences: readonly string[],
  corrections: readonly Correction[],
): void {
  const manual = ['docs/operations/upgrade.md', 'docs/operations/older-releases.md', 'CHANGELOG.md']
    .map((path) => readFileSync(join(REPOSITORY, path), 'utf8').replace(/\s+/g, ' '))
    .join('\n')
  const listed = corrections.filter(({ levels }) => levels.includes(level))
  const faults = [
    ...new Set(differences.filter((line) => !listed.some(({ covers }) => covers.test(line)))),
    ...listed.filter(({ note }) => !manual.includes(note)).map(({ note }) => `the manual lacks: ${note}`),
    ...listed
      .filter(({ covers, recurs }) => !recurs && !differences.some((line) => covers.test(line)))
      .map(({ covers }) => `no difference needs ${covers}`),
  ]
  expect(faults.length, `\n${faults.slice(0, SHOWN_MAX).join('\n')}\n`).toBe(0)
}
