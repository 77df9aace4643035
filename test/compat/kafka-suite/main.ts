// Runs Kafka's test classes on a pool of JVMs and compares the results with the lists. run.sh describes the arguments.
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { classOf, findGaps, findMismatch, readExpectations, sum, type Result } from './expectations.ts'
import { Worker } from './worker.ts'

/** On Kafka these pass only if several requests complete within a second. The control runs their twins without assignment batching. */
const RACES_ON_KAFKA = /ConsumerProtocolMigrationTest#testOnlineMigrationWith(Eager|Cooperative)/

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jars: { type: 'string', default: '' },
    classes: { type: 'string', default: '' },
    results: { type: 'string', default: '' },
    control: { type: 'boolean', default: false },
    shard: { type: 'string', default: '1/1' },
    workers: { type: 'string', default: '3' },
    once: { type: 'boolean', default: false },
  },
})
const lists = readExpectations('test/compat/kafka-suite')
const resultsFile = join(flags.results, flags.control ? 'kafka.jsonl' : 'millrace.jsonl')
const results = readResults()
const selection = select()
const problems: string[] = []
const workers = new Set<Worker>()
const mismatchOf = (result: Result): string | null => findMismatch(result, lists, flags.control)
const isSelected = ({ test }: Result): boolean =>
  selection.includes(test) || selection.includes(classOf(test))

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, () => {
    for (const worker of workers) worker.close()
    process.exit(1)
  })
}

if (positionals.length > 0) forget([...results.values()].filter(isSelected))
await runAll(selection, Number(flags.workers))
if (!flags.once) await repeatMismatches()
report()

function readResults(): Map<string, Result> {
  const lines = existsSync(resultsFile) ? readFileSync(resultsFile, 'utf8').split('\n').slice(0, -1) : []
  return new Map(lines.map((line) => JSON.parse(line) as Result).map((result) => [result.test, result]))
}

/** Names of classes and methods. */
function select(): string[] {
  const [index = 0, count = 0] = flags.shard.split('/').map(Number)
  if (!(index >= 1 && index <= count))
    throw new Error(`Cannot run shard ${flags.shard}: expected such as 1/3`)
  if (!(Number(flags.workers) >= 1))
    throw new Error(`Cannot start ${flags.workers} workers: expected 1 or more`)
  if (positionals.length > 0) return positionals
  // The control checks the reasons that say something about Kafka's behaviour.
  const compared = ['fails-on-kafka', 'wording', 'released', 'data-loss']
  const names = flags.control
    ? [...lists.failures]
        .filter(([test, { kind }]) => compared.includes(kind) && !RACES_ON_KAFKA.test(test))
        .map(([test]) => test)
    : [...lists.caseCounts].sort((a, b) => b[1] - a[1]).map(([name]) => name)
  return names.filter((_, at) => at % count === index - 1)
}

function forget(outdated: readonly Result[]): void {
  for (const { test } of outdated) results.delete(test)
}

/** Some of Kafka's tests race with metadata propagation or a timer, so they are repeated without competition. A crash gets no second chance. */
async function repeatMismatches(): Promise<void> {
  const repeated = [...results.values()].filter(
    (result) => isSelected(result) && result.hasCrashed !== true && mismatchOf(result) !== null,
  )
  for (const result of repeated) console.log(`Repeating ${mismatchOf(result) ?? ''}`)
  forget(repeated)
  await runAll(
    repeated.map(({ test }) => test),
    1,
  )
}

async function runAll(names: readonly string[], workerCount: number): Promise<void> {
  const queue = [...new Set(names.map(classOf))]
  await Promise.all(Array.from({ length: workerCount }, () => drain(queue, names)))
}

async function drain(queue: string[], names: readonly string[]): Promise<void> {
  let worker: Worker | null = null
  for (let className = queue.shift(); className !== undefined; className = queue.shift()) {
    if (worker === null || worker.hasExited) worker = startWorker()
    try {
      for await (const result of worker.run(className, remainingMethods(className, names))) {
        results.set(result.test, result)
        appendFileSync(resultsFile, `${JSON.stringify(result)}\n`)
        if (result.hasCrashed === true) queue.unshift(className)
      }
      console.log(`Ran ${className}`)
    } catch (error) {
      problems.push(`Cannot run ${className}: ${String(error)}`)
      console.log(`Gave up ${className}`)
      worker.close()
    }
  }
  worker?.close()
}

function startWorker(): Worker {
  const patches = flags.control ? ['common'] : ['millrace', 'common']
  const worker = new Worker({
    classPath: [...patches.map((name) => join(flags.classes, name)), flags.jars],
    hostScript: fileURLToPath(new URL('host.js', import.meta.url)),
    logDirectory: flags.results,
    isControl: flags.control,
  })
  workers.add(worker)
  return worker
}

/** A pattern of the named methods of a class that have no result yet. */
function remainingMethods(className: string, names: readonly string[]): string {
  const anyOf = (tests: readonly string[]): string =>
    tests
      .filter((test) => classOf(test) === className)
      .map((test) => test.slice(className.length + 1))
      .join('|')
  return `(?!(${anyOf([...results.keys()])})$)(${names.includes(className) ? '.*' : anyOf(names)})`
}

function report(): void {
  const selected = [...results.values()].filter(isSelected)
  problems.push(...selected.flatMap((result) => mismatchOf(result) ?? []))
  for (const name of selection) {
    if (name === classOf(name) && !flags.control) problems.push(...findGaps(name, selected, lists))
    if (name !== classOf(name) && !results.has(name)) problems.push(`${name}: did not run`)
  }
  for (const problem of problems) console.log(`\n${problem}`)
  const cases = sum(selected.map(({ caseCount }) => caseCount))
  const failed = sum(selected.map(({ failures }) => failures.length))
  const reworded = sum(selected.map(({ rewordedCount }) => rewordedCount))
  console.log(`\n${cases - failed} of ${cases} cases passed, ${reworded} of them with other wording.`)
  console.log(`${problems.length} differences from the lists. Results and logs are in ${flags.results}.`)
  process.exitCode = problems.length === 0 ? 0 : 1
  const reportFile = process.env['COMPAT_JSON']
  if (reportFile !== undefined) writeFileSync(reportFile, JSON.stringify(vitestReport(selected)))
}

/** One entry per method that passed and per problem. An expected failure counts as neither. */
function vitestReport(selected: readonly Result[]): object {
  const passed = selected.filter(({ caseCount, failures }) => caseCount > 0 && failures.length === 0)
  const assertionResults = [
    ...passed.map(({ test }) => ({ status: 'passed', fullName: test })),
    ...problems.map((text) => ({ status: 'failed', fullName: "Kafka's tests", failureMessages: [text] })),
  ]
  return { testResults: [{ assertionResults }] }
}
