/**
 * A planted bug: a mistake that a good engineer could make, as a substitution of text in one file of the product. It is put in
 * when a process of the tests loads that module; the product has no switch for it (docs/development/faults.md section 7).
 */

export interface PlantedBug {
  /** Unique, in kebab case. */
  readonly id: string
  /** From the root of the repository, `src/…`. */
  readonly file: string
  /** Must occur in the file exactly once. Whitespace and trailing commas do not count. */
  readonly find: string
  readonly replace: string
  /** The mistake, in one sentence. */
  readonly what: string
  /** Invariants that it breaks; the message of the catch should name one of them. */
  readonly breaks: readonly string[]
  /** Scenarios that lead there. */
  readonly scenarios: readonly string[]
  readonly catcher: Catcher
}

/** Random runs go first, where a search has found a seed at which they catch the bug (`from-seeds.json`). */
export interface Catcher {
  /** Each run has a group, not one in five. */
  readonly hasGroup?: true
  /** For bugs that no random run comes upon in reasonable time. Null: there is none, and runs alone must do. */
  readonly test: TestName | null
}

/** A test, or all whose names have `name` in them. */
export interface TestName {
  readonly file: string
  readonly name: string
}

/** The code has changed so that the substitution does not fit any more: the bug must be planted anew. */
export class StalePlantedBugError extends Error {
  readonly code = 'PLANTED_BUG_STALE'
}

/** @returns The file's text with the bug in it. @throws {StalePlantedBugError} */
export function plant({ id, file, find, replace }: PlantedBug, source: string): string {
  // An exact match comes first: indentation can be what distinguishes two places.
  if (source.split(find).length === 2) return source.replace(find, () => replace)
  const pattern = tokenPattern(find)
  const count = source.match(pattern)?.length ?? 0
  if (count !== 1)
    throw new StalePlantedBugError(
      `Cannot apply mutant ${id} to ${file}: the text occurs ${count} times, expected once:\n${find}`,
    )
  return source.replace(pattern, () => replace.trim())
}

/** Matches the tokens of `code` however the formatter has wrapped them. */
function tokenPattern(code: string): RegExp {
  const tokens = code.replace(/,(?=\s*[)\]}])/g, '').match(/[\w$]+|\S/g) ?? []
  const parts = tokens.map((token, index) => {
    const literal = token.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
    return index > 0 && ')]}'.includes(token) ? `(?:,\\s*)?${literal}` : literal
  })
  return new RegExp(parts.join('\\s*'), 'g')
}
