/**
 * The regular expressions that clients subscribe with (KIP-848). This is the only module that imports
 * `re2js`. As in Kafka, they have RE2's syntax, and are matched in time linear in the name, whatever the
 * expression (docs/development/decisions/0005-linear-time-patterns.md).
 *
 * Linear still has a factor: the size of the compiled program. Both the text and the program are bounded, so
 * that the most hostile expression costs tens of milliseconds to compile and as much for the longest topic
 * name; a caller that matches many names does it in slices (consumer/pattern-resolver.ts).
 */
import { RE2JS } from 're2js'

/** The maximum length of an expression, in characters. It fits the longest topic name, or an alternation of 20 typical names. */
export const PATTERN_LENGTH_MAX = 512

/** The most instructions in a compiled expression. `orders-.*` has about 10; `a{30}` nested three times would have 27,000. */
export const PATTERN_PROGRAM_SIZE_MAX = 1000

export class SubscriptionPattern {
  readonly #program: RE2JS

  private constructor(program: RE2JS) {
    this.#program = program
  }

  /** @returns The compiled expression, or a human-readable reason why it is invalid. */
  static compile(text: string): SubscriptionPattern | string {
    if (text.length > PATTERN_LENGTH_MAX) {
      return `Cannot subscribe with a regular expression: it has ${text.length} characters, at most ${PATTERN_LENGTH_MAX} are allowed`
    }
    let program: RE2JS
    try {
      program = RE2JS.compile(text)
    } catch (error) {
      // Any error from the parser means that the text is not a valid expression.
      return `Cannot subscribe with a regular expression: ${error instanceof Error ? error.message : String(error)}`
    }
    const size = program.programSize()
    if (size > PATTERN_PROGRAM_SIZE_MAX) {
      return `Cannot subscribe with a regular expression: it compiles to ${size} instructions, at most ${PATTERN_PROGRAM_SIZE_MAX} are allowed`
    }
    return new SubscriptionPattern(program)
  }

  /** Whether the expression matches the whole name. */
  matches(name: string): boolean {
    return this.#program.testExact(name)
  }
}
