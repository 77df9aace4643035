/**
 * Detects regular expressions that take exponential time in a backtracking engine, which is what the validators of clients use.
 *
 * A repetition is that slow if it can match some text in two ways and return to the same state: in its position automaton,
 * a pair of runs leads from a state (p, p) through different states back to (p, p) (Weber and Seidl, "On the degree of ambiguity of
 * finite automata", 1991). Unlike a ban on nested repetition, this accepts patterns such as `([a-z]+\.)+`.
 */

type Expression =
  | { readonly kind: 'character'; readonly source: string }
  | { readonly kind: 'sequence' | 'choice'; readonly parts: readonly Expression[] }
  | { readonly kind: 'repeat'; readonly body: Expression; readonly min: number; readonly max: number }

/** Repetition counts are capped at this number, and a wider range of counts is treated as unbounded. */
const COUNT_MAX = 8
const STEPS_MAX = 500_000

const TOKEN =
  /\((?:\?(?:<?[=!]|:|<[^>]*>))?|\[(?:\\.|[^\]\\])*\]|\\(?:[pPu]\{[^}]*\}|u[\da-fA-F]{4}|x[\da-fA-F]{2}|c.|k<[^>]*>|[1-9]\d*|.)|(?:[*+?]|\{\d+(?:,\d*)?\})\??|./gsu
const ZERO_WIDTH = /^(?:[$^]|\\[bBk1-9])/
const EMPTY: Expression = { kind: 'sequence', parts: [] }

class TooComplex extends Error {}

/** @param pattern - Must be valid with the `u` flag. @returns The reason to reject the pattern, or null. */
export function findSlowness(pattern: string): string | null {
  const lookarounds: Expression[] = []
  const root = parse(pattern.match(TOKEN)?.reverse() ?? [], lookarounds)
  const samples = new Set([
    ...Array.from({ length: 128 }, (_, code) => String.fromCharCode(code)),
    ...Array.from(`é٣中\u00a0${pattern}`),
  ])
  const budget = { steps: 0 }
  try {
    const isSlow = [root, ...lookarounds]
      .flatMap(outerLoops)
      .some((loop) => new Automaton(loop, [...samples], budget).isAmbiguous())
    return isSlow ? 'can take exponential time: a repeated part matches the same text in several ways' : null
  } catch (error) {
    if (error instanceof TooComplex) return 'is too complex to check for exponential time'
    throw error
  }
}

/** A rough upper bound on the steps of one search in a text of `length` characters, for a pattern that is not exponential. */
export function estimateSteps(pattern: string, length: number): number {
  const lookarounds: Expression[] = []
  const root = parse(pattern.match(TOKEN)?.reverse() ?? [], lookarounds)
  const { loops, paths } = measure({ kind: 'sequence', parts: [root, ...lookarounds] })
  // Count the ways to divide the text among the loops. An unanchored start acts as one more loop.
  const count = loops + (pattern.startsWith('^') ? 0 : 1)
  let steps = paths
  for (let index = 1; index <= count; index++) steps *= (length + index) / index
  return steps
}

/** The most unbounded repetitions on one path through the expression, and the number of paths. */
function measure(expression: Expression): { readonly loops: number; readonly paths: number } {
  if (expression.kind === 'character') return { loops: 0, paths: 1 }
  if (expression.kind === 'repeat') {
    const { min, max } = expression
    const { loops, paths } = measure(expression.body)
    if (max === Infinity) return { loops: loops + 1, paths }
    return { loops: loops * max, paths: paths ** max * (max - min + 1) }
  }
  const isChoice = expression.kind === 'choice'
  return expression.parts
    .map(measure)
    .reduce(
      (sum, { loops, paths }) =>
        isChoice
          ? { loops: Math.max(sum.loops, loops), paths: sum.paths + paths }
          : { loops: sum.loops + loops, paths: sum.paths * paths },
      { loops: 0, paths: isChoice ? 0 : 1 },
    )
}

/** @param tokens - The tokens in reverse order. They are consumed up to the closing parenthesis. */
function parse(tokens: string[], lookarounds: Expression[]): Expression {
  const choices: Expression[][] = [[]]
  for (let token = tokens.pop(); token !== undefined && token !== ')'; token = tokens.pop()) {
    const parts = choices.at(-1)!
    if (token === '|') choices.push([])
    else if (token.startsWith('(')) {
      const group = parse(tokens, lookarounds)
      if (/[=!]$/.test(token)) lookarounds.push(group)
      parts.push(/[=!]$/.test(token) ? EMPTY : group)
    } else if (/^[*+?{]/.test(token))
      parts.push({ kind: 'repeat', body: parts.pop() ?? EMPTY, ...countsOf(token) })
    else parts.push(ZERO_WIDTH.test(token) ? EMPTY : { kind: 'character', source: token })
  }
  return { kind: 'choice', parts: choices.map((parts) => ({ kind: 'sequence', parts })) }
}

function countsOf(token: string): { min: number; max: number } {
  if (!token.startsWith('{'))
    return { min: token.startsWith('+') ? 1 : 0, max: token.startsWith('?') ? 1 : Infinity }
  const [low = '', high = low] = token.replace(/[{}?]/g, '').split(',')
  const min = Math.min(Number(low), COUNT_MAX)
  const span = high === '' ? Infinity : Number(high) - Number(low)
  return { min, max: span > COUNT_MAX ? Infinity : min + span }
}

function outerLoops(expression: Expression): Expression[] {
  if (expression.kind === 'character') return []
  if (expression.kind !== 'repeat') return expression.parts.flatMap(outerLoops)
  return expression.max === Infinity ? [{ ...expression, min: 0 }] : outerLoops(expression.body)
}

interface Fragment {
  readonly first: readonly number[]
  readonly last: readonly number[]
  readonly isOptional: boolean
}

const NOTHING: Fragment = { first: [], last: [], isOptional: true }

/** The position automaton of one unbounded repetition. Because it is a loop, every state can reach every other state. */
class Automaton {
  /** For each state, a bit mask of the sample characters that it matches. */
  readonly #accepted: bigint[] = []
  readonly #follow: Set<number>[] = []
  readonly #masks = new Map<string, bigint>()
  readonly #samples: readonly string[]
  readonly #budget: { steps: number }
  /** Two parts of the pattern connect the same states, as in `(a+)+`. */
  #hasDoubleEdge = false

  constructor(loop: Expression, samples: readonly string[], budget: { steps: number }) {
    this.#samples = samples
    this.#budget = budget
    this.#build(loop)
  }

  /** Whether two runs on the same text can diverge and then meet in the same state again. */
  isAmbiguous(): boolean {
    if (this.#hasDoubleEdge) return true
    const count = this.#follow.length
    const pairs = new Set(this.#follow.map((_, state) => state * count + state))
    for (const pair of pairs) {
      const [left, right] = [Math.floor(pair / count), pair % count]
      for (const a of this.#follow[left]!)
        for (const b of this.#follow[right]!) {
          this.#step()
          if ((this.#accepted[a]! & this.#accepted[b]!) === 0n) continue
          if (a === b && left !== right) return true
          pairs.add(a * count + b)
        }
    }
    return false
  }

  #build(expression: Expression): Fragment {
    this.#step()
    switch (expression.kind) {
      case 'character': {
        const state = this.#follow.push(new Set()) - 1
        this.#accepted.push(this.#maskOf(expression.source))
        return { first: [state], last: [state], isOptional: false }
      }
      case 'sequence':
        return expression.parts.reduce((before, part) => this.#join(before, this.#build(part)), NOTHING)
      case 'choice': {
        const parts = expression.parts.map((part) => this.#build(part))
        return {
          first: parts.flatMap(({ first }) => first),
          last: parts.flatMap(({ last }) => last),
          isOptional: parts.some(({ isOptional }) => isOptional),
        }
      }
      case 'repeat': {
        const { body, min, max } = expression
        let rest = NOTHING
        if (max === Infinity) {
          rest = { ...this.#build(body), isOptional: true }
          this.#join(rest, rest)
        } else
          for (let count = min; count < max; count++)
            rest = { ...this.#join({ ...this.#build(body), isOptional: false }, rest), isOptional: true }
        for (let count = 0; count < min; count++) rest = this.#join(this.#build(body), rest)
        return rest
      }
    }
  }

  #join(a: Fragment, b: Fragment): Fragment {
    for (const from of a.last)
      for (const to of b.first) {
        this.#step()
        this.#hasDoubleEdge ||= this.#follow[from]!.has(to)
        this.#follow[from]!.add(to)
      }
    return {
      first: a.isOptional ? [...a.first, ...b.first] : a.first,
      last: b.isOptional ? [...a.last, ...b.last] : b.last,
      isOptional: a.isOptional && b.isOptional,
    }
  }

  #maskOf(source: string): bigint {
    let mask = this.#masks.get(source)
    if (mask === undefined) {
      const character = new RegExp(source, 'u')
      // A character class that matches none of the sample characters gets the lowest bit, which stands for all characters outside
      // the samples.
      mask =
        this.#samples.reduce((bits, sample) => (bits << 1n) | (character.test(sample) ? 2n : 0n), 0n) || 1n
      this.#masks.set(source, mask)
    }
    return mask
  }

  #step(): void {
    if (++this.#budget.steps > STEPS_MAX) throw new TooComplex()
  }
}
