// Reads classes.tsv and expected-failures.tsv, and compares results with them in both directions.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The only reasons for which a case may fail, as compatibility.md words them. */
export const KINDS: Readonly<Record<string, string>> = {
  internals: "Need Kafka's internals",
  wording: "Need Kafka's exact wording",
  'fails-on-kafka': 'Fail on Kafka too',
  'streams-groups': 'Need Streams groups',
  'delegation-tokens': 'Need delegation tokens',
  'log-dirs': 'Need several log directories',
  released: 'Would break released behaviour',
  'data-loss': 'Would lose data',
}

/** All cases of one test method. They are compared by count, because their order and names vary between runs. */
export interface Result {
  /** CLASS#METHOD */
  readonly test: string
  readonly caseCount: number
  /** Cases that passed only because the adapter ignores the wording of errors. */
  readonly rewordedCount: number
  readonly failures: readonly string[]
  readonly hasCrashed?: boolean
}

export interface ExpectedFailure {
  readonly count: number
  readonly kind: string
}

export interface Expectations {
  /** By class. */
  readonly caseCounts: ReadonlyMap<string, number>
  /** By CLASS#METHOD. */
  readonly failures: ReadonlyMap<string, ExpectedFailure>
}

export const classOf = (test: string): string => test.replace(/#.*/, '')
export const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0)

export function readExpectations(directory: string): Expectations {
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8')
  return parseExpectations(read('classes.tsv'), read('expected-failures.tsv'))
}

export function parseExpectations(classes: string, expectedFailures: string): Expectations {
  const caseCounts = new Map(rowsOf(classes).map(([name = '', count]) => [name, Number(count)]))
  const failures = new Map<string, ExpectedFailure>()
  for (const [test = '', count = '', kind = '', reason = ''] of rowsOf(expectedFailures)) {
    const invalid = (cause: string): Error => new Error(`Cannot expect ${test} to fail: ${cause}`)
    if (!caseCounts.has(classOf(test))) throw invalid('its class is not in classes.tsv')
    if (failures.has(test)) throw invalid('it is listed twice')
    if (!/^[1-9]\d*$/.test(count)) throw invalid('it has no count of failing cases')
    if (!Object.hasOwn(KINDS, kind)) throw invalid(`its kind is not one of ${Object.keys(KINDS).join(', ')}`)
    if (reason === '') throw invalid('it has no reason')
    failures.set(test, { count: Number(count), kind })
  }
  return { caseCounts, failures }
}

/** How a result departs from the list, or null. On Kafka, exactly the `fails-on-kafka` methods must fail. */
export function findMismatch(result: Result, { failures }: Expectations, isControl: boolean): string | null {
  const listed = failures.get(result.test)
  const expected = isControl && listed?.kind !== 'fails-on-kafka' ? 0 : (listed?.count ?? 0)
  if (result.failures.length === expected && result.hasCrashed !== true) return null
  const summary = `${result.test}: ${result.failures.length} of ${result.caseCount} cases failed, expected ${expected}`
  return [summary, ...result.failures].join('\n')
}

/** Cases that vanished or appeared, and listed methods that did not run, in a class that ran whole. */
export function findGaps(className: string, results: readonly Result[], lists: Expectations): string[] {
  const own = results.filter(({ test }) => classOf(test) === className)
  const gaps = [...lists.failures.keys()]
    .filter((test) => classOf(test) === className && !own.some((result) => result.test === test))
    .map((test) => `${test}: listed, but did not run`)
  const count = sum(own.map(({ caseCount }) => caseCount))
  const expected = lists.caseCounts.get(className) ?? 0
  return count === expected ? gaps : [...gaps, `${className}: ${count} cases ran, expected ${expected}`]
}

function rowsOf(text: string): string[][] {
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  return lines.map((line) => line.split('\t'))
}
