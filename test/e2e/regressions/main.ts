/** `npm run regressions`: runs generated programs on two builds, and fails for each result that is wrong or twice as bad. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { compileCommit, LAST_RELEASE } from '../../support/previous-release.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { ACCEPTED_CHANGES } from './accepted-changes.ts'
import { generateProgram } from './programs.ts'
import { compareResults, confirmFindings, findChange, selectChanges, type Results } from './verdict.ts'

const PROGRAMS = 300
/** Loading and optimizing a build takes longer than most programs. */
const PROGRAMS_PER_PROCESS = 25
/** For a process that hangs. It is many times what its programs take. */
const PROCESS_MS_MAX = 900_000
/** With the run that raised the suspicion, chance alone shows a result in every pair at most once in 4,096 times. */
const REAL_TIME_ROUNDS = 5
/** On one thread, a single collection frees dead buffers. The larger spaces make unplanned collections rare. */
const NODE_FLAGS = [
  '--expose-gc',
  '--single-threaded-gc',
  '--initial-old-space-size=512',
  '--min-semi-space-size=16',
]
const CRASHED: Results = { numbers: { crashed: 1 }, digests: {} }

const run = promisify(execFile)
const { values: flags } = parseArgs({
  options: {
    baseline: { type: 'string', default: LAST_RELEASE },
    candidate: { type: 'string' },
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: String(PROGRAMS) },
    seed: { type: 'string' },
  },
})
const isReplay = flags.seed !== undefined
const firstSeed = parseNumber(flags.seed ?? flags.from)
const count = isReplay ? 1 : parseNumber(flags.seeds)
const baseline = await compileCommit(flags.baseline)
const candidate = flags.candidate === undefined ? REPOSITORY : await compileCommit(flags.candidate)
const readNotes = (root: string) => readFileSync(join(root, 'CHANGELOG.md'), 'utf8')
// The list belongs to this checkout, and so do the notes that it quotes.
const changes = selectChanges(ACCEPTED_CHANGES, readNotes(baseline), readNotes(REPOSITORY))

const failedSeeds = new Set<number>()
for (let start = 0; start < count; start += PROGRAMS_PER_PROCESS) {
  const length = Math.min(PROGRAMS_PER_PROCESS, count - start)
  const seeds = Array.from({ length }, (_, index) => firstSeed + start + index)
  const [before, after] = isReplay ? [[], []] : await runOnBoth(seeds)
  for (const [index, seed] of seeds.entries()) {
    const findings = compareResults(before[index] ?? CRASHED, after[index] ?? CRASHED)
    // Confirming an accepted change would take up to five further pairs of runs.
    const isSuspect = findings.some((finding) => findChange(changes, generateProgram(seed), finding) === null)
    if (isSuspect || index >= before.length) await judgeAlone(seed)
  }
  console.log(`${start + length} of ${count} programs after ${Math.round(performance.now() / 1000)} s`)
}
console.log(`${count - failedSeeds.size} of ${count} programs passed`)
if (failedSeeds.size > 0) {
  console.log(`Failed seeds: ${[...failedSeeds].join(' ')}. Replay one with --seed SEED and the same builds`)
  process.exitCode = 1
}

/** Only a run in fresh processes can fail, so that a failure never depends on the programs before it. */
async function judgeAlone(seed: number): Promise<void> {
  const program = generateProgram(seed)
  if (isReplay) console.log(JSON.stringify(program, null, 2))
  const runPair = async () => {
    const [[before = CRASHED], [after = CRASHED]] = await runOnBoth([seed])
    const keys = Object.keys({ ...before.numbers, ...after.numbers }).sort()
    const row = (key: string) => ({ baseline: before.numbers[key] ?? 0, candidate: after.numbers[key] ?? 0 })
    if (isReplay) console.table(Object.fromEntries(keys.map((key) => [key, row(key)])))
    return [before, after] as const
  }
  for (const finding of await confirmFindings(program.kind === 'raw' ? REAL_TIME_ROUNDS : 1, runPair)) {
    const change = findChange(changes, program, finding)
    const verdict = change === null ? 'FAILED' : `accepted (${change.reason})`
    console.log(`  seed ${seed} (${program.kind}) ${verdict}: ${finding.text}`)
    if (change === null) failedSeeds.add(seed)
  }
}

function runOnBoth(seeds: readonly number[]): Promise<[Results[], Results[]]> {
  return Promise.all([runPrograms(baseline, seeds), runPrograms(candidate, seeds)])
}

/** @returns The results of the programs that ended. */
async function runPrograms(root: string, seeds: readonly number[]): Promise<Results[]> {
  const command = [...NODE_FLAGS, join(import.meta.dirname, 'child.js'), root, ...seeds.map(String)]
  const { stdout } = await run(process.execPath, command, {
    timeout: PROCESS_MS_MAX,
    killSignal: 'SIGKILL',
  }).catch((error: Error & { stdout: string }) => {
    console.log(`Cannot complete a run: ${error.message.slice(0, 2000)}`)
    return error
  })
  return stdout
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Results)
}

function parseNumber(text: string): number {
  if (!/^\d{1,12}$/.test(text)) throw new Error(`Cannot use "${text}": expected a whole number`)
  return Number(text)
}
