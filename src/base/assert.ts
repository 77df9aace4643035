/**
 * Assertions: checks of what must hold if the code is correct. They stay on in production. A failed assertion
 * stops the broker, because a broker that continues in a wrong state is worse than a stopped one.
 */

/** A broken invariant: a defect in Millrace itself, never the fault of input. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
  readonly code = 'ASSERTION_FAILED'
}

/** Throws `AssertionError` unless `condition` holds. The message says what was expected and found. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/**
 * Throws for a broken invariant. Hot paths use `if (!holds) broken(…)`, because `assert` builds its message
 * even when the condition holds, which costs more than most checks.
 */
export function broken(message: string): never {
  throw new AssertionError(message)
}

/** The default branch of an exhaustive switch: does not compile while a case is missing. */
export function assertNever(value: never): never {
  throw new AssertionError(`Unexpected variant: ${JSON.stringify(value)}`)
}
