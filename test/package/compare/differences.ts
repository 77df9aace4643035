/** Judges the differences between the last release and this checkout. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { REPOSITORY } from '../../support/repository.ts'

export interface Correction {
  readonly covers: RegExp
  /** Part of its line in CHANGELOG.md. */
  readonly note: string
}

const SHOWN_MAX = Number(process.env.SHOWN ?? 50)

/** Fails for a difference without a correction, and for a correction without a difference or without its line in the changelog. */
export function expectOnlyCorrections(
  differences: readonly string[],
  listed: readonly Correction[],
  changelog = readFileSync(join(REPOSITORY, 'CHANGELOG.md'), 'utf8'),
): void {
  const notes = changelog.replace(/\s+/g, ' ')
  const faults = [
    ...new Set(differences.filter((line) => !listed.some(({ covers }) => covers.test(line)))),
    ...listed.filter(({ note }) => !notes.includes(note)).map(({ note }) => `the changelog lacks: ${note}`),
    ...listed
      .filter(({ covers }) => !differences.some((line) => covers.test(line)))
      .map(({ covers }) => `no difference needs ${covers}`),
  ]
  expect(faults.length, `\n${faults.slice(0, SHOWN_MAX).join('\n')}\n`).toBe(0)
}
